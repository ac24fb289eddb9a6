//! The certificates that a CA for devices has revoked, in a file beside its key.

use std::path::{Path, PathBuf};

use anyhow::Context as _;
use roost::files::{self, Access};
use roost_model::CertificateFacts;
use roost_model::x509::certificates_from;
use serde::{Deserialize, Serialize};

use super::Authority;

const FILE: &str = "revoked.toml";

/// The revoked serial numbers and the revocation list counter.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Revoked {
    /// The number of the latest list.
    #[serde(default)]
    number: u64,
    /// The revoked serial numbers, in hexadecimal.
    #[serde(default)]
    serials: Vec<String>,
}

impl Revoked {
    /// Reads the certificates that the CA in `folder` has revoked so far.
    ///
    /// # Errors
    /// The file is damaged.
    pub(crate) fn load(folder: &Path) -> anyhow::Result<Self> {
        let path = folder.join(FILE);
        if !path.is_file() {
            return Ok(Self::default());
        }
        Ok(toml::from_str(&files::read(&path)?)?)
    }

    /// Revokes the certificate in a PEM or DER file. Returns false if it was already revoked.
    ///
    /// # Errors
    /// The file holds no certificate, or one that another CA issued.
    pub(crate) fn add(&mut self, file: &Path, authority: &Authority) -> anyhow::Result<bool> {
        let revoked = read_certificate(file)?;
        let ca = read_certificate(authority.certificate_file())?;
        anyhow::ensure!(
            revoked.issuer == ca.subject,
            "{} was issued by \"{}\", and this CA is \"{}\"; --pki names the folder of another one",
            file.display(),
            revoked.issuer,
            ca.subject
        );
        let serial = revoked.serial;
        let new = !self.serials.contains(&serial);
        if new {
            self.serials.push(serial);
        }
        Ok(new)
    }

    /// Increments the list number, and returns it with the revoked serial numbers.
    ///
    /// # Errors
    /// As [`Self::serials`].
    pub(crate) fn next(&mut self) -> anyhow::Result<(u64, Vec<Vec<u8>>)> {
        self.number += 1;
        Ok((self.number, self.serials()?))
    }

    /// Returns the revoked serial numbers.
    ///
    /// # Errors
    /// One is not hexadecimal.
    pub(crate) fn serials(&self) -> anyhow::Result<Vec<Vec<u8>>> {
        let decode = |serial: &String| {
            hex::decode(serial).with_context(|| format!("{FILE} has the invalid serial {serial:?}"))
        };
        self.serials.iter().map(decode).collect()
    }

    /// Saves the state in `folder`.
    ///
    /// # Errors
    /// The file cannot be written.
    pub(crate) fn save(&self, folder: &Path) -> anyhow::Result<PathBuf> {
        let path = folder.join(FILE);
        files::write(&path, &toml::to_string(self)?, Access::Everyone)?;
        Ok(path)
    }
}

fn read_certificate(file: &Path) -> anyhow::Result<CertificateFacts> {
    let bytes = std::fs::read(file)
        .map_err(|error| anyhow::anyhow!("cannot read {}: {error}", file.display()))?;
    let certificates = certificates_from(&bytes)?;
    let first = certificates.first().map_or(&[][..], Vec::as_slice);
    Ok(CertificateFacts::read(first)?)
}
