//! Connection-level concerns: the client address, the TLS stream and the case of header names.

pub(crate) mod connection;
mod spelling;
mod stream;

pub(crate) use spelling::HeaderCase;
pub(crate) use stream::{Abort, Takeover, TlsConnection};
