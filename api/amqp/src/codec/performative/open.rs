//! The `open` performative, which carries a peer's connection parameters [2.7.1].

use crate::codec::composite::composite;
use crate::codec::{Map, Symbols};

composite! {
    /// The first frame of each side.
    pub struct Open = OPEN {
        /// The id of the sending container.
        container_id: String => required,
        /// The target host name, as in SNI.
        hostname: Option<String> => optional,
        /// Largest frame in bytes that this side accepts.
        max_frame_size: u32 => default(u32::MAX),
        /// Highest channel that this side accepts.
        channel_max: u16 => default(u16::MAX),
        /// The idle timeout in milliseconds. Zero or null disables it.
        idle_time_out: Option<u32> => optional,
        /// The locales of the text that this side sends.
        outgoing_locales: Symbols => default(Symbols::default()),
        /// The locales that this side accepts.
        incoming_locales: Symbols => default(Symbols::default()),
        /// The extensions that this side supports.
        offered_capabilities: Symbols => default(Symbols::default()),
        /// The extensions that this side may use if the peer supports them.
        desired_capabilities: Symbols => default(Symbols::default()),
        /// Connection properties, such as the product, version and platform.
        properties: Option<Map> => optional,
    }
}
