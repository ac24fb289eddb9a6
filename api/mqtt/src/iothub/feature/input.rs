//! Module input topics. A module may subscribe to them, but the hub never publishes to them.

use roost_model::Channel;

use crate::iothub::filter::Level::{self, Any, Exact};
use crate::iothub::filter::{OutboundTopic, Root};

/// `devices/{device}/modules/{module}/inputs/{input}/{bag}`
pub(super) const MESSAGES: OutboundTopic = OutboundTopic {
    channel: Channel::Inputs,
    root: Root::Module,
    levels: &[Exact("inputs"), Level::Value, Any],
};
