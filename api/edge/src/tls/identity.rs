//! Loads a certificate chain and its key from files in any common format.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fs, io};

use roost_model::x509::{SubjectKey, certificates_from, describe_pem_error};
use roost_model::{CertificateFacts, Timestamp};
use rustls::client::verify_server_name;
use rustls::pki_types::pem::Error as PemError;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::server::ParsedCertificate;
use rustls::sign::{CertifiedKey, SigningKey};
use x509_parser::certificate::X509Certificate;
use x509_parser::prelude::{FromDer as _, GeneralName, X509Version};

use super::CertificateFiles;
use super::key::{InvalidKey, private_key_from, signing_key};
use super::revocation_list::RevocationList;

/// Why the certificates cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// A file cannot be read.
    #[error("cannot read {}: {}", path.display(), describe_pem_error(error))]
    Read { path: PathBuf, error: PemError },
    /// The certificate is invalid or does not match the key.
    #[error("cannot use the certificate {}: {reason}", path.display())]
    Use { path: PathBuf, reason: String },
    /// There is no key in the file, or one that cannot be used.
    #[error("cannot use the key {}: {reason}", path.display())]
    Key { path: PathBuf, reason: InvalidKey },
}

/// A server's certificate chain and its signing key.
#[derive(Debug)]
pub(super) struct Identity {
    pub(super) key: Arc<CertifiedKey>,
    pub(super) facts: CertificateFacts,
    /// The DNS names among the certificate's subject alternative names, in lower case.
    pub(super) dns_names: Vec<String>,
    /// Whether the certificate has any subject alternative name.
    has_names: bool,
    revocation_list: Option<RevocationList>,
}

// === impl Identity ===

impl Identity {
    pub(super) fn read(files: &CertificateFiles) -> Result<Identity, TlsError> {
        let path = &files.certificate;
        let unusable = |reason: String| TlsError::Use {
            path: path.clone(),
            reason,
        };
        let key_error = |reason| TlsError::Key {
            path: files.key.clone(),
            reason,
        };
        let file = read(path)?;
        let chain = certificates_from(&file).map_err(|error| unusable(error.to_string()))?;
        let key = private_key_from(&read(&files.key)?).map_err(key_error)?;
        let key = signing_key(&key).map_err(key_error)?;
        let chain = sort_chain(chain, &*key).ok_or_else(|| {
            let key = files.key.display();
            unusable(format!("the key {key} does not belong to this certificate"))
        })?;
        Identity::new(chain, key, &file).map_err(unusable)
    }

    /// Builds an identity from a chain in handshake order and the leaf's key. `file` is where the chain was read from,
    /// and may also hold a revocation list. The error says why the identity is unusable.
    pub(super) fn new(
        chain: Vec<Vec<u8>>,
        key: Arc<dyn SigningKey>,
        file: &[u8],
    ) -> Result<Identity, String> {
        let leaf = chain.first().map_or(&[][..], Vec::as_slice);
        let facts = CertificateFacts::read(leaf).map_err(|error| error.to_string())?;
        let (_, certificate) =
            X509Certificate::from_der(leaf).map_err(|error| error.to_string())?;
        if certificate.version() != X509Version::V3 {
            return Err(
                "it is of X.509 version 1, which cannot name a host; sign it again with \
                 `-extfile FILE`, where FILE has the line `subjectAltName = DNS:hub.example.com`"
                    .to_owned(),
            );
        }
        let names = certificate.subject_alternative_name().ok().flatten();
        let all = names.iter().flat_map(|names| &names.value.general_names);
        let dns_names = all.filter_map(|name| match name {
            GeneralName::DNSName(name) => Some(name.to_ascii_lowercase()),
            _ => None,
        });
        let dns_names = dns_names.collect();
        let has_names = names.is_some_and(|names| !names.value.general_names.is_empty());
        let revocation_list = RevocationList::read(&certificate, file);
        let chain = chain.into_iter().map(CertificateDer::from).collect();
        Ok(Identity {
            key: Arc::new(CertifiedKey::new(chain, key)),
            facts,
            dns_names,
            has_names,
            revocation_list,
        })
    }

