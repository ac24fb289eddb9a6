//! The key and the settings of a CA with which the hub signs device certificates.

use std::fmt;
use std::time::Duration;

use bincode::{Decode, Encode};

use super::{Document, DocumentKind, InvalidDocument};
use crate::duration;
use crate::issued::CERTIFICATE_LIFETIMES;
use crate::time::Timestamp;
use crate::x509::CertificateFacts;

/// The document of an issuing CA, whose name is its id. It signs only while that CA is registered.
#[derive(Clone, PartialEq, Eq, Encode, Decode)]
pub struct Issuance {
    /// The private key, as PKCS #8 in DER.
    pub key: Vec<u8>,
    /// The signing request in PEM, if an external CA signs this one.
    pub csr: Option<String>,
    /// The CA's certificate and then its issuers, in DER. Empty until an external CA has signed.
    pub chain: Vec<Vec<u8>>,
    /// The lifetime of a device's certificate.
    pub lifetime: Duration,
    /// The other CAs whose certificates this one renews.
    pub renews: Vec<String>,
}

impl Issuance {
    /// Returns the expiry of the CA's certificate.
    pub fn expiry(&self) -> Option<Timestamp> {
        Some(CertificateFacts::read(self.chain.first()?).ok()?.not_after)
    }

    /// Returns whether the CA has less than two lifetimes left, so that it should be replaced.
    pub fn is_expiring(&self, now: Timestamp) -> bool {
        self.expiry()
            .is_some_and(|expiry| expiry.since(now) / 2 < self.lifetime)
    }

    /// Returns the lifetime as `--lifetime` takes it, in days if it is a whole number of them.
    pub fn lifetime_text(&self) -> String {
        const DAY_SECONDS: u64 = 86_400;
        match self.lifetime.as_secs() {
            seconds if seconds.is_multiple_of(DAY_SECONDS) => format!("{}d", seconds / DAY_SECONDS),
            _ => duration::to_text(self.lifetime),
        }
    }

    /// Returns the commands to run before the CA expires. They keep its root and its lifetime.
    pub fn expiry_remedy(&self, name: &str) -> String {
        match self.csr {
            Some(_) => format!(
                "`roost ca show {name} --csr`, have your root sign it again, and run `roost ca activate {name} CHAIN.pem`"
            ),
            None => format!(
                "`roost ca create NEW --renews {name} --lifetime {}` and `roost enrollment replace-ca {name} NEW`",
                self.lifetime_text()
            ),
        }
    }
}

impl Document for Issuance {
    const KIND: DocumentKind = DocumentKind::Issuance;
    const VERSION: u8 = 1;

    fn validate(&self) -> Result<(), InvalidDocument> {
        if CERTIFICATE_LIFETIMES.contains(&self.lifetime) {
            return Ok(());
        }
        let problem = "invalid lifetime: must be from 1 minute to 10 years";
        Err(InvalidDocument::Content(problem.to_owned()))
    }
}

/// Omits the key.
impl fmt::Debug for Issuance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Issuance").finish_non_exhaustive()
    }
}
