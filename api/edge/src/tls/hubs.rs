//! The hubs' own server certificates, chosen by SNI.
//!
//! A certificate is presented only for hosts of its own hub, whatever else it names. An alias that the node's
//! certificate covers keeps that certificate, because other hubs' clients may dial it. With several hubs, the same
//! applies to the first hub's name, which the operator dials.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use roost_cluster::HubCertificate;
use roost_model::x509::certificates_from;
use roost_model::{HubConfiguration, HubId, HubName, Timestamp};

use super::identity::{Identity, sort_chain};
use super::key::{InvalidKey, private_key_from, signing_key};

/// The size limit for the PEM chain and key together. Every node holds them in the meta state.
const MAX_PEM_BYTES: usize = 32 * 1024;

/// The non-secret details of a hub's certificate.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CertificateSummary {
    /// The certificate's DNS names.
    pub names: Vec<String>,
    /// The certificate's expiry time.
    pub not_after: Timestamp,
}

/// Why a certificate cannot be used for a hub.
#[derive(Debug, thiserror::Error)]
pub(crate) enum InvalidHubCertificate {
    #[error("certificate and key have {0} bytes; at most {MAX_PEM_BYTES} are allowed")]
    TooLong(usize),
    #[error("cannot use the certificate: {0}")]
    Certificate(String),
    #[error("cannot use the key: {0}")]
    Key(#[from] InvalidKey),
    #[error("the key does not belong to the certificate")]
    OtherKey,
    #[error(
        "the certificate would never be presented: {0} is a node address, which uses the node's certificate"
    )]
    SharedHost(HubName),
    #[error(
        "the certificate does not name the hub {hub}: its DNS names (subjectAltName) are {names:?}"
    )]
    OtherNames { hub: HubName, names: Vec<String> },
}

/// A hub's certificate with its key, parsed.
#[derive(Debug)]
pub(crate) struct HubIdentity {
    identity: Identity,
    source: HubCertificate,
}

/// The certificates of all hubs in one meta state.
#[derive(Debug, Default)]
pub(super) struct HubIdentities {
    by_hub: BTreeMap<HubId, Arc<HubIdentity>>,
    by_host: HashMap<String, Host>,
}

#[derive(Debug)]
struct Host {
    hub: HubId,
    /// Whether the node's certificate wins if it covers the host.
    yields_to_node: bool,
}

// === impl HubIdentity ===

impl HubIdentity {
    pub(crate) fn parse(source: &HubCertificate) -> Result<Self, InvalidHubCertificate> {
        let bytes = source.chain_pem.len() + source.key_pem.len();
        if bytes > MAX_PEM_BYTES {
            return Err(InvalidHubCertificate::TooLong(bytes));
        }
        let chain = certificates_from(source.chain_pem.as_bytes())
            .map_err(|error| InvalidHubCertificate::Certificate(error.to_string()))?;
        let key = signing_key(&private_key_from(source.key_pem.as_bytes())?)?;
        let chain = sort_chain(chain, &*key).ok_or(InvalidHubCertificate::OtherKey)?;
        Ok(HubIdentity {
            identity: Identity::new(chain, key, source.chain_pem.as_bytes())
                .map_err(InvalidHubCertificate::Certificate)?,
            source: source.clone(),
        })
    }

    /// Checks that the certificate is valid now, and would be presented for at least one host of the hub.
    pub(crate) fn check(
        &self,
        hub: &HubConfiguration,
        is_shared: impl Fn(&HubName) -> bool,
        now: Timestamp,
    ) -> Result<(), InvalidHubCertificate> {
        let validity = self.identity.facts.check_validity(now);
        validity.map_err(|error| InvalidHubCertificate::Certificate(error.to_string()))?;
        let covered_hosts = || {
            hub.hosts()
                .filter(|host| self.identity.is_valid_for(host.as_str()))
        };
        if covered_hosts().any(|host| !is_shared(host)) {
            return Ok(());
        }
        if let Some(host) = covered_hosts().next() {
            return Err(InvalidHubCertificate::SharedHost(host.clone()));
        }
        Err(InvalidHubCertificate::OtherNames {
            hub: hub.name.clone(),
            names: self.identity.dns_names.clone(),
        })
    }

    pub(crate) fn summary(&self) -> CertificateSummary {
        CertificateSummary {
            names: self.identity.dns_names.clone(),
            not_after: self.identity.facts.not_after,
        }
    }
}

// === impl HubIdentities ===

