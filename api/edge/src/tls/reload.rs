//! Hot reloading of the server's certificates.

use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::time::SystemTime;

use arc_swap::ArcSwap;
use bytes::Bytes;
use roost_cluster::{Clock as _, MetaState, SystemClock};
use roost_model::Timestamp;
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use rustls::{ServerConfig, SupportedProtocolVersion};
use tokio::sync::watch;

use super::hubs::{CertificateSummary, HubIdentities};
use super::identity::{Identity, TlsError};
use super::{TlsSettings, server_config};
use crate::metrics;

/// The listeners' certificates, from files that may be replaced. Clones share it.
#[derive(Debug, Clone)]
pub struct ServerTls {
    files: TlsSettings,
    config: Arc<ServerConfig>,
    tls12_config: Arc<ServerConfig>,
    current: Arc<CertificateResolver>,
}

#[derive(Debug)]
struct CertificateResolver {
    node: ArcSwap<NodeCertificates>,
    hubs: ArcSwap<HubIdentities>,
}

#[derive(Debug)]
struct NodeCertificates {
    /// The node's certificates. Never empty.
    identities: Vec<Identity>,
    /// The files' modification times just before they were read.
    mtimes: Vec<Option<SystemTime>>,
}

// === impl TlsSettings ===

impl TlsSettings {
    /// Checks that the files can be loaded, without logging them.
    ///
    /// # Errors
    /// [`TlsError`] naming the file.
    pub fn check(&self) -> Result<(), TlsError> {
        NodeCertificates::read(self).map(drop)
    }
}

// === impl ServerTls ===

impl ServerTls {
    pub(super) fn load(files: TlsSettings) -> Result<ServerTls, TlsError> {
        let presented = NodeCertificates::read(&files)?;
        presented.report("serving with the certificate");
        let current = Arc::new(CertificateResolver {
            node: ArcSwap::from_pointee(presented),
            hubs: ArcSwap::default(),
        });
        let resolver: Arc<dyn ResolvesServerCert> = Arc::<CertificateResolver>::clone(&current);
        let build = |versions: &[&'static SupportedProtocolVersion]| {
            server_config(Arc::clone(&resolver), versions).map_err(|error| TlsError::Use {
                path: files.certificate.clone(),
                reason: error.to_string(),
            })
        };
        let config = build(rustls::DEFAULT_VERSIONS)?;
        let tls12_config = build(&[&rustls::version::TLS12])?;
        Ok(ServerTls {
            files,
            config,
            tls12_config,
            current,
        })
    }

    /// The listeners' configuration. Their handshakes always see the newest certificates.
    pub fn config(&self) -> &Arc<ServerConfig> {
        &self.config
    }

    /// Like [`ServerTls::config`], without TLS 1.3.
    pub fn tls12_config(&self) -> &Arc<ServerConfig> {
        &self.tls12_config
    }

    /// Returns the newest revocation list, in DER, that a certificate of this node has at `path`; or else that of the
    /// certificate of the hub with the lower-case name `host`.
    pub(super) fn revocation_list(&self, host: &str, path: &str) -> Option<Bytes> {
        let node = self.current.node.load();
        let hubs = self.current.hubs.load();
        let lists = node.identities.iter();
        let newest = lists
            .filter_map(|identity| identity.revocation_list_at(path))
            .max_by_key(|list| list.this_update);
        let of_hub = || {
            hubs.for_host(host, &node.identities)?
                .revocation_list_at(path)
        };
        newest.or_else(of_hub).map(|list| list.der.clone())
    }

    /// Returns the last certificate, in DER, of the chain that is presented for a lower-case host.
    pub fn last_certificate(&self, host: &str) -> Option<Vec<u8>> {
        let node = self.current.node.load();
        let hubs = self.current.hubs.load();
        let of_hub = hubs.for_host(host, &node.identities);
        let identity = of_hub.or(node.identities.first())?;
        identity.key.cert.last().map(|der| der.to_vec())
    }

    /// Returns why a client that dials a lower-case host would refuse the certificate that is presented to it.
    pub(crate) fn problem_for(&self, host: &str, now: Timestamp) -> Option<String> {
        let node = self.current.node.load();
        let hubs = self.current.hubs.load();
        let of_hub = hubs.for_host(host, &node.identities);
        let identity = of_hub.or(node.identities.first())?;
        identity.problem_for(host, now)
    }

    /// Reloads the files. New handshakes use the new certificates; open connections are unaffected.
    ///
    /// # Errors
    /// [`TlsError`], in which case the previous certificates stay in use.
    pub fn reload(&self) -> Result<(), TlsError> {
        let read = NodeCertificates::read(&self.files);
        let presented = read.inspect_err(|_| metrics::certificate_reload_failed())?;
        presented.report("serving with the reloaded certificate");
        metrics::certificate_reloaded();
        self.current.node.store(Arc::new(presented));
        Ok(())
    }

