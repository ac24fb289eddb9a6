//! X.509: parsing a device's certificate, and validating it against the hub's CAs.
//!
//! ```text
//!  chain from TLS ─► CertificateFacts ─► thumbprint known to the identity   (selfSigned)
//!                 └► TrustStore       ─► path to a verified authority, not  (certificateAuthority)
//!                                        revoked, common name = identity
//! ```
//!
//! Times are arguments, as everywhere in this crate. Signatures are checked by rustls-webpki (paths)
//! and x509-parser (proofs of possession, revocation lists), both on top of ring.

mod authority;
mod chain;
mod error;
mod facts;
mod older;
mod path_error;
mod pem;
mod provider;
mod subject_key;
mod trust;

pub use authority::check_authority_name;
pub use authority::revocation::{InvalidRevocationList, RevocationList};
pub use authority::{CertificateAuthority, InvalidAuthority, is_within_authority};
pub use chain::{CertificateChain, InvalidChain};
pub use error::CertificateError;
pub use facts::{CertificateFacts, attribute_text, certificate_version, thumbprints};
pub use pem::{InvalidPem, certificate_from, certificates_from, crl_from};
pub use pem::{certificate_to_pem, describe_pem_error};
pub use provider::{tls_client_builder, tls_provider};
pub use subject_key::SubjectKey;
pub use trust::{AuthorityGrant, IssuedCertificate, TrustStore, Trusted};

#[cfg(test)]
mod testing;
