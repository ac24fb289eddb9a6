//! Newly issued certificates with their keys, and subject alternative names.

use std::fmt;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::str::FromStr;

use roost::files::{self, Access, FileError};
use roost_model::CertificateFacts;
use roost_model::x509::{InvalidPem, certificates_from, thumbprints};

/// A signed certificate with its private key, both PEM.
pub(crate) struct Issued {
    pub(crate) certificate: String,
    pub(crate) key: String,
}

/// Where a certificate and its key were written.
#[derive(Debug, Clone)]
pub(crate) struct IssuedFiles {
    pub(crate) certificate: PathBuf,
    pub(crate) key: PathBuf,
}

impl IssuedFiles {
    fn new(folder: &Path, name: &str) -> Self {
        Self {
            certificate: folder.join(format!("{name}.pem")),
            key: folder.join(format!("{name}-key.pem")),
        }
    }
}

impl Issued {
    /// Returns the certificate in PEM format.
    pub(crate) fn certificate_pem(&self) -> &str {
        &self.certificate
    }

    /// Returns the certificate's SHA-1 and SHA-256 thumbprints, in the registry's format.
    ///
    /// # Errors
    /// The PEM is invalid, which cannot happen for a certificate issued by this module.
    pub(crate) fn thumbprints(&self) -> Result<[String; 2], InvalidPem> {
        let der = certificates_from(self.certificate.as_bytes())?;
        Ok(thumbprints(der.first().map_or(&[], Vec::as_slice)))
    }

    /// Like [`Issued::write`], but replaces only an earlier certificate of the same subject, and its key.
    ///
    /// # Errors
    /// As for [`Issued::write`]; another file has one of the names.
    pub(crate) fn write_for_subject(
        &self,
        folder: &Path,
        name: &str,
    ) -> Result<IssuedFiles, FileError> {
        let paths = IssuedFiles::new(folder, name);
        let subject = |pem: &[u8]| {
            let chain = certificates_from(pem).ok()?;
            Some(CertificateFacts::read(chain.first()?).ok()?.subject)
        };
        let earlier = std::fs::read(&paths.certificate).unwrap_or_default();
        let is_same = subject(&earlier) == subject(self.certificate.as_bytes());
        for path in [&paths.certificate, &paths.key] {
            files::check_replaceable(path, "from an earlier certificate of this identity", |_| {
                is_same
            })?;
        }
        self.write(folder, name)
    }

    /// Writes `{name}.pem` and, readable by the owner only, `{name}-key.pem`.
    ///
    /// # Errors
    /// The folder cannot be written.
    pub(crate) fn write(&self, folder: &Path, name: &str) -> Result<IssuedFiles, FileError> {
        files::create_folder(folder)?;
        let written = IssuedFiles::new(folder, name);
        files::write(&written.key, &self.key, Access::Owner)?;
        files::write(&written.certificate, &self.certificate, Access::Everyone)?;
        Ok(written)
    }
}

impl fmt::Debug for Issued {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Issued")
            .field("certificate", &self.certificate)
            .finish_non_exhaustive()
    }
}

/// A subject alternative name of a server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum ServerName {
    Dns(String),
    Address(IpAddr),
}

/// The error for a string that is not a valid server name.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("`{0}` is neither a DNS name nor an IP address")]
pub(crate) struct InvalidServerName(String);

impl FromStr for ServerName {
    type Err = InvalidServerName;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        if let Ok(address) = text.parse() {
            return Ok(Self::Address(address));
        }
        let host = text.strip_prefix("*.").unwrap_or(text);
        let is_label = |label: &str| {
            (1..=63).contains(&label.len())
                && !label.starts_with('-')
                && !label.ends_with('-')
                && label.chars().all(|c| c.is_ascii_alphanumeric() || c == '-')
        };
        if host.len() <= 253 && host.split('.').all(is_label) {
            Ok(Self::Dns(text.to_ascii_lowercase()))
        } else {
            Err(InvalidServerName(text.to_owned()))
        }
    }
}

impl fmt::Display for ServerName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Dns(name) => f.write_str(name),
            Self::Address(address) => address.fmt(f),
        }
    }
}
