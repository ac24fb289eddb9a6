//! The `received` state [3.4.1].

use crate::codec::composite::composite;

composite! {
    /// A position in a message.
    #[derive(Copy, Eq)]
    pub struct Received = RECEIVED {
        /// The index of the message section.
        section_number: u32 => required,
        /// The byte offset within that section.
        section_offset: u64 => required,
    }
}
