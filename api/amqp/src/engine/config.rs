//! The engine's identity, limits and timeouts.

use std::time::Duration;

use crate::codec::Map;
use crate::limits;

/// Settings of an engine; one value is shared by all connections of a listener.
#[derive(Debug, Clone)]
pub struct EngineConfig {
    /// Name of the server.
    pub container_id: String,
    /// Largest frame in bytes that is accepted, at least [`MIN_MAX_FRAME_SIZE`](limits::MIN_MAX_FRAME_SIZE).
    pub max_frame_size: u32,
    /// Highest channel that is accepted.
    pub channel_max: u16,
    /// Highest handle that is accepted.
    pub handle_max: u32,
    /// Maximum number of links per connection.
    pub max_links: usize,
    /// Maximum number of incoming transfer frames in flight per session.
    pub incoming_window: u32,
    /// Default maximum message size, in bytes.
    pub max_message_size: u64,
    /// Maximum total size of a connection's partial deliveries, in bytes.
    pub max_assembly_bytes: usize,
    /// Maximum number of unsettled outgoing deliveries per link.
    pub max_unsettled: usize,
    /// Idle time after which the peer is disconnected. Half of it is advertised.
    pub idle_timeout: Duration,
    /// The time within which the client must send its `open` frame.
    pub handshake_timeout: Duration,
    /// Properties in the open frame.
    pub properties: Option<Map>,
}

impl EngineConfig {
    /// Creates a configuration with the defaults from [`limits`].
    pub fn new(container_id: impl Into<String>) -> EngineConfig {
        EngineConfig {
            container_id: container_id.into(),
            max_frame_size: limits::MAX_FRAME_SIZE,
            channel_max: limits::CHANNEL_MAX,
            handle_max: limits::HANDLE_MAX,
            max_links: limits::MAX_LINKS,
            incoming_window: limits::INCOMING_WINDOW,
            max_message_size: limits::MAX_MESSAGE_SIZE,
            max_assembly_bytes: limits::MAX_ASSEMBLY_BYTES,
            max_unsettled: limits::MAX_UNSETTLED,
            idle_timeout: limits::IDLE_TIMEOUT,
            handshake_timeout: limits::HANDSHAKE_TIMEOUT,
            properties: None,
        }
    }
}
