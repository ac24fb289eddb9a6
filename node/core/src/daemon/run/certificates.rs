//! Reloads the server and node certificates when their files change, and warns of certificates that expire.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

use roost_cluster::{Clock as _, Cluster, MetaState, SystemClock};
use roost_edge::ServerTls;
use roost_model::document::DocumentKind;
use roost_model::x509::{CertificateFacts, certificates_from};
use roost_model::{NodeId, Timestamp};
use tokio::signal::unix::{SignalKind, signal};
use tokio_util::sync::CancellationToken;

use super::metrics;

/// How often the files are checked for changes. SIGHUP reloads them at once.
const RELOAD_INTERVAL: Duration = Duration::from_secs(2);

const DAY: Duration = Duration::from_secs(24 * 60 * 60);
/// Warnings start this long before a certificate expires.
const EXPIRY_WARNING_PERIOD: Duration = Duration::from_secs(30 * 24 * 60 * 60);
/// The warnings become errors this long before it expires.
const EXPIRY_ERROR_PERIOD: Duration = Duration::from_secs(7 * 24 * 60 * 60);

/// A shared handle to the certificates that a node monitors.
#[derive(Debug, Clone)]
pub(super) struct Certificates {
    cluster: Cluster,
    server: ServerTls,
}

/// A certificate that expires soon, or has expired.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Expiry {
    holder: Holder,
    not_after: Timestamp,
    /// The number of whole days until the certificate expires, or `None` if it has expired.
    days_left: Option<u64>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Holder {
    /// A node's certificate, for links to other nodes.
    Node { id: u64, is_own: bool },
    /// A server certificate, by its subject and the nodes that present it.
    Server {
        subject: String,
        nodes: BTreeSet<NodeId>,
    },
    /// A hub's own server certificate, by the hub's name.
    Hub(String),
    /// A device CA, by its name. Includes the hub's name if there are several hubs.
    DeviceCa(String),
}

// === impl Certificates ===

impl Certificates {
    pub(super) fn new(cluster: Cluster, server: ServerTls) -> Self {
        cluster.publish_server_certificates(server.ends());
        Self { cluster, server }
    }

    /// Returns the certificates that have expired or will within 30 days, at all nodes that answer.
    pub(super) async fn survey(&self) -> Vec<Expiry> {
        self.expiring(self.cluster.peer_server_certificates().await)
    }

    /// Returns the expiring certificates among this node's and the other nodes' server certificates in `by_node`.
    fn expiring(&self, mut by_node: BTreeMap<NodeId, Vec<(String, Timestamp)>>) -> Vec<Expiry> {
        let now = SystemClock.now();
        let me = self.cluster.me();
        let nodes = self.cluster.certificates().into_iter();
        let nodes = nodes.map(|(node, not_after)| {
            let id = node.get();
            let is_own = node == me;
            (Holder::Node { id, is_own }, not_after)
        });
        by_node.insert(me, self.server.ends());
        let server = server_expiries(by_node);
        let meta = self.cluster.meta_state();
        let hubs = hub_certificate_expiries(&meta).into_iter();
        let hubs = hubs.map(|(hub, not_after)| (Holder::Hub(hub), not_after));
        let all = nodes.chain(server).chain(hubs).chain(ca_expiries(&meta));
        all.filter_map(|(holder, not_after)| Expiry::of(holder, not_after, now))
            .collect()
    }

