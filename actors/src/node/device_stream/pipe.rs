//! A two-way channel of messages with back-pressure, within this node or to another one.

use bytes::Bytes;
use roost_cluster::rpc::{Stream, StreamError, StreamReceiver, StreamSender};
use tokio::sync::mpsc;

/// One side of a pipe. Dropping its sender or receiver closes that direction. Messages from a dropped sender are still
/// delivered.
#[derive(Debug)]
pub struct StreamPipe {
    pub sender: PipeSender,
    pub receiver: PipeReceiver,
}

/// The sending half of a [`StreamPipe`].
#[derive(Debug)]
pub struct PipeSender(Transport<mpsc::Sender<Bytes>, StreamSender>);

/// The receiving half of a [`StreamPipe`].
#[derive(Debug)]
pub struct PipeReceiver(Transport<mpsc::Receiver<Bytes>, StreamReceiver>);

#[derive(Debug)]
enum Transport<L, R> {
    Local(L),
    Remote(R),
}

/// Why a pipe carries no more messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PipeEnd {
    /// The other side has dropped it.
    Dropped,
    /// The link to the other node broke.
    LinkLost,
}

impl StreamPipe {
    /// Creates both sides of a pipe within this node, which holds one message in each direction.
    pub fn pair() -> (StreamPipe, StreamPipe) {
        let forward = mpsc::channel(1);
        let reverse = mpsc::channel(1);
        let side = |sender, receiver| StreamPipe {
            sender: PipeSender(Transport::Local(sender)),
            receiver: PipeReceiver(Transport::Local(receiver)),
        };
        (side(forward.0, reverse.1), side(reverse.0, forward.1))
    }

    pub(crate) fn remote(stream: Stream) -> StreamPipe {
        let (sender, receiver) = stream.split();
        StreamPipe {
            sender: PipeSender(Transport::Remote(sender)),
            receiver: PipeReceiver(Transport::Remote(receiver)),
        }
    }
}

impl PipeSender {
    /// Sends a message, waiting for capacity. Cancel-safe.
    ///
    /// # Errors
    /// Fails if the pipe has ended.
    pub async fn send(&mut self, message: Bytes) -> Result<(), PipeEnd> {
        match &mut self.0 {
            Transport::Local(sender) => sender.send(message).await.map_err(|_| PipeEnd::Dropped),
            Transport::Remote(sender) => sender.send(message).await.map_err(pipe_end),
        }
    }
}

impl PipeReceiver {
    /// Receives the next message. Cancel-safe.
    ///
    /// # Errors
    /// Fails once the pipe has ended and every message was received.
    pub async fn recv(&mut self) -> Result<Bytes, PipeEnd> {
        let message = match &mut self.0 {
            Transport::Local(receiver) => receiver.recv().await,
            Transport::Remote(receiver) => receiver.recv().await.map_err(pipe_end)?,
        };
        message.ok_or(PipeEnd::Dropped)
    }
}

fn pipe_end(error: StreamError) -> PipeEnd {
    match error {
        StreamError::Reset => PipeEnd::Dropped,
        StreamError::Closed | StreamError::TooLarge(_) => PipeEnd::LinkLost,
    }
}
