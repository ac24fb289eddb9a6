//! Device streams. A client may subscribe to them; the hub opens none.

use ntex_mqtt::v3;
use roost_model::Channel;

use crate::error::PacketError;
use crate::filter::Level::{Any, Exact};
use crate::filter::{OutboundTopic, Root};

/// `$iothub/streams/POST/{name}/?$rid={rid}`
pub(super) const REQUESTS: OutboundTopic = OutboundTopic {
    channel: Channel::Streams,
    root: Root::Service,
    levels: &[Exact("streams"), Exact("POST"), Any, Any],
};

/// `$iothub/streams/res/{status}/?$rid={rid}`
pub(super) const RESPONSES: OutboundTopic = OutboundTopic {
    channel: Channel::Streams,
    root: Root::Service,
    levels: &[Exact("streams"), Exact("res"), Any, Any],
};

pub(super) fn is_answer(topic: &str) -> bool {
    topic.starts_with("$iothub/streams/res/")
}

/// Discards the answer: no stream is ever asked for, so nobody waits for it.
pub(super) async fn on_answer(packet: &v3::Publish) -> Result<(), PacketError> {
    packet.read_all().await?;
    Ok(())
}
