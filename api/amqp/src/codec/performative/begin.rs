//! The `begin` performative [2.7.2].

use crate::codec::composite::composite;
use crate::codec::{Map, SequenceNo, Symbols};

composite! {
    /// Maps a session to the channel of the frame.
    pub struct Begin = BEGIN {
        /// The channel on which the peer began this session; null if this side initiates it.
        remote_channel: Option<u16> => optional,
        /// Id of the next transfer frame of this side.
        next_outgoing_id: SequenceNo => required,
        /// The number of transfer frames that this side can currently receive.
        incoming_window: u32 => required,
        /// The maximum number of transfer frames that this side can currently send.
        outgoing_window: u32 => required,
        /// Highest handle that this side accepts.
        handle_max: u32 => default(u32::MAX),
        /// The extensions that this side supports.
        offered_capabilities: Symbols => default(Symbols::default()),
        /// The extensions that this side may use if the peer supports them.
        desired_capabilities: Symbols => default(Symbols::default()),
        /// Session properties.
        properties: Option<Map> => optional,
    }
}
