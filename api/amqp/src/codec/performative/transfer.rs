//! The `transfer` performative [2.7.5].

use bytes::Bytes;

use crate::codec::composite::composite;
use crate::codec::delivery_state::DeliveryState;
use crate::codec::{ReceiverSettleMode, SequenceNo};

composite! {
    /// The header of a frame that carries a message, or a part of one.
    pub struct Transfer = TRANSFER {
        /// The sender's handle for the link.
        handle: u32 => required,
        /// The delivery's id within the session. May be null in continuation frames.
        delivery_id: Option<SequenceNo> => optional,
        /// The delivery's tag on the link. May be null in continuation frames.
        delivery_tag: Option<Bytes> => optional,
        /// The message format code, which is zero for an ordinary message.
        message_format: Option<u32> => optional,
        /// Whether the sender has settled the delivery. Null keeps the previous frame's value, initially false.
        settled: Option<bool> => optional,
        /// Whether another part follows.
        more: bool => default(false),
        /// Overrides the link's receiver settle mode.
        rcv_settle_mode: Option<ReceiverSettleMode> => optional,
        /// State of the delivery at the sender.
        state: Option<DeliveryState> => optional,
        /// Whether this resumes a delivery of a previous attachment.
        resume: bool => default(false),
        /// Whether the sender aborts the delivery.
        aborted: bool => default(false),
        /// Whether the receiver may delay the disposition.
        batchable: bool => default(false),
    }
}
