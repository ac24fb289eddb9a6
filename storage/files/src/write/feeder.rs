//! Carries the queued messages of one write to one replica, and frees their room as the replica writes them.

use std::collections::VecDeque;
use std::future::pending;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use roost_model::NodeId;
use tokio::sync::{OwnedSemaphorePermit, mpsc};
use tokio::time::{Instant, sleep_until};

use crate::error::Refusal;
use crate::peers::{Pipe, Receiver, Sender};
use crate::protocol::{self, Reply};
use crate::server;
use crate::shared::Shared;

/// A message with the room that it takes in the replica's buffer.
pub(super) struct Queued {
    pub(super) message: Bytes,
    pub(super) room: OwnedSemaphorePermit,
    pub(super) is_last: bool,
}

/// The messages that were sent and are not answered yet.
struct Unanswered {
    rooms: VecDeque<OwnedSemaphorePermit>,
    /// When the wait for the replica's next response began.
    since: Instant,
}

/// Returns when the replica has synced the block. Closing `queue` before the last message aborts the write.
pub(super) async fn feed(
    shared: &Arc<Shared>,
    node: NodeId,
    request: &[Bytes],
    queue: mpsc::Receiver<Queued>,
) -> Result<(), Refusal> {
    let open = async {
        let mut pipe = server::connect(shared, node).await?;
        protocol::send_messages(&mut pipe.sender, request).await?;
        Ok(pipe)
    };
    let Pipe {
        mut sender,
        mut receiver,
    } = shared.within_peer_timeout(node, open).await?;
    let unanswered = Mutex::new(Unanswered {
        rooms: VecDeque::new(),
        since: Instant::now(),
    });
    tokio::select! {
        biased;
        outcome = receive_answers(&mut receiver, &unanswered) => outcome,
        () = send_queued(&mut sender, queue, &unanswered) => Err(Refusal::failed("the write was aborted")),
        () = wait_for_silence(shared, &unanswered) => {
            shared.replica(node).mark_suspect();
            Err(Refusal::timed_out())
        }
    }
}

/// Returns only if the write is aborted.
async fn send_queued(
    sender: &mut Sender,
    mut queue: mpsc::Receiver<Queued>,
    unanswered: &Mutex<Unanswered>,
) {
    while let Some(queued) = queue.recv().await {
        {
            let mut unanswered = unanswered.lock();
            if unanswered.rooms.is_empty() {
                unanswered.since = Instant::now();
            }
            unanswered.rooms.push_back(queued.room);
        }
        // After a failed send, the receiving half has the better reason.
        if protocol::send_messages(sender, &[queued.message])
            .await
            .is_err()
            || queued.is_last
        {
            return pending().await;
        }
    }
}

async fn receive_answers(
    receiver: &mut Receiver,
    unanswered: &Mutex<Unanswered>,
) -> Result<(), Refusal> {
    loop {
        match protocol::receive_reply(receiver).await? {
            Reply::Done => return Ok(()),
            Reply::Written(chunks) => {
                let mut unanswered = unanswered.lock();
                let written = unanswered.rooms.len().min(chunks as usize);
                unanswered.rooms.drain(..written);
                unanswered.since = Instant::now();
            }
            _ => return Err(Refusal::unexpected()),
        }
    }
}

/// Returns when a response has been outstanding for the peer timeout. Time spent waiting for the client does not count.
async fn wait_for_silence(shared: &Shared, unanswered: &Mutex<Unanswered>) {
    loop {
        let since = {
            let unanswered = unanswered.lock();
            if unanswered.rooms.is_empty() {
                Instant::now()
            } else {
                unanswered.since
            }
        };
        if since.elapsed() >= shared.options.peer_timeout {
            return;
        }
        sleep_until(since + shared.options.peer_timeout).await;
    }
}
