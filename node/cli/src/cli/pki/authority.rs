//! Options that several commands share: a CA for devices, and the kind of a new key.

use std::path::{Path, PathBuf};

use clap::Args;

use crate::pki::{Authority, KeyKind, PkiError};

/// A CA for devices.
#[derive(Debug, Args)]
pub(super) struct AuthorityArgs {
    /// Folder of the CA
    #[arg(long, value_name = "DIR", default_value = "device-pki")]
    pki: PathBuf,

    /// Certificate of a CA that another tool has made; PEM or DER
    #[arg(long, value_name = "FILE", requires = "ca_key", conflicts_with = "pki")]
    ca: Option<PathBuf>,

    /// The private key of that CA
    #[arg(long, value_name = "FILE", requires = "ca")]
    ca_key: Option<PathBuf>,
}

/// The kind of a new key.
#[derive(Debug, Args)]
pub(super) struct KeyArgs {
    /// Generate an RSA key, for clients that support only RSA: 2048 (if BITS is omitted), 3072 or 4096 bits
    #[arg(long, value_name = "BITS", num_args = 0..=1, default_missing_value = "2048", value_parser = bits)]
    rsa: Option<usize>,
}

impl AuthorityArgs {
    pub(super) fn load(&self) -> Result<Authority, PkiError> {
        match (&self.ca, &self.ca_key) {
            (Some(certificate), Some(key)) => Authority::from_files(certificate, key),
            _ => Authority::load(&self.pki),
        }
    }

    /// Returns the CA's folder, which is also the default for new files.
    pub(super) fn folder(&self) -> &Path {
        match &self.ca {
            Some(certificate) => certificate.parent().unwrap_or(Path::new("")),
            None => &self.pki,
        }
    }
}

impl KeyArgs {
    pub(super) fn kind(&self) -> KeyKind {
        self.rsa.map_or(KeyKind::P256, KeyKind::Rsa)
    }
}

fn bits(text: &str) -> Result<usize, &'static str> {
    match text {
        "2048" => Ok(2048),
        "3072" => Ok(3072),
        "4096" => Ok(4096),
        _ => Err("an RSA key must have 2048, 3072 or 4096 bits; other arguments go before --rsa"),
    }
}
