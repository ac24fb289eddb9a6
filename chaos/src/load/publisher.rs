use std::collections::VecDeque;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use roost_mqtt::client::{Ack, Client, ClientError, ConnectOptions, QoS};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::flow::Flow;
use super::journal::Journal;
use super::pace::Ticker;
use crate::harness::{DeviceCredential, Trust};

/// The message size in bytes.
const PAYLOAD: usize = 256;
/// Pause between attempts to reach a node that is down.
const RECONNECT_BACKOFF: Duration = Duration::from_millis(50);
/// How long a device waits for its last acknowledgements, and for a node that does not come back.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(60);

/// The state of a running device that other tasks may read.
#[derive(Debug, Default)]
pub(super) struct Progress {
    acked: AtomicU64,
    /// The node that the device most recently connected to, or 0 before its first connection.
    node: AtomicU64,
}

impl Progress {
    /// Returns the number of messages acknowledged so far.
    pub(super) fn acked(&self) -> u64 {
        self.acked.load(Ordering::Acquire)
    }

    pub(super) fn node(&self) -> u64 {
        self.node.load(Ordering::Acquire)
    }
}

/// A node and how the device connects to it.
#[derive(Debug)]
struct Route {
    node: u64,
    options: ConnectOptions,
}

/// One device that publishes until stopped.
#[derive(Debug)]
pub(crate) struct Publisher {
    /// The nodes that the device may connect to. The first is its home node, and the others are fallbacks. After losing
    /// a fallback, a device retries its home first, so that devices do not accumulate on one node.
    routes: Vec<Route>,
    /// The index of the current route, modulo the length of `routes`.
    node_index: usize,
    topic: String,
    window: usize,
    /// Builds a payload from the message number and connection index.
    payload: fn(u64, usize) -> String,
    journal: Journal,
    progress: Arc<Progress>,
}

impl Publisher {
    /// A device that publishes at the first of `nodes` that it can reach, with at most `window`
    /// unacknowledged messages.
    pub(crate) fn new(
        device: &DeviceCredential,
        trust: &Trust,
        nodes: impl IntoIterator<Item = (u64, SocketAddr)>,
        window: usize,
    ) -> Self {
        let route = |(node, address)| {
            let mut options = trust.options(address, device);
            options.window = window;
            Route { node, options }
        };
        Self {
            routes: nodes.into_iter().map(route).collect(),
            node_index: 0,
            topic: device.topic(&[]),
            window,
            payload,
            journal: Journal::new(device.identity.device.clone()),
            progress: Arc::default(),
        }
    }

    /// Shares `flow` with the other devices of the partition.
    pub(crate) fn with_flow(mut self, flow: &Arc<Flow>) -> Self {
        self.journal.flow = Arc::clone(flow);
        self
    }

    /// Overrides the topic and payload. A [`Reading`](super::Reading) cannot parse such messages.
    pub(crate) fn with_message(self, topic: String, payload: fn(u64, usize) -> String) -> Self {
        Self {
            topic,
            payload,
            ..self
        }
    }

    /// Returns the node that the device connects to first.
    pub(super) fn home(&self) -> u64 {
        self.routes.first().map_or(0, |route| route.node)
    }

    pub(super) fn window(&self) -> usize {
        self.window
    }

    pub(super) fn progress(&self) -> Arc<Progress> {
        Arc::clone(&self.progress)
    }

    /// Connects, publishes, and connects again whenever the connection breaks.
    pub(super) async fn run(
        mut self,
        mut ticker: Ticker,
        stopped: watch::Receiver<bool>,
    ) -> Journal {
        while let Some((node, client)) = self.connect(stopped.clone()).await {
            self.journal.connected(node);
            self.progress.node.store(node, Ordering::Release);
            match self.publish(&client, &mut ticker, stopped.clone()).await {
                Ok(()) => {
                    client.disconnect().await;
                    break;
                }
                Err(error) => {
                    // Unacknowledged messages are sent again as soon as there is a connection.
                    if self.journal.awaits_ack() {
                        ticker.reset();
                    }
                    self.journal
                        .record_disconnect(error.to_string(), ticker.due());
                    let was_home = self.node_index.is_multiple_of(self.routes.len());
                    self.node_index = usize::from(was_home);
                }
            }
        }
        self.journal
    }

    /// Retries until a node accepts the connection. Returns `None` if none does within the drain timeout after a stop.
    async fn connect(&mut self, mut stopped: watch::Receiver<bool>) -> Option<(u64, Client)> {
        let timed_out = async {
            let _ = stopped.wait_for(|stopped| *stopped).await;
            sleep(DRAIN_TIMEOUT).await;
        };
        let connected = async {
            loop {
                let route = &self.routes[self.node_index % self.routes.len()];
                match Client::connect(route.options.clone()).await {
                    Ok(client) => break (route.node, client),
                    Err(_) => self.node_index += 1,
                }
                sleep(RECONNECT_BACKOFF).await;
            }
        };
        tokio::select! {
            connected = connected => Some(connected),
            () = timed_out => None,
        }
    }

    /// Publishes until stopped, then waits for the pending acknowledgements.
    async fn publish(
        &mut self,
        client: &Client,
        ticker: &mut Ticker,
        mut stopped: watch::Receiver<bool>,
    ) -> Result<(), ClientError> {
        let mut waiting: VecDeque<Ack> = VecDeque::new();
        while !*stopped.borrow() {
            tokio::select! {
                // Acknowledgements from before the connection broke still count.
                biased;
                acked = oldest(&mut waiting), if !waiting.is_empty() => {
                    acked?;
                    waiting.pop_front();
                    self.acknowledged();
                }
                () = ticker.next(), if waiting.len() < ticker.window(self.window) => {
                    if let Some((number, connection)) = self.journal.record_send() {
                        let payload = (self.payload)(number, connection);
                        let ack = client.publish(&self.topic, payload.as_bytes(), QoS::AtLeastOnce);
                        waiting.push_back(ack.await?);
                    }
                }
                _ = stopped.changed() => {}
            }
        }
        let last = async {
            for ack in waiting {
                ack.await?;
                self.acknowledged();
            }
            Ok(())
        };
        // A message that times out stays unacknowledged in the journal.
        timeout(DRAIN_TIMEOUT, last).await.unwrap_or(Ok(()))
    }

    fn acknowledged(&mut self) {
        self.journal.acknowledged();
        self.progress.acked.fetch_add(1, Ordering::Release);
    }
}

/// Waits for the oldest pending acknowledgement.
async fn oldest(waiting: &mut VecDeque<Ack>) -> Result<(), ClientError> {
    match waiting.front_mut() {
        Some(ack) => ack.await,
        None => Ok(()),
    }
}

/// Returns `{number} {connection}`, padded with spaces to the message size.
fn payload(number: u64, connection: usize) -> String {
    format!("{:<PAYLOAD$}", format!("{number} {connection}"))
}
