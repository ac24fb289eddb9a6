//! The receiver of peers' calls and streams.

use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use roost_model::NodeId;
use tokio::sync::oneshot;

use super::call::Refused;
use super::connection::Connection;
use super::frame::MAX_PAYLOAD;
use super::slots::Slot;
use super::stream::Stream;

/// Handles incoming calls and streams.
///
/// Handlers run on the task that reads the peer's connection, so they must hand work off and never block. A panic
/// closes that connection.
pub trait Acceptor: Send + Sync + 'static {
    /// Handles a call. A peer's calls arrive in the order in which it made them.
    fn on_call(&self, from: NodeId, kind: u8, payload: Bytes, reply: Responder);

    /// Handles a stream that a peer opened. Dropping the stream resets it.
    fn on_stream(&self, from: NodeId, kind: u8, header: Bytes, stream: Stream);

    /// Returns whether outgoing and incoming calls of this kind overtake other traffic and have a separate flow-control
    /// window.
    fn is_urgent_call(&self, _kind: u8) -> bool {
        false
    }
}

/// Responds to one call, from any thread and at any time. Dropped unused, it refuses the call with
/// [`Refused::UNANSWERED`].
pub struct Responder {
    to: Option<Destination>,
}

enum Destination {
    Peer {
        connection: Arc<Connection>,
        id: u64,
        slot: Slot,
    },
    Local(oneshot::Sender<Result<Bytes, Refused>>),
}

// === impl Responder ===

impl Responder {
    pub(crate) fn to_peer(connection: Arc<Connection>, id: u64, slot: Slot) -> Responder {
        Responder {
            to: Some(Destination::Peer {
                connection,
                id,
                slot,
            }),
        }
    }

    /// Creates a responder for a node-local call, and the receiver of its response.
    pub fn local() -> (Responder, oneshot::Receiver<Result<Bytes, Refused>>) {
        let (sender, receiver) = oneshot::channel();
        (
            Responder {
                to: Some(Destination::Local(sender)),
            },
            receiver,
        )
    }

    /// Sends the response; does nothing if the caller is gone.
    pub fn send(mut self, response: Result<Bytes, Refused>) {
        self.deliver(response);
    }

    fn deliver(&mut self, response: Result<Bytes, Refused>) {
        match self.to.take() {
            Some(Destination::Peer {
                connection,
                id,
                slot,
            }) => {
                connection.reply(id, check_size(response), slot);
            }
            // The caller may have stopped waiting.
            Some(Destination::Local(sender)) => drop(sender.send(response)),
            None => {}
        }
    }
}

fn check_size(response: Result<Bytes, Refused>) -> Result<Bytes, Refused> {
    match response {
        Ok(bytes) if bytes.len() > MAX_PAYLOAD => {
            let message = format!("the response has {} bytes", bytes.len());
            Err(Refused::new(Refused::ANSWER_TOO_LARGE, message))
        }
        response => response,
    }
}

impl Drop for Responder {
    fn drop(&mut self) {
        if self.to.is_some() {
            self.deliver(Err(Refused::new(
                Refused::UNANSWERED,
                "dropped without a response",
            )));
        }
    }
}

impl fmt::Debug for Responder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Responder").finish_non_exhaustive()
    }
}
