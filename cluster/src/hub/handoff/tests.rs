use std::sync::atomic::{AtomicUsize, Ordering};

use tokio::runtime::{Builder, Runtime};

use super::*;
use crate::runtime::ConsensusRuntime;

#[derive(Default)]
struct WakeCount(AtomicUsize);

impl Wake for WakeCount {
    fn wake(self: Arc<Self>) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }
}

fn runtime() -> Runtime {
    Builder::new_current_thread().build().unwrap()
}

#[test]
fn a_receiver_is_woken_when_the_sending_runtime_yields_or_shuts_down() {
    let consensus = runtime();
    let handoff = Handoff::with_runtime(consensus.handle().clone(), CancellationToken::new());
    for shuts_down in [false, true] {
        let count = Arc::new(WakeCount::default());
        let waker = Waker::from(Arc::clone(&count));
        let (sender, mut queue) = mpsc::channel(8);
        let mut poll = || {
            handoff.poll_recv_many(
                &mut Context::from_waker(&waker),
                &mut queue,
                &mut Vec::new(),
                8,
            )
        };
        assert_eq!(poll(), Poll::Pending);

        let client = runtime();
        client.block_on(async { (0..3).for_each(|number| sender.try_send(number).unwrap()) });
        assert_eq!(count.0.load(Ordering::Relaxed), 0);
        if shuts_down {
            drop(client);
        } else {
            client.block_on(tokio::task::yield_now());
        }
        assert_eq!(count.0.load(Ordering::Relaxed), 1);
        assert_eq!(poll(), Poll::Ready(3));
    }
}

#[tokio::test]
async fn a_task_runs_on_the_consensus_runtime_until_the_cluster_stops() {
    let consensus = ConsensusRuntime::start(None).unwrap();
    let stop = CancellationToken::new();
    let handoff = Handoff::with_runtime(consensus.handle().clone(), stop.clone());
    let id = handoff.run(async { Handle::current().id() }).await;
    assert_eq!(id, Some(consensus.handle().id()));
    stop.cancel();
    assert_eq!(handoff.run(std::future::pending::<()>()).await, None);
}
