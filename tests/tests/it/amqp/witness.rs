use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{self, RecvTimeoutError, SyncSender};
use std::thread::JoinHandle;
use std::time::Duration;

use roost_harness::until;

use crate::fixture::{RawAmqp, TestDevice, WAIT_TIMEOUT, cluster, node, send_telemetry};

/// The send interval: short enough to detect a stall, long enough that all messages can be read back.
const INTERVAL: Duration = Duration::from_millis(100);

/// A device that keeps sending telemetry, to show that a test does not affect the node's other clients.
pub(super) struct Canary {
    device: TestDevice,
    node: usize,
    process: String,
    sent: Arc<AtomicUsize>,
    stop: SyncSender<()>,
    sender: JoinHandle<()>,
}

impl Canary {
    pub(super) async fn at(index: usize, name: &str) -> Self {
        let device = TestDevice::create(&format!("witness-{name}")).await;
        let process = process(index);
        let (stop, stopped) = mpsc::sync_channel(1);
        let sent = Arc::new(AtomicUsize::new(0));
        let sending_device = device.clone();
        let counter = Arc::clone(&sent);
        let sender = std::thread::spawn(move || {
            let mut peer = RawAmqp::device(node(index), &sending_device);
            while stopped.recv_timeout(INTERVAL) == Err(RecvTimeoutError::Timeout) {
                send_telemetry(&mut peer, b"still here");
                counter.fetch_add(1, Ordering::SeqCst);
            }
        });
        let canary = Self {
            device,
            node: index,
            process,
            sent,
            stop,
            sender,
        };
        canary.wait_for(1).await;
        canary
    }

    /// Asserts that the device still sends, all its messages are stored, and the node has not restarted or panicked.
    pub(super) async fn assert_unaffected(self) {
        self.wait_for(self.sent.load(Ordering::SeqCst) + 2).await;
        drop(self.stop);
        self.sender.join().expect("the canary was not disturbed");
        let sent = self.sent.load(Ordering::SeqCst);
        assert_eq!(self.device.events().await.len(), sent);
        assert_eq!(process(self.node), self.process, "the node restarted");
        let log = cluster().node_log(node(self.node).id);
        let panic = log.lines().find(|line| line.contains("panicked"));
        assert_eq!(panic, None);
    }

    async fn wait_for(&self, count: usize) {
        let found = until("telemetry of the canary", WAIT_TIMEOUT, async || {
            let sent = self.sent.load(Ordering::SeqCst);
            let alive = !self.sender.is_finished();
            if sent >= count {
                Ok(())
            } else {
                Err(format!("{sent} of {count}, sender alive: {alive}"))
            }
        });
        found.await.expect("the canary keeps sending");
    }
}

/// Identifies the node's process by pid and start time, because pids are reused.
fn process(index: usize) -> String {
    let node = node(index);
    let pid = cluster().pid(node.id).expect("the node runs");
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).expect("the node runs");
    // Skip the process name, which may contain any character. The start time is field 22.
    let fields = stat.rsplit(')').next().unwrap_or_default();
    let start = fields.split_whitespace().nth(19).unwrap_or_default();
    format!("{pid} since {start}")
}
