//! The JSON documents that a NATS server sends to a publisher.

use serde::Deserialize;

/// JetStream's error codes for a message or headers that exceed the stream's size limit.
const MESSAGE_TOO_LARGE: u64 = 10054;
const HEADERS_TOO_LARGE: u64 = 10097;
/// Its error code for an id that is noted, but whose message is not stored.
const DUPLICATE_IN_PROCESS: u64 = 10158;

/// The fields of the server's `INFO` line that a publisher needs.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct ServerInfo {
    pub(super) max_payload: usize,
    pub(super) nonce: String,
    pub(super) tls_available: bool,
    pub(super) tls_required: bool,
}

/// A stream's response to a publish. An error response also has `stream` and `seq`, so `Failed` must be the first
/// variant.
#[derive(Deserialize)]
#[serde(untagged)]
pub(super) enum PublishResponse {
    Failed {
        error: StreamError,
    },
    Stored {
        #[expect(dead_code, reason = "it distinguishes this from other replies")]
        stream: String,
        seq: u64,
    },
}

#[derive(Debug, Deserialize, thiserror::Error)]
#[error("{} (code {code}, error code {err_code})", description.as_deref().unwrap_or("unknown"))]
pub(super) struct StreamError {
    code: u16,
    #[serde(default)]
    err_code: u64,
    description: Option<String>,
}

impl PublishResponse {
    /// Returns whether the stream refuses the message's id without having stored the message.
    ///
    /// A replicated stream notes an id before it checks its limits, and keeps it for the duplicate window even if it
    /// refuses the message. NATS 2.10 then reports a duplicate of the sequence number 0, and later releases an error.
    pub(super) fn is_id_blocked(&self) -> bool {
        match self {
            Self::Stored { seq, .. } => *seq == 0,
            Self::Failed { error } => error.err_code == DUPLICATE_IN_PROCESS,
        }
    }
}

impl StreamError {
    pub(super) fn is_too_large(&self) -> bool {
        matches!(self.err_code, MESSAGE_TOO_LARGE | HEADERS_TOO_LARGE)
    }

    /// Returns whether the server is throttling. This includes 503, which a full stream returns if it discards new
    /// messages.
    pub(super) fn is_throttled(&self) -> bool {
        matches!(self.code, 429 | 503)
    }
}

/// Returns whether NATS accepts `name` for a header: printable ASCII without spaces or colons.
pub(super) fn is_header_name(name: &str) -> bool {
    !name.is_empty()
        && name
            .bytes()
            .all(|byte| byte.is_ascii_graphic() && byte != b':')
}
