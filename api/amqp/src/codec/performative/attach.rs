//! The `attach` performative [2.7.3].

use crate::codec::composite::composite;
use crate::codec::terminus::{Source, TargetArchetype};
use crate::codec::{Map, ReceiverSettleMode, Role, SenderSettleMode, SequenceNo, Symbols};

composite! {
    /// Maps a link to a handle. To refuse a link, the peer responds with a null source or target and detaches.
    pub struct Attach = ATTACH {
        /// Name of the link, unique in its direction between the two containers.
        name: String => required,
        /// This side's handle for the link.
        handle: u32 => required,
        /// Role of this side.
        role: Role => required,
        /// When the sender settles.
        snd_settle_mode: SenderSettleMode => default(SenderSettleMode::Mixed),
        /// Which end settles first.
        rcv_settle_mode: ReceiverSettleMode => default(ReceiverSettleMode::First),
        /// Where messages come from.
        source: Option<Source> => optional,
        /// Where messages go to.
        target: Option<TargetArchetype> => optional,
        /// Unsettled deliveries of a previous attachment. Ignored, because link resumption is not supported.
        unsettled: Option<Map> => optional,
        /// Whether `unsettled` did not fit into the frame.
        incomplete_unsettled: bool => default(false),
        /// The sender's count of deliveries at the start.
        initial_delivery_count: Option<SequenceNo> => optional,
        /// Maximum message size that this side accepts, in bytes. Zero or null means unlimited.
        max_message_size: Option<u64> => optional,
        /// The extensions that this side supports.
        offered_capabilities: Symbols => default(Symbols::default()),
        /// The extensions that this side may use if the peer supports them.
        desired_capabilities: Symbols => default(Symbols::default()),
        /// Link properties, such as `com.microsoft:client-version`.
        properties: Option<Map> => optional,
    }
}
