//! Links the two copies of a published command: its event, and its message in the device's queue.

use std::fmt;

/// The tag of a will on the topic of a command. It has no queued copy, so every session reads it from the log.
pub(crate) const WILL_TAG: &str = "will";

/// The value of [`COMMAND_PROPERTY`](crate::message::COMMAND_PROPERTY): `SESSION/NUMBER/DEVICE`.
///
/// The named session reads the command from the log, in order with its other messages. Any other session gets the
/// queued copy.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Tag<'a> {
    pub(crate) session: u64,
    /// In the event's tag, this is the sequence number of the queued copy, if there is one. In the queued copy's tag,
    /// it is the time of the publish.
    pub(crate) number: Option<u64>,
    pub(crate) device: &'a str,
}

impl<'a> Tag<'a> {
    pub(crate) fn parse(text: &'a str) -> Option<Self> {
        let mut parts = text.splitn(3, '/');
        Some(Self {
            session: parts.next()?.parse().ok()?,
            number: parts.next()?.parse().ok(),
            device: parts.next()?,
        })
    }
}

impl fmt::Display for Tag<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.number {
            Some(number) => write!(f, "{}/{number}/{}", self.session, self.device),
            None => write!(f, "{}//{}", self.session, self.device),
        }
    }
}