    /// Returns the revocation list, if the certificate's distribution point has this path.
    pub(super) fn revocation_list_at(&self, path: &str) -> Option<&RevocationList> {
        self.revocation_list
            .as_ref()
            .filter(|list| list.path == path)
    }

    /// Returns whether the certificate covers a lower-case host. A wildcard matches one label (RFC 6125 §6.4.3).
    pub(super) fn is_valid_for(&self, host: &str) -> bool {
        let parent = host.split_once('.').map(|(_, parent)| parent);
        self.dns_names
            .iter()
            .any(|name| match name.strip_prefix("*.") {
                Some(domain) => parent == Some(domain),
                None => name == host,
            })
    }

    /// Returns why a client that dials `host`, which may be an IP address, would refuse the certificate.
    pub(super) fn problem_for(&self, host: &str, now: Timestamp) -> Option<String> {
        if let Err(error) = self.facts.check_validity(now) {
            return Some(error.to_string());
        }
        let is_covered = match ServerName::try_from(host) {
            Ok(address @ ServerName::IpAddress(_)) => {
                let leaf = ParsedCertificate::try_from(self.key.cert.first()?);
                leaf.is_ok_and(|leaf| verify_server_name(&leaf, &address).is_ok())
            }
            _ => self.is_valid_for(host),
        };
        (!is_covered).then(|| format!("the certificate does not cover the name {host}"))
    }

    /// Returns a warning if clients are likely to reject the certificate.
    pub(super) fn warning(&self, now: Timestamp) -> Option<String> {
        let renew = "`roost pki issue server` makes a new one";
        if let Err(error) = self.facts.check_validity(now) {
            Some(format!("{error}; clients will refuse it: {renew}"))
        } else if let Some(end) = self
            .revocation_list
            .as_ref()
            .and_then(|list| list.next_update)
            && end < self.facts.not_after
        {
            Some(format!(
                "the revocation list in its file expires before it does, at {end}; clients that check revocation \
                 will refuse it from then on: put a newer list into the file"
            ))
        } else if self.has_names {
            None
        } else {
            Some(format!(
                "it names no host (subjectAltName), and most clients will refuse it: {renew}, and `openssl req -x509` \
                 with `-addext subjectAltName=DNS:hub.example.com`"
            ))
        }
    }
}

fn read(path: &Path) -> Result<Vec<u8>, TlsError> {
    fs::read(path).map_err(|error: io::Error| TlsError::Read {
        path: path.to_owned(),
        error: PemError::Io(error),
    })
}

/// Sorts a chain into handshake order, leaf first (RFC 5246 §7.4.2). `None` if no certificate matches `key`.
pub(super) fn sort_chain(mut chain: Vec<Vec<u8>>, key: &dyn SigningKey) -> Option<Vec<Vec<u8>>> {
    let public = key.public_key()?;
    let is_leaf = |der: &Vec<u8>| {
        SubjectKey::read(der).is_ok_and(|subject| public.as_ref().ends_with(&subject.bits))
    };
    let leaf = chain.iter().position(is_leaf)?;
    let mut ordered = vec![chain.remove(leaf)];
    while let Some(last) = ordered
        .last()
        .and_then(|der| CertificateFacts::read(der).ok())
    {
        let is_issuer = |der: &Vec<u8>| {
            CertificateFacts::read(der).is_ok_and(|facts| facts.subject == last.issuer)
        };
        match chain.iter().position(is_issuer) {
            Some(issuer) => ordered.push(chain.remove(issuer)),
            None => break,
        }
    }
    // Unrelated certificates are harmless, and go last.
    ordered.extend(chain);
    Some(ordered)
}

#[cfg(test)]
mod tests;
