//! A connection below its requests: its client, its TLS stream, and the letter case of header names.

pub(crate) mod connection;
mod spelling;
mod stream;

pub(crate) use spelling::Spelling;
pub(crate) use stream::{Takeover, TlsConnection};
