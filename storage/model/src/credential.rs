//! References to credentials. Each stream, upload, download link and job records the credential that authorized it, so
//! that it ends when that credential is revoked.
//!
//! They contain no secret. The expiry of a token is not a revocation, and is not recorded.

use bincode::{Decode, Encode};

use crate::{Generation, Grant, KeyFingerprint, Thumbprints, Timestamp, User};

/// The credential with which a device or module accepted a stream, started an upload or received a link.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct DeviceCredential {
    pub generation: Generation,
    pub grant: Grant,
    /// Whether a module authenticated with its device's credential.
    pub is_of_device: bool,
    /// The identity's own key or password, if it used one.
    pub key: Option<KeyFingerprint>,
    /// The registered thumbprints, if it authenticated with one of them.
    pub thumbprints: Option<Thumbprints>,
    /// The certificate's expiry.
    pub expires_at: Option<Timestamp>,
}

/// The credential of a back end or a person. Variants are encoded by position: append only.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum ServiceCredential {
    Policy { name: String, key: KeyFingerprint },
    User(Box<User>),
}

impl DeviceCredential {
    /// Returns a credential without a certificate.
    pub fn new(generation: Generation, grant: Grant, key: Option<KeyFingerprint>) -> Self {
        Self {
            generation,
            grant,
            is_of_device: false,
            key,
            thumbprints: None,
            expires_at: None,
        }
    }
}
