//! The credentials of devices.

use std::fmt;

use bincode::{Decode, Encode};
use roost_model::file::UploadId;
use roost_model::{CertificateChain, ConnectionEpoch, Identity};

/// A device's proof of its identity. The leader of the identity's partition checks it.
#[derive(Clone, PartialEq, Eq, Encode, Decode)]
pub enum Credential {
    /// A shared access signature.
    Sas(String),
    /// A client certificate with its chain. TLS has verified possession of its key.
    Certificate(CertificateChain),
    /// No credential was presented.
    None,
}

/// Authenticates a device, and records its credential with an upload.
#[derive(Debug, Clone, Encode, Decode)]
pub struct BindUpload {
    pub identity: Identity,
    pub upload: UploadId,
    pub credential: Credential,
}

/// Authenticates a device, and returns the source of its authorization.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct ReadGrant(pub(crate) Identity, pub(crate) Requester);

/// The sender of a device's request.
#[derive(Debug, Clone, Encode, Decode)]
pub enum Requester {
    /// The device's session with this epoch.
    Session(ConnectionEpoch),
    /// A client without a session.
    Credential(Credential),
}

/// Chains with up to this many certificates besides the leaf (a root and one intermediate CA) are verified inline.
const MAX_INLINE_INTERMEDIATES: usize = 2;

impl Credential {
    /// Returns whether verification needs a blocking thread. Signature checks grow quadratically with chain length.
    pub(crate) fn is_expensive_to_verify(&self) -> bool {
        match self {
            Credential::Certificate(chain) => {
                chain.intermediates().count() > MAX_INLINE_INTERMEDIATES
            }
            Credential::Sas(_) | Credential::None => false,
        }
    }
}

impl fmt::Debug for Credential {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Credential::Sas(_) => "Sas(..)",
            Credential::Certificate(_) => "Certificate(..)",
            Credential::None => "None",
        })
    }
}
