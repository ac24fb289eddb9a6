//! Protocol violations. Each closes the connection on which it occurred.

use thiserror::Error;

use super::frame::{FrameError, FrameKind};

#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub(crate) enum Violation {
    #[error(transparent)]
    Frame(#[from] FrameError),
    #[error("a {0:?} frame is not allowed in this direction or state")]
    Misplaced(FrameKind),
    #[error("malformed payload of a {0:?} frame")]
    Payload(FrameKind),
    #[error("stream {0} was never opened")]
    NeverOpened(u64),
    #[error("stream id {0} is not greater than the previous one")]
    NotIncreasing(u64),
    #[error("stream {0} carries more than its window")]
    Overrun(u64),
    #[error("stream {0} was given more credit than its window")]
    ExcessCredit(u64),
    #[error("stream {0} received a frame after its end")]
    AfterEnd(u64),
    #[error("the peer does not read its responses")]
    NotReading,
}