    /// Reloads the certificates on SIGHUP or a file change, and warns daily of expiring certificates, until
    /// shutdown.
    ///
    /// A partly written file fails to load, and is retried at the next check.
    pub(super) async fn follow(self, shutdown: CancellationToken) {
        let mut hang_up = match signal(SignalKind::hangup()) {
            Ok(hang_up) => hang_up,
            Err(error) => return tracing::error!(%error, "SIGHUP cannot be caught"),
        };
        let mut tick = tokio::time::interval(RELOAD_INTERVAL);
        let mut daily = tokio::time::interval(DAY);
        let mut errors_logged = [false; 2];
        loop {
            let is_forced = tokio::select! {
                () = shutdown.cancelled() => return,
                _ = hang_up.recv() => true,
                _ = tick.tick() => false,
                _ = daily.tick() => {
                    self.warn();
                    self.cluster.announce_node_certificate().await;
                    continue;
                }
            };
            let results = [
                self.reload_server(is_forced),
                self.cluster
                    .reload_node_certificate(is_forced)
                    .map_err(Into::into),
            ];
            for (result, error_logged) in results.into_iter().zip(&mut errors_logged) {
                match &result {
                    Ok(true) => daily.reset_immediately(),
                    Err(error) if is_forced || !*error_logged => {
                        tracing::error!(%error, "the certificate is not replaced; the previous one stays");
                    }
                    _ => {}
                }
                *error_logged = result.is_err();
            }
        }
    }

    /// Returns whether the server certificate was reloaded.
    fn reload_server(&self, is_forced: bool) -> anyhow::Result<bool> {
        let is_due = is_forced || self.server.has_changed();
        if is_due {
            self.server.reload()?;
            self.cluster.publish_server_certificates(self.server.ends());
        }
        Ok(is_due)
    }

    /// Logs each expiring certificate, except those of other nodes, which log their own.
    fn warn(&self) {
        for expiry in self.expiring(BTreeMap::new()) {
            if matches!(expiry.holder, Holder::Node { is_own: false, .. }) {
                continue;
            }
            let not_after = expiry.not_after;
            if expiry.is_urgent() {
                tracing::error!(%not_after, "{expiry}")
            } else {
                tracing::warn!(%not_after, "{expiry}")
            }
        }
    }
}

/// Keeps the gauges of the hubs' own certificates in step with the meta state.
pub(super) async fn measure_hub_certificates(cluster: Cluster) {
    let mut meta = cluster.meta();
    meta.mark_changed();
    let mut before = BTreeMap::<String, _>::new();
    while meta.changed().await.is_ok() {
        let state = meta.borrow_and_update().clone();
        let now = hub_certificate_expiries(&state);
        for hub in before.keys().chain(now.keys()) {
            metrics::hub_certificate(hub, now.get(hub).copied());
        }
        before = now;
    }
}

/// Returns the expiry of each distinct server certificate, with the nodes that present it.
fn server_expiries(
    by_node: BTreeMap<NodeId, Vec<(String, Timestamp)>>,
) -> impl Iterator<Item = (Holder, Timestamp)> {
    let mut holders = BTreeMap::<_, BTreeSet<NodeId>>::new();
    for (node, certificates) in by_node {
        for certificate in certificates {
            holders.entry(certificate).or_default().insert(node);
        }
    }
    holders
        .into_iter()
        .map(|((subject, not_after), nodes)| (Holder::Server { subject, nodes }, not_after))
}

/// Returns the expiry of each hub's own certificate, by hub name.
fn hub_certificate_expiries(meta: &MetaState) -> BTreeMap<String, Timestamp> {
    let expiries = meta.certificates.iter().filter_map(|(id, own)| {
        let hub = &meta.hubs.get(id)?.settings.configuration.name;
        let chain = certificates_from(own.chain_pem.as_bytes()).ok()?;
        let facts = chain
            .iter()
            .filter_map(|der| CertificateFacts::read(der).ok());
        // An intermediate CA may expire before the hub's certificate.
        Some((hub.to_string(), facts.map(|facts| facts.not_after).min()?))
    });
    expiries.collect()
}

/// Returns the expiry of every hub's device CAs, except the issuing ones, which have their own warning.
fn ca_expiries(meta: &MetaState) -> Vec<(Holder, Timestamp)> {
    let mut expiries = Vec::new();
    for (id, record) in &meta.hubs {
        let hub = &record.settings.configuration.name;
        for (name, authority) in &record.settings.authorities {
            let is_issuing = meta.documents.get(id).is_some_and(|documents| {
                let mut issuing = documents.of_kind(DocumentKind::Issuance);
                issuing.any(|(other, _)| other == name)
            });
            if is_issuing {
                continue;
            }
            let name = match meta.hubs.len() {
                1 => name.clone(),
                _ => format!("{name} of hub {hub}"),
            };
            expiries.push((Holder::DeviceCa(name), authority.facts.not_after));
        }
    }
    expiries
}

