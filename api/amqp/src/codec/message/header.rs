//! The transport settings of a message [3.2.1].

use crate::codec::composite::composite;

composite! {
    /// The header section.
    #[derive(Default)]
    pub struct Header = HEADER {
        /// Whether the message must survive a restart.
        durable: bool => default(false),
        /// The priority; higher is more urgent. Defaults to 4.
        priority: Option<u8> => optional,
        /// Time to live in milliseconds.
        ttl: Option<u32> => optional,
        /// Whether no other link has acquired the message.
        first_acquirer: bool => default(false),
        /// The number of earlier failed delivery attempts.
        delivery_count: u32 => default(0),
    }
}