impl HubIdentities {
    /// Builds the table for `hubs`. Certificates that have not changed are not parsed again. `shared` is the hub
    /// whose name counts as an alias.
    pub(super) fn updated<'a>(
        &self,
        hubs: impl Iterator<Item = (HubId, &'a HubConfiguration, &'a HubCertificate)>,
        shared: Option<HubId>,
    ) -> HubIdentities {
        let mut table = HubIdentities::default();
        for (hub, configuration, source) in hubs {
            let cached = self
                .by_hub
                .get(&hub)
                .filter(|cached| cached.source == *source);
            let parse = || HubIdentity::parse(source).map(Arc::new);
            let parsed = match cached.cloned().map_or_else(parse, Ok) {
                Ok(parsed) => parsed,
                Err(error) => {
                    let hub = configuration.name.as_str();
                    tracing::warn!(hub, "the hub's certificate is not presented: {error}");
                    continue;
                }
            };
            for host in configuration.hosts() {
                if parsed.identity.is_valid_for(host.as_str()) {
                    let yields_to_node = *host != configuration.name || shared == Some(hub);
                    table.by_host.insert(
                        host.to_string(),
                        Host {
                            hub,
                            yields_to_node,
                        },
                    );
                }
            }
            table.by_hub.insert(hub, parsed);
        }
        table
    }

    /// Returns the hub's identity for a lower-case server name, or `None` if the node's own should be presented.
    pub(super) fn for_host(&self, name: &str, node: &[Identity]) -> Option<&Identity> {
        let host = self.by_host.get(name)?;
        let is_shared = || {
            name == "localhost"
                || node
                    .iter()
                    .any(|certificate| certificate.is_valid_for(name))
        };
        if host.yields_to_node && is_shared() {
            return None;
        }
        Some(&self.by_hub.get(&host.hub)?.identity)
    }
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, KeyPair};

    use super::*;

    const NOW: Timestamp = Timestamp(1_800_000_000_000);

    fn certificate(names: &[&str]) -> HubCertificate {
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
        let names: Vec<_> = names.iter().map(ToString::to_string).collect();
        let params = CertificateParams::new(names).unwrap();
        HubCertificate {
            chain_pem: params.self_signed(&key).unwrap().pem(),
            key_pem: key.serialize_pem(),
        }
    }

    fn hub() -> HubConfiguration {
        let aliases = ["b2.example", "node.example", "localhost", "unnamed.test"];
        HubConfiguration {
            aliases: aliases.map(|alias| alias.parse().unwrap()).to_vec(),
            ..HubConfiguration::new("b.example".parse().unwrap())
        }
    }

    #[test]
    fn a_certificate_is_presented_only_for_hosts_that_its_hub_does_not_share() {
        let node = HubIdentity::parse(&certificate(&["node.example", "b.example"]));
        let node = [node.unwrap().identity];
        let hub = hub();
        let wildcard = certificate(&["*.example", "localhost"]);
        let table =
            HubIdentities::default().updated([(HubId(1), &hub, &wildcard)].into_iter(), None);
        for host in ["b.example", "b2.example"] {
            assert!(table.for_host(host, &node).is_some(), "{host}");
        }
        for host in ["a.example", "node.example", "localhost", "unnamed.test"] {
            assert!(table.for_host(host, &node).is_none(), "{host}");
        }
        let first = table.updated([(HubId(0), &hub, &wildcard)].into_iter(), Some(HubId(0)));
        assert!(first.for_host("b.example", &node).is_none());
        let narrow = certificate(&["b.example"]);
        let table = table.updated([(HubId(1), &hub, &narrow)].into_iter(), None);
        assert!(table.for_host("b2.example", &node).is_none());
        assert!(
            table
                .updated([].into_iter(), None)
                .for_host("b.example", &node)
                .is_none()
        );
    }

    #[test]
    fn an_unusable_certificate_is_refused_with_its_cause() {
        let check = |source: &HubCertificate, now| {
            HubIdentity::parse(source)?.check(&hub(), |host| host.as_str() == "localhost", now)
        };
        let good = certificate(&["b.example"]);
        check(&good, NOW).unwrap();
        let with_key = |key_pem| HubCertificate {
            key_pem,
            ..good.clone()
        };
        for (source, now, cause) in [
            (with_key(certificate(&[]).key_pem), NOW, "does not belong"),
            (with_key(good.chain_pem.clone()), NOW, "no private key"),
            (with_key("x".repeat(MAX_PEM_BYTES)), NOW, "at most"),
            (certificate(&["a.example"]), NOW, "does not name the hub"),
            (certificate(&["localhost"]), NOW, "never be presented"),
            (good.clone(), Timestamp(100_000_000_000_000), "expired"),
        ] {
            let error = check(&source, now).unwrap_err().to_string();
            assert!(error.contains(cause), "{error}");
        }
    }
}