// === impl Expiry ===

impl Expiry {
    /// `None` if the certificate has 30 days or more left.
    fn of(holder: Holder, not_after: Timestamp, now: Timestamp) -> Option<Expiry> {
        let remaining = not_after.since(now);
        let days_left = (now <= not_after).then_some(remaining.as_secs() / DAY.as_secs());
        (remaining < EXPIRY_WARNING_PERIOD).then_some(Expiry {
            holder,
            not_after,
            days_left,
        })
    }

    /// Returns whether this is an expired node or server certificate, which breaks links between nodes or client
    /// connections. A hub's own certificates do not count, as they are its owner's responsibility.
    pub(super) fn has_node_or_server_certificate_expired(&self) -> bool {
        self.days_left.is_none()
            && matches!(self.holder, Holder::Node { .. } | Holder::Server { .. })
    }

    fn is_urgent(&self) -> bool {
        let urgent = EXPIRY_ERROR_PERIOD.as_secs() / DAY.as_secs();
        self.days_left.is_none_or(|days| days < urgent)
    }
}

impl fmt::Display for Expiry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.holder {
            Holder::Node { id, .. } => write!(f, "the certificate of node {id}")?,
            Holder::Server { subject, nodes } => {
                let noun = if nodes.len() == 1 { "node" } else { "nodes" };
                let ids = Vec::from_iter(nodes.iter().map(NodeId::to_string)).join(", ");
                write!(f, "the server's certificate ({subject}) at {noun} {ids}")?;
            }
            Holder::Hub(name) => write!(f, "the certificate of hub {name}")?,
            Holder::DeviceCa(name) => write!(f, "the devices' CA {name}")?,
        }
        match self.days_left {
            None => write!(f, " has expired")?,
            Some(0) => write!(f, " expires within a day")?,
            Some(1) => write!(f, " expires in 1 day")?,
            Some(days) => write!(f, " expires in {days} days")?,
        }
        match &self.holder {
            Holder::Node { id, .. } => {
                write!(f, ": `roost pki issue node --id {id}` makes a new one")
            }
            Holder::Server { .. } => write!(f, ": `roost pki issue server` makes a new one"),
            Holder::Hub(_) => write!(f, ": `roost hub certificate set` takes a new one"),
            Holder::DeviceCa(_) => write!(
                f,
                ", and with it all certificates below it: `roost ca add` takes a new one"
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn expiry_in(days: u32) -> Option<Expiry> {
        let now = Timestamp::parse_iso("2026-01-01T00:00:00Z").unwrap();
        let not_after = now.saturating_add(DAY * days);
        Expiry::of(Holder::DeviceCa("factory".to_owned()), not_after, now)
    }

    #[test]
    fn a_certificate_is_reported_in_its_last_month_and_urgent_in_its_last_week() {
        assert_eq!(expiry_in(30), None);
        let month = expiry_in(29).unwrap();
        assert!(
            month
                .to_string()
                .starts_with("the devices' CA factory expires in 29 days")
        );
        assert!(!month.is_urgent() && !month.has_node_or_server_certificate_expired());
        assert!(expiry_in(6).unwrap().is_urgent());
    }

    #[test]
    fn an_expired_certificate_is_reported_as_expired() {
        let now = Timestamp::parse_iso("2026-01-01T00:00:00Z").unwrap();
        let holder = Holder::Node {
            id: 3,
            is_own: true,
        };
        let expired = Expiry::of(holder, now.saturating_sub(DAY), now).unwrap();
        assert!(expired.is_urgent() && expired.has_node_or_server_certificate_expired());
        let text = expired.to_string();
        assert!(
            text.starts_with("the certificate of node 3 has expired: "),
            "{text}"
        );
    }
}
