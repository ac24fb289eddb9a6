//! The credentials of devices.

use std::fmt;

use bincode::{Decode, Encode};
use roost_model::CertificateChain;

/// A device's proof of its identity. The leader of the identity's partition checks it.
#[derive(Clone, PartialEq, Eq, Encode, Decode)]
pub enum Credential {
    /// A shared access signature.
    Sas(String),
    /// A client certificate with its chain. TLS has verified possession of its key.
    Certificate(CertificateChain),
    /// Nothing.
    None,
}

/// Certificates beside a device's own with which they are checked at once: a root and an authority below it.
const FEW_INTERMEDIATES: usize = 2;

impl Credential {
    /// Whether checking it may hold up others on its thread. How many signatures there are to check grows with the
    /// square of the certificates that a client sends.
    pub(crate) fn is_long_work(&self) -> bool {
        match self {
            Credential::Certificate(chain) => chain.intermediates().count() > FEW_INTERMEDIATES,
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
