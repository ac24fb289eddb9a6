//! The `disposition` performative [2.7.6].

use crate::codec::composite::composite;
use crate::codec::delivery_state::DeliveryState;
use crate::codec::{Role, SequenceNo};

composite! {
    /// One state for all deliveries from `first` to `last`.
    pub struct Disposition = DISPOSITION {
        /// The role of the side that sends this frame.
        role: Role => required,
        /// The first delivery.
        first: SequenceNo => required,
        /// The last delivery in the range, or null if the range contains only `first`.
        last: Option<SequenceNo> => optional,
        /// Whether this side has settled the deliveries.
        settled: bool => default(false),
        /// The state of the deliveries, if any.
        state: Option<DeliveryState> => optional,
        /// Whether the peer may delay its response.
        batchable: bool => default(false),
    }
}
