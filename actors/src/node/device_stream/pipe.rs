//! A two-way channel of messages with back-pressure, within this node or to another one.

use bytes::Bytes;
use roost_cluster::rpc::{Stream, StreamError, StreamReceiver, StreamSender};
use tokio::sync::mpsc;

/// One side of a pipe. Dropping a half ends its direction, after the messages that were sent.
#[derive(Debug)]
pub struct StreamPipe {
    pub sender: PipeSender,
    pub receiver: PipeReceiver,
}

/// The sending half of a [`StreamPipe`].
#[derive(Debug)]
pub struct PipeSender(Carrier<mpsc::Sender<Bytes>, StreamSender>);

/// The receiving half of a [`StreamPipe`].
#[derive(Debug)]
pub struct PipeReceiver(Carrier<mpsc::Receiver<Bytes>, StreamReceiver>);

#[derive(Debug)]
enum Carrier<L, R> {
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
    /// Both sides of a pipe within this node, which holds one message in each direction.
    pub fn pair() -> (StreamPipe, StreamPipe) {
        let forth = mpsc::channel(1);
        let back = mpsc::channel(1);
        let side = |sender, receiver| StreamPipe {
            sender: PipeSender(Carrier::Local(sender)),
            receiver: PipeReceiver(Carrier::Local(receiver)),
        };
        (side(forth.0, back.1), side(back.0, forth.1))
    }

    pub(crate) fn remote(stream: Stream) -> StreamPipe {
        let (sender, receiver) = stream.split();
        StreamPipe {
            sender: PipeSender(Carrier::Remote(sender)),
            receiver: PipeReceiver(Carrier::Remote(receiver)),
        }
    }
}

impl PipeSender {
    /// Waits for room and sends. Cancel-safe.
    ///
    /// # Errors
    /// The pipe has ended.
    pub async fn send(&mut self, message: Bytes) -> Result<(), PipeEnd> {
        match &mut self.0 {
            Carrier::Local(sender) => sender.send(message).await.map_err(|_| PipeEnd::Dropped),
            Carrier::Remote(sender) => sender.send(message).await.map_err(pipe_end),
        }
    }
}

impl PipeReceiver {
    /// The next message. Cancel-safe.
    ///
    /// # Errors
    /// The pipe has ended, and every message was received.
    pub async fn recv(&mut self) -> Result<Bytes, PipeEnd> {
        let message = match &mut self.0 {
            Carrier::Local(receiver) => receiver.recv().await,
            Carrier::Remote(receiver) => receiver.recv().await.map_err(pipe_end)?,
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