    /// Keeps the hubs' certificates in sync with the meta state until the cluster stops.
    pub(crate) async fn follow_hubs(self, mut meta: watch::Receiver<Arc<MetaState>>) {
        meta.mark_changed();
        while meta.changed().await.is_ok() {
            let state = meta.borrow_and_update().clone();
            let hubs = state.certificates.iter().filter_map(|(id, certificate)| {
                Some((
                    *id,
                    &state.hubs.get(id)?.settings.configuration,
                    certificate,
                ))
            });
            let first = state.hubs.keys().next().copied();
            let shared = first.filter(|_| state.hubs.len() > 1);
            let updated = self.current.hubs.load().updated(hubs, shared);
            self.current.hubs.store(Arc::new(updated));
        }
    }

    /// Whether one of the node's own certificates names a host, given in lower case.
    pub(crate) fn is_valid_for(&self, host: &str) -> bool {
        let presented = self.current.node.load();
        presented
            .identities
            .iter()
            .any(|identity| identity.is_valid_for(host))
    }

    /// Describes the node's own certificate that expires first.
    pub(crate) fn summary(&self) -> Option<CertificateSummary> {
        let presented = self.current.node.load();
        let first = presented
            .identities
            .iter()
            .min_by_key(|identity| identity.facts.not_after)?;
        Some(CertificateSummary {
            names: first.dns_names.clone(),
            not_after: first.facts.not_after,
        })
    }

    /// Returns the subject and expiry time of each of the node's own certificates.
    pub fn ends(&self) -> Vec<(String, Timestamp)> {
        let presented = self.current.node.load();
        let facts = presented.identities.iter().map(|entry| &entry.facts);
        facts
            .map(|facts| (facts.subject.clone(), facts.not_after))
            .collect()
    }

    /// Returns whether any file's modification time has changed since it was loaded. A missing file counts as
    /// unchanged, because it is probably being replaced.
    pub fn has_changed(&self) -> bool {
        let current = self.current.node.load();
        let mut mtimes = current.mtimes.iter().zip(modified(&self.files));
        mtimes.any(|(loaded, now)| now.is_some() && *loaded != now)
    }
}

impl ResolvesServerCert for CertificateResolver {
    /// Picks the first certificate that the client supports. If there is none, falls back to the node's first, so that
    /// the handshake fails with the right alert.
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        let presented = self.node.load();
        let hubs = self.hubs.load();
        let identities = &presented.identities;
        let schemes = hello.signature_schemes();
        let hub_identity = hello
            .server_name()
            .and_then(|name| hubs.for_host(name, identities));
        let mut compatible = hub_identity
            .into_iter()
            .chain(identities)
            .filter(|identity| identity.key.key.choose_scheme(schemes).is_some());
        let entry = compatible.next().or_else(|| identities.first())?;
        Some(Arc::clone(&entry.key))
    }
}

impl NodeCertificates {
    fn read(files: &TlsSettings) -> Result<NodeCertificates, TlsError> {
        // Take the modification times first, so that a concurrent change triggers another reload.
        let mtimes = modified(files);
        let mut identities = Vec::new();
        for files in files.files() {
            if !(files.optional && is_missing(&files.certificate)) {
                identities.push(Identity::read(&files)?);
            }
        }
        Ok(NodeCertificates { identities, mtimes })
    }

    fn report(&self, message: &str) {
        let now = SystemClock.now();
        let expiry_times = self.identities.iter().map(|entry| entry.facts.not_after);
        if let Some(first) = expiry_times.min() {
            metrics::certificate_not_after(first);
        }
        for identity in &self.identities {
            let facts = &identity.facts;
            tracing::info!(
                subject = facts.subject,
                serial = facts.serial,
                not_after = %facts.not_after,
                "{message}"
            );
            if let Some(warning) = identity.warning(now) {
                tracing::warn!(
                    subject = facts.subject,
                    "the certificate may be rejected by clients: {warning}"
                );
            }
        }
    }
}

fn is_missing(path: &Path) -> bool {
    fs::metadata(path).is_err()
}

fn modified(files: &TlsSettings) -> Vec<Option<SystemTime>> {
    let modified = |path: &Path| fs::metadata(path).ok()?.modified().ok();
    let files = files.files();
    files
        .flat_map(|files| [modified(&files.certificate), modified(&files.key)])
        .collect()
}

#[cfg(test)]
mod tests;
