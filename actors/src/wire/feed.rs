//! The request for a node's feed of operations.

use bincode::{Decode, Encode};
use roost_model::feed::FeedPosition;

/// Reads the records after a position, and waits for some if there are none.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct ReadFeed {
    pub(crate) after: FeedPosition,
    pub(crate) wait_ms: u32,
}
