//! The TLS parameters that a connection has negotiated.

use roost_model::feed::Operation;
use rustls::{CipherSuite, CommonState};

/// The number of a cipher suite in IANA's registry. It implies the version, because TLS 1.3 has suites of its own.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TlsSuite(pub u16);

impl TlsSuite {
    /// Returns the suite of a connection whose handshake is complete.
    pub fn of(connection: &CommonState) -> Option<TlsSuite> {
        Some(TlsSuite(
            connection.negotiated_cipher_suite()?.suite().into(),
        ))
    }

    /// Adds the version, and IANA's name of the suite, to a record of the feed.
    pub(crate) fn add_to(self, operation: Operation) -> Operation {
        let name = CipherSuite::from(self.0).as_str().unwrap_or_default();
        let version = if self.0 >> 8 == 0x13 { "1.3" } else { "1.2" };
        operation
            .with("tlsVersion", version)
            .with("cipherSuite", name.replace("TLS13_", "TLS_"))
    }
}
