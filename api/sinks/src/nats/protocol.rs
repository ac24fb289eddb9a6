//! The JSON documents that a NATS server sends to a publisher, and the syntax of headers.

use std::borrow::Cow;

use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};
use roost_model::headers::has_prefix;
use serde::Deserialize;

/// JetStream's error codes for a message or headers that exceed the stream's size limit.
const MESSAGE_TOO_LARGE: u64 = 10054;
const HEADERS_TOO_LARGE: u64 = 10097;
/// Its error code for an id that is noted, but whose message is not stored.
const DUPLICATE_IN_PROCESS: u64 = 10158;

/// The ASCII characters that a header's name cannot have.
const FORBIDDEN_IN_NAMES: &AsciiSet = &CONTROLS.add(b' ').add(b':');
/// The start of the names of the headers that control a stream.
const RESERVED_PREFIX: &str = "Nats-";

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

/// Appends a header that a device may have chosen. It percent-encodes what a name cannot have, and the hyphen of the
/// reserved prefix.
pub(super) fn push_header(block: &mut String, name: &str, value: &str) {
    if name.is_empty() {
        return;
    }
    let mut name = Cow::from(utf8_percent_encode(name, FORBIDDEN_IN_NAMES));
    if has_prefix(&name, RESERVED_PREFIX) {
        name = name.replacen('-', "%2D", 1).into();
    }
    block.extend([&name, ": ", &value.replace(['\r', '\n'], " "), "\r\n"]);
}
