//! Which frames share a write.

use std::io::IoSlice;
use std::pin::Pin;
use std::task::{Context, Poll};

use roost_model::{Incarnation, NodeId};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};

use super::*;
use crate::net::rpc::NetworkOptions;
use crate::net::rpc::hello::{Hello, Lane, MIN_WINDOW};

const PING_EVERY: Duration = Duration::from_secs(3600);

/// Reports the size of each write.
struct Socket(mpsc::Sender<usize>);

impl AsyncWrite for Socket {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(context, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        _: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let size = slices.iter().map(|slice| slice.len()).sum();
        let sent = self.0.try_send(size);
        Poll::Ready(sent.map(|()| size).map_err(io::Error::other))
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}

/// Starts a writer and waits for its first ping. Returns its connection and the sizes of its later writes.
async fn start() -> (Arc<Connection>, mpsc::Receiver<usize>) {
    let options = NetworkOptions::default();
    let hello = Hello {
        node: NodeId(2),
        incarnation: Incarnation(1),
        lane: Lane::Control,
        window: MIN_WINDOW,
        cluster: options.cluster.clone(),
        identity: crate::net::rpc::ClusterIdentity::unformed(),
        standing: Default::default(),
    };
    let connection = Connection::new(&hello, &options, MIN_WINDOW);
    let (sender, mut writes) = mpsc::channel(100);
    tokio::spawn(write(connection.clone(), Socket(sender), PING_EVERY));
    assert_eq!(writes.recv().await, Some(HEAD));
    (connection, writes)
}

fn queue(connection: &Connection, bytes: usize) {
    let reservation = connection.outbox().try_reserve(bytes, false).unwrap();
    let frame = Frame::new(FrameKind::Data, 0, 1, vec![0; bytes].into());
    connection.outbox().push(frame, reservation).unwrap();
}

// Only the multi-threaded scheduler runs a woken task ahead of the others.
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn the_frames_of_tasks_that_are_ready_together_share_a_write() {
    let (connection, mut writes) = start().await;
    tokio::spawn(async move {
        for _ in 0..3 {
            let connection = connection.clone();
            tokio::spawn(async move { queue(&connection, 100) });
        }
    });
    assert_eq!(writes.recv().await, Some(3 * (HEAD + 100)));
}

#[tokio::test(start_paused = true)]
async fn a_large_payload_shares_a_write_with_its_head_and_earlier_frames() {
    let (connection, mut writes) = start().await;
    let large = MAX_COALESCED_BYTES + 1;
    queue(&connection, 100);
    queue(&connection, large);
    assert_eq!(writes.recv().await, Some(2 * HEAD + 100 + large));
}

#[tokio::test(start_paused = true)]
async fn only_an_idle_connection_is_pinged() {
    let (connection, mut writes) = start().await;
    for _ in 0..5 {
        sleep(PING_EVERY / 2).await;
        queue(&connection, 100);
        assert_eq!(writes.recv().await, Some(HEAD + 100));
    }
    for _ in 0..2 {
        let last_write = Instant::now();
        assert_eq!(writes.recv().await, Some(HEAD));
        assert_eq!(last_write.elapsed(), PING_EVERY);
    }
}
