//! The engine's limits. Clients cannot raise them.

use std::time::Duration;

/// Maximum nesting depth of lists, maps, arrays and described values. The deepest value that an SDK sends is a filter
/// in the source of an attach frame, at depth six.
pub const MAX_DEPTH: u8 = 16;

/// Maximum number of values in a performative or message section. A value takes 40 bytes in memory and as little as one
/// on the wire, so this limits the memory to 320 KiB.
pub const MAX_VALUES: u32 = 8_192;

/// The smallest max-frame-size that a peer may announce [2.7.1].
pub const MIN_MAX_FRAME_SIZE: u32 = 512;

/// Maximum frame size in both directions, in bytes, even if the peer allows more.
pub const MAX_FRAME_SIZE: u32 = 65_536;

/// Largest SASL frame in bytes. The standard says 512 [5.3.1]; a token in a PLAIN response can be longer, and 4 KiB is
/// harmless.
pub const MAX_SASL_FRAME_SIZE: u32 = 4_096;

/// Highest accepted channel number: 8,192 sessions. A multiplexing client opens one for each device.
pub const CHANNEL_MAX: u16 = 8_191;

/// Highest accepted link handle.
pub const HANDLE_MAX: u32 = 65_535;

/// Maximum length of a link name, in bytes. The name is kept until the host accepts or refuses the link.
pub const MAX_LINK_NAME: usize = 1_024;

/// Maximum number of links per connection.
pub const MAX_LINKS: usize = 8_192;

/// Half the number of sessions that a client may use before authentication. Sessions that have only begun do not count.
pub const MAX_UNPROVEN_SESSIONS: usize = 32;

/// Maximum number of links before authentication. A device with a certificate attaches all seven of its links at once.
pub const MAX_UNPROVEN_LINKS: usize = 32;

/// A session's incoming window, in transfer frames.
pub const INCOMING_WINDOW: u32 = 2_048;

/// The advertised outgoing window, in transfer frames. Peers do not use it, so it only has to be large.
pub const OUTGOING_WINDOW: u32 = u32::MAX >> 1;

/// Default maximum message size, in bytes.
pub const MAX_MESSAGE_SIZE: u64 = 1_048_576;

/// Maximum total size in bytes of unfinished multi-frame deliveries over all links of a connection.
pub const MAX_ASSEMBLY_BYTES: usize = 8 * 1_048_576;

/// Maximum size in bytes of a delivery tag [2.8.7].
pub const MAX_DELIVERY_TAG: usize = 32;

/// Maximum number of unsettled outgoing deliveries per link. At this limit, sending pauses regardless of credit.
pub const MAX_UNSETTLED: usize = 16_384;

/// Maximum number of deliveries queued per link while the peer's session window is closed.
pub const MAX_WAITING: usize = 64;

/// Idle time after which a peer is considered dead. Half of it is advertised, as the standard recommends [2.4.5].
pub const IDLE_TIMEOUT: Duration = Duration::from_secs(240);

/// Minimum idle timeout that a peer may request. A shorter one would need too many heartbeats.
pub const MIN_PEER_IDLE_TIMEOUT: Duration = Duration::from_secs(1);

/// Time allowed from the first byte to the open frame, authentication included.
pub const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(30);

/// How long the peer may take to answer our close.
pub const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);
