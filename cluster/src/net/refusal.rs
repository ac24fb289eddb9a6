//! The codes with which this layer refuses calls of peers. A number is never reused.

use crate::net::rpc::Refused;

/// This node hosts no replica of the group.
pub(crate) const NO_SUCH_GROUP: u16 = 1;
/// The request could not be decoded.
pub(crate) const MALFORMED: u16 = 2;
/// The replica has stopped.
pub(crate) const STOPPED: u16 = 3;
/// The candidate lacks entries that this node has acknowledged.
pub(crate) const BEHIND: u16 = 4;
/// The node is starting or stopping.
pub(crate) const NOT_READY: u16 = 10;
/// The node does not lead the group that the call is for.
pub(crate) const NOT_LEADER: u16 = 11;
/// The proposal may or may not have been written.
pub(crate) const UNCERTAIN: u16 = 12;

pub(crate) fn refused(code: u16, message: impl ToString) -> Refused {
    Refused {
        code,
        message: message.to_string(),
    }
}
