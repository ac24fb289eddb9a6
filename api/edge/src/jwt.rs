//! Verification of JSON Web Tokens (RFC 7519) against a hub's issuers. Nothing here does I/O or reads a clock.
//!
//! Keys come only from the stored key sets. The header fields `jku`, `jwk`, `x5u` and `x5c` are never read.

mod cache;
mod claims;
mod error;
mod signature;
#[cfg(test)]
mod tests;
mod token;

pub(crate) use cache::TokenCache;
pub(crate) use claims::unverified_claims;
pub(crate) use error::InvalidToken;
pub(crate) use token::{Purpose, Token, Verified};
