//! The sending half of a stream.

use std::sync::Arc;

use bytes::Bytes;
use thiserror::Error;
use tokio::sync::TryAcquireError;

use super::{Direction, Ending, MAX_PAYLOAD, StreamError, StreamState};
use crate::net::rpc::connection::Connection;
use crate::net::rpc::frame::{Frame, FrameKind};

/// Sends on a stream. Dropped before [`StreamSender::finish`], it resets its direction.
#[derive(Debug)]
pub struct StreamSender {
    state: Arc<StreamState>,
    connection: Arc<Connection>,
    is_urgent: bool,
}

/// Why a message was not sent at once.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum TrySendError {
    /// There is no credit or queue capacity now. Contains the unsent message.
    #[error("the stream's send window is full")]
    Full(Bytes),
    /// The message can never be sent.
    #[error(transparent)]
    Ended(#[from] StreamError),
}

// === impl StreamSender ===

impl StreamSender {
    pub(super) fn new(state: Arc<StreamState>, connection: Arc<Connection>) -> StreamSender {
        StreamSender {
            state,
            connection,
            is_urgent: false,
        }
    }

    /// Lets the messages overtake other traffic of the connection. Call it before sending the first message.
    pub(crate) fn make_urgent(&mut self) {
        self.is_urgent = true;
    }

    /// Waits for credit and queues the message. Cancel-safe: a dropped call has sent nothing.
    ///
    /// # Errors
    /// [`StreamError`]; a message that was queued earlier may then be lost, too.
    pub async fn send(&mut self, message: Bytes) -> Result<(), StreamError> {
        check_size(&message)?;
        let cost = self.state.send_cost(message.len());
        let credit = self.state.credit().acquire_many(cost).await;
        let credit = credit.map_err(|_| self.state.send_error())?;
        let reservation = self
            .connection
            .outbox()
            .reserve(message.len(), self.is_urgent)
            .await;
        let reservation = reservation.map_err(|_| StreamError::Closed)?;
        let frame = Frame::new(FrameKind::Data, 0, self.state.id(), message);
        self.connection
            .outbox()
            .push(frame, reservation)
            .map_err(|_| StreamError::Closed)?;
        credit.forget();
        Ok(())
    }

    /// Queues the message if there is credit and room now.
    ///
    /// # Errors
    /// [`TrySendError::Full`] with the message, or [`TrySendError::Ended`].
    pub fn try_send(&mut self, message: Bytes) -> Result<(), TrySendError> {
        check_size(&message)?;
        let cost = self.state.send_cost(message.len());
        let credit = match self.state.credit().try_acquire_many(cost) {
            Ok(credit) => credit,
            Err(TryAcquireError::NoPermits) => return Err(TrySendError::Full(message)),
            Err(TryAcquireError::Closed) => return Err(self.state.send_error().into()),
        };
        let Some(reservation) = self
            .connection
            .outbox()
            .try_reserve(message.len(), self.is_urgent)
        else {
            return Err(TrySendError::Full(message));
        };
        let frame = Frame::new(FrameKind::Data, 0, self.state.id(), message);
        self.connection
            .outbox()
            .push(frame, reservation)
            .map_err(|_| StreamError::Closed)?;
        credit.forget();
        Ok(())
    }

    /// Ends the direction; queued messages are still delivered, and the receiver then sees the end.
    ///
    /// # Errors
    /// [`StreamError`] if the receiver aborted or the link broke.
    pub async fn finish(self) -> Result<(), StreamError> {
        let reservation = self
            .connection
            .outbox()
            .reserve(0, self.is_urgent)
            .await
            .map_err(|_| StreamError::Closed)?;
        let ended = self.state.end(Direction::Outgoing, Ending::Finished);
        if !ended.was_open {
            return Err(self.state.send_error());
        }
        let frame = Frame::signal(FrameKind::Finish, self.state.id());
        let pushed = self.connection.outbox().push(frame, reservation);
        if ended.both_ended {
            self.connection.forget(self.state.id());
        }
        pushed.map_err(|_| StreamError::Closed)
    }
}

fn check_size(message: &Bytes) -> Result<(), StreamError> {
    match message.len() {
        length if length > MAX_PAYLOAD => Err(StreamError::TooLarge(length)),
        _ => Ok(()),
    }
}

impl Drop for StreamSender {
    fn drop(&mut self) {
        let ended = self.state.end(Direction::Outgoing, Ending::Reset);
        if ended.was_open {
            self.connection
                .signal(Frame::signal(FrameKind::Reset, self.state.id()));
            if ended.both_ended {
                self.connection.forget(self.state.id());
            }
        }
    }
}
