//! Sends the queued messages of one write to one replica, and frees their buffer space as the replica writes them.

use std::collections::VecDeque;
use std::future::pending;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use roost_model::NodeId;
use tokio::sync::{OwnedSemaphorePermit, mpsc};
use tokio::time::{Instant, sleep_until};

use crate::error::ReplicaError;
use crate::peers::{Pipe, Receiver, Sender};
use crate::protocol::{self, Reply};
use crate::server;
use crate::shared::Shared;

/// A message with the permit for its space in the replica's buffer.
pub(super) struct Queued {
    pub(super) message: Bytes,
    pub(super) permit: OwnedSemaphorePermit,
    pub(super) is_last: bool,
}

/// The messages that were sent and are not acknowledged yet.
struct InFlight {
    permits: VecDeque<OwnedSemaphorePermit>,
    /// When the wait for the replica's next response began.
    since: Instant,
}

/// Returns when the replica has synced the block. Closing `queue` before the last message aborts the write.
pub(super) async fn feed(
    shared: &Arc<Shared>,
    node: NodeId,
    request: &[Bytes],
    queue: mpsc::Receiver<Queued>,
) -> Result<(), ReplicaError> {
    let open = async {
        let mut pipe = server::connect(shared, node).await?;
        protocol::send_messages(&mut pipe.sender, request).await?;
        Ok(pipe)
    };
    let Pipe {
        mut sender,
        mut receiver,
    } = shared.within_peer_timeout(node, open).await?;
    let in_flight = Mutex::new(InFlight {
        permits: VecDeque::new(),
        since: Instant::now(),
    });
    tokio::select! {
        biased;
        outcome = receive_responses(&mut receiver, &in_flight) => outcome,
        () = send_queued(&mut sender, queue, &in_flight) => Err(ReplicaError::failed("the write was aborted")),
        () = wait_for_timeout(shared, &in_flight) => {
            shared.replica(node).mark_suspect();
            Err(ReplicaError::timed_out())
        }
    }
}

/// Sends the queued messages. Returns only if the write is aborted.
async fn send_queued(
    sender: &mut Sender,
    mut queue: mpsc::Receiver<Queued>,
    in_flight: &Mutex<InFlight>,
) {
    while let Some(queued) = queue.recv().await {
        {
            let mut in_flight = in_flight.lock();
            if in_flight.permits.is_empty() {
                in_flight.since = Instant::now();
            }
            in_flight.permits.push_back(queued.permit);
        }
        // After a failed send, the receiving half reports the more specific error.
        if protocol::send_messages(sender, &[queued.message])
            .await
            .is_err()
            || queued.is_last
        {
            return pending().await;
        }
    }
}

async fn receive_responses(
    receiver: &mut Receiver,
    in_flight: &Mutex<InFlight>,
) -> Result<(), ReplicaError> {
    loop {
        match protocol::receive_reply(receiver).await? {
            Reply::Done => return Ok(()),
            Reply::Written(chunks) => {
                let mut in_flight = in_flight.lock();
                let written = in_flight.permits.len().min(chunks as usize);
                in_flight.permits.drain(..written);
                in_flight.since = Instant::now();
            }
            _ => return Err(ReplicaError::unexpected()),
        }
    }
}

/// Returns when a response has been outstanding for the peer timeout. Time spent waiting for the client does not count.
async fn wait_for_timeout(shared: &Shared, in_flight: &Mutex<InFlight>) {
    loop {
        let since = {
            let in_flight = in_flight.lock();
            if in_flight.permits.is_empty() {
                Instant::now()
            } else {
                in_flight.since
            }
        };
        if since.elapsed() >= shared.options.peer_timeout {
            return;
        }
        sleep_until(since + shared.options.peer_timeout).await;
    }
}
