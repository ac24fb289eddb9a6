//! The messages in a stream's pipes, the channels that connect its two WebSockets. The messages travel between nodes,
//! so their layout and numbers never change.
//!
//! ```text
//! frames: [WebSocket frames as a server sends them][payload bytes u32][0]
//! end:    [reason][close code u16][cause u8][1]
//! ```
//!
//! The kind comes last, so that frames need not be copied.

use bytes::{BufMut as _, Bytes, BytesMut};
use roost_actors::PipeEnd;
use roost_model::device_stream::Side;

const FRAMES: u8 = 0;
const END: u8 = 1;
/// The length of the trailer that follows the frames.
pub(crate) const TRAILER_BYTES: usize = 5;

/// Close codes (RFC 6455, 7.4.1).
pub(crate) const NORMAL: u16 = 1000;
const GOING_AWAY: u16 = 1001;
const PROTOCOL_ERROR: u16 = 1002;
const POLICY_VIOLATION: u16 = 1008;
const INTERNAL_ERROR: u16 = 1011;

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Message {
    Frames { frames: Bytes, payload_bytes: u32 },
    End(End),
}

/// Why a stream ended, as reported to both WebSockets.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct End {
    pub(crate) cause: Cause,
    pub(crate) code: u16,
    pub(crate) reason: String,
}

macro_rules! causes {
    ($($cause:ident = $number:literal, $name:literal, $code:ident;)*) => {
        /// The cause of a stream's termination.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub(crate) enum Cause {
            $($cause = $number,)*
        }

        impl Cause {
            /// Returns the name used in metrics, events and the log.
            pub(crate) fn name(self) -> &'static str {
                match self {
                    $(Self::$cause => $name,)*
                }
            }

            fn close_code(self) -> u16 {
                match self {
                    $(Self::$cause => $code,)*
                }
            }

            fn from_number(number: u8) -> Option<Self> {
                match number {
                    $($number => Some(Self::$cause),)*
                    _ => None,
                }
            }
        }
    };
}

causes! {
    Service = 0, "service", NORMAL;
    Device = 1, "device", NORMAL;
    Operator = 2, "operator", POLICY_VIOLATION;
    Revoked = 3, "revoked", POLICY_VIOLATION;
    Idle = 4, "idle", POLICY_VIOLATION;
    MaxDuration = 5, "max_duration", POLICY_VIOLATION;
    HandshakeTimeout = 6, "handshake_timeout", POLICY_VIOLATION;
    InvalidFrame = 7, "invalid_frame", PROTOCOL_ERROR;
    Unresponsive = 8, "unresponsive", GOING_AWAY;
    NodeStopping = 9, "node_stopping", GOING_AWAY;
    NodeLost = 10, "node_lost", INTERNAL_ERROR;
    Abandoned = 11, "abandoned", GOING_AWAY;
}

impl Message {
    /// Appends the trailer that turns `frames` into a pipe message.
    pub(crate) fn encode_frames(mut frames: BytesMut, payload_bytes: u32) -> Bytes {
        frames.put_u32_le(payload_bytes);
        frames.put_u8(FRAMES);
        frames.freeze()
    }

    /// Decodes the result of a pipe read. A broken pipe or malformed bytes become [`Message::End`].
    pub(crate) fn decode(received: Result<&Bytes, PipeEnd>) -> Message {
        let bytes = match received {
            Ok(bytes) => bytes,
            Err(end) => return Message::End(end.into()),
        };
        match &bytes[..] {
            [frames @ .., a, b, c, d, FRAMES] => Message::Frames {
                frames: bytes.slice(..frames.len()),
                payload_bytes: u32::from_le_bytes([*a, *b, *c, *d]),
            },
            [reason @ .., low, high, cause, END] => Message::End(End {
                cause: Cause::from_number(*cause).unwrap_or(Cause::Abandoned),
                code: u16::from_le_bytes([*low, *high]),
                reason: String::from_utf8_lossy(reason).into_owned(),
            }),
            _ => Message::End(PipeEnd::LinkLost.into()),
        }
    }
}

impl End {
    pub(crate) fn new(cause: Cause, reason: impl Into<String>) -> End {
        End {
            cause,
            code: cause.close_code(),
            reason: reason.into(),
        }
    }

    /// Creates the `End` for a WebSocket that `side` has closed.
    pub(crate) fn closed_by(side: Side, code: u16, reason: String) -> End {
        let cause = match side {
            Side::Service => Cause::Service,
            Side::Device => Cause::Device,
        };
        End {
            cause,
            code,
            reason,
        }
    }

    pub(crate) fn node_stopping() -> End {
        End::new(Cause::NodeStopping, "a node of the hub is stopping")
    }

    pub(crate) fn encode(&self) -> Bytes {
        let code = self.code.to_le_bytes();
        let rest = [self.cause as u8, END];
        [self.reason.as_bytes(), &code, &rest].concat().into()
    }
}

impl From<PipeEnd> for End {
    fn from(end: PipeEnd) -> End {
        match end {
            PipeEnd::Dropped => End::new(Cause::Abandoned, "the stream has ended at its other end"),
            PipeEnd::LinkLost => End::new(Cause::NodeLost, "the node of the other end was lost"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_wire_format_is_stable() {
        let end = End::new(Cause::Revoked, "no");
        assert_eq!(end.encode(), b"no\xf0\x03\x03\x01"[..]);
        assert_eq!(Message::decode(Ok(&end.encode())), Message::End(end));
        let encoded = Message::encode_frames(b"\x82\x01x"[..].into(), 1);
        assert_eq!(encoded, b"\x82\x01x\x01\0\0\0\0"[..]);
        let expected = Message::Frames {
            frames: Bytes::from_static(b"\x82\x01x"),
            payload_bytes: 1,
        };
        assert_eq!(Message::decode(Ok(&encoded)), expected);
    }
}
