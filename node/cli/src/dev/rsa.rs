//! A second certificate for devices that read RSA only.
//!
//! Its key takes longer to make than the cluster needs to start. So it is made afterwards and once: the nodes
//! show the certificate as soon as it is there.

use std::path::PathBuf;
use std::thread;

use roost::output::note;
use roost_edge::CertificateFiles;

use super::CERTIFICATE_LIFETIME;
use crate::pki::{Authority, KeyKind, PkiError, ServerName};

const NAME: &str = "server-rsa";
const BITS: usize = 2048;

/// Where the certificate is, or will be.
#[derive(Debug, Clone)]
pub(super) struct RsaCertificate {
    pub(super) directory: PathBuf,
    pub(super) names: Vec<ServerName>,
}

impl RsaCertificate {
    pub(super) fn key(&self) -> PathBuf {
        self.directory.join(format!("{NAME}-key.pem"))
    }

    /// The certificate's entry in the configuration of the nodes.
    pub(super) fn files(&self) -> CertificateFiles {
        CertificateFiles {
            certificate: self.directory.join(format!("{NAME}.pem")),
            key: self.key(),
            optional: true,
        }
    }

    /// Makes the certificate anew for the key that is there.
    ///
    /// # Errors
    /// The key is damaged; the folder cannot be written.
    pub(super) fn issue(&self, authority: &Authority) -> Result<(), PkiError> {
        let issued = authority.issue_server_for(&self.key(), &self.names, CERTIFICATE_LIFETIME)?;
        issued.write(&self.directory, NAME)?;
        Ok(())
    }

    /// Makes key and certificate in a thread of its own, if there are none. It ends with the program.
    pub(super) fn complete(&self) {
        if self.key().is_file() {
            return;
        }
        let rsa = self.clone();
        let make = move || {
            let made = Authority::load(&rsa.directory).and_then(|authority| {
                let authority = authority.with_keys(KeyKind::Rsa(BITS));
                let issued = authority.issue_server(&rsa.names, CERTIFICATE_LIFETIME)?;
                Ok(issued.write(&rsa.directory, NAME)?)
            });
            if let Err(error) = made {
                note!("no certificate for devices that read RSA only: {error}\n");
            }
        };
        // Without it, all other devices are served all the same.
        let _ = thread::Builder::new().name("rsa".to_owned()).spawn(make);
    }
}
