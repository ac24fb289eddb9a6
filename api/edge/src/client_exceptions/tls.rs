//! Exceptions in the TLS handshake.
