//! A second server certificate, for devices that support only RSA.
//!
//! Generating its key takes longer than starting the cluster, so it is done once, after startup. The nodes load the
//! certificate as soon as it exists.

use std::path::PathBuf;
use std::thread;

use roost::output::note;
use roost_edge::CertificateFiles;

use super::CERTIFICATE_LIFETIME;
use crate::pki::{Authority, DistributionPoint, KeyKind, PkiError, ServerName};

const NAME: &str = "server-rsa";
pub(super) const KEY_KIND: KeyKind = KeyKind::Rsa(2048);

/// The location and names of the RSA certificate, which may not exist yet.
#[derive(Debug, Clone)]
pub(super) struct RsaCertificate {
    pub(super) directory: PathBuf,
    pub(super) names: Vec<ServerName>,
    pub(super) distribution_point: Option<DistributionPoint>,
}

impl RsaCertificate {
    pub(super) fn key(&self) -> PathBuf {
        self.directory.join(format!("{NAME}-key.pem"))
    }

    /// Returns the certificate's entry in the configuration of the nodes.
    pub(super) fn files(&self) -> CertificateFiles {
        CertificateFiles {
            certificate: self.directory.join(format!("{NAME}.pem")),
            key: self.key(),
            optional: true,
        }
    }

    /// Reissues the certificate for the existing key.
    ///
    /// # Errors
    /// The key is damaged, or the folder cannot be written.
    pub(super) fn issue(&self, authority: &Authority) -> Result<(), PkiError> {
        let issued = authority.issue_server_for(&self.key(), &self.names, CERTIFICATE_LIFETIME)?;
        issued.write(&self.directory, NAME)?;
        Ok(())
    }

    /// Generates the key and the certificate on a detached thread, unless they exist.
    pub(super) fn generate_in_background(&self) {
        if self.key().is_file() {
            return;
        }
        let rsa = self.clone();
        let generate = move || {
            let result = Authority::load(&rsa.directory).and_then(|authority| {
                let authority = authority
                    .with_keys(KEY_KIND)
                    .with_revocation_list(rsa.distribution_point.clone(), Vec::new());
                let issued = authority.issue_server(&rsa.names, CERTIFICATE_LIFETIME)?;
                Ok(issued.write(&rsa.directory, NAME)?)
            });
            if let Err(error) = result {
                note!("no certificate for RSA-only devices: {error}\n");
            }
        };
        // A failure affects only the devices that need RSA.
        let _ = thread::Builder::new()
            .name("rsa".to_owned())
            .spawn(generate);
    }
}
