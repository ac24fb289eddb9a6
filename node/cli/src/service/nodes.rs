//! Chooses among the addresses of a hub.
//!
//! Every address of every host is a [`Node`]. If there are several, a request goes to the first that reports itself
//! ready, beginning with the one that was used last. A sole address is used without a probe.

mod node;

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use tokio::time::{sleep, timeout};

use super::error::{FailedAttempt, ServiceError};
use super::transport::{CONNECT_TIMEOUT, without_port};
pub(super) use node::{Address, Node, Trust};
use node::{Health, PROBE_INTERVAL};

/// How long a probe may take before the next address is probed too.
const HEAD_START: Duration = Duration::from_secs(1);
/// How long a probe may take if the request has an alternative.
const SHORT_PROBE_TIMEOUT: Duration = Duration::from_secs(3);
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(5);

/// The addresses of one hub.
#[derive(Debug)]
pub(super) struct Nodes {
    /// Each is `host[:port]`.
    hosts: Vec<String>,
    trust: Trust,
    /// In order of preference.
    nodes: Mutex<Vec<Arc<Node>>>,
    /// Cleared after a failure, since the DNS records may have changed.
    is_resolved: AtomicBool,
    /// The result of each host's last successful lookup.
    ips: Mutex<BTreeMap<String, Vec<IpAddr>>>,
}

/// A node that was passed over, and its state.
type Unready = (Arc<Node>, Health);

impl Nodes {
    /// # Errors
    /// The TLS or proxy settings are unusable.
    pub(super) fn new(hosts: &[String], trust: Trust) -> Result<Self, ServiceError> {
        let nodes = hosts.iter().map(|host| {
            let host = host.clone();
            Node::new(
                Address {
                    host,
                    ip: None,
                    is_pinned: false,
                },
                &trust,
            )
        });
        Ok(Self {
            nodes: Mutex::new(nodes.collect::<Result<_, _>>()?),
            hosts: hosts.to_vec(),
            trust,
            is_resolved: AtomicBool::new(false),
            ips: Mutex::default(),
        })
    }

    /// Returns the addresses of `hosts` under `name`, which selects and verifies their certificate. They are looked up
    /// only once. Returns `None` if no lookup succeeds.
    ///
    /// # Errors
    /// The TLS settings are unusable.
    pub(super) async fn named(
        name: &str,
        hosts: &[String],
        trust: Trust,
    ) -> Result<Option<Self>, ServiceError> {
        let mut nodes = Vec::new();
        for host in hosts {
            let port = &host[without_port(host).len()..];
            for ip in ips_of(host).await {
                let address = Address {
                    host: format!("{name}{port}"),
                    ip: Some(ip),
                    is_pinned: true,
                };
                nodes.push(Node::new(address, &trust)?);
            }
        }
        Ok((!nodes.is_empty()).then(|| Self {
            nodes: Mutex::new(nodes),
            hosts: Vec::new(),
            trust,
            is_resolved: AtomicBool::new(true),
            ips: Mutex::default(),
        }))
    }

    /// Returns the node that is tried first.
    pub(super) fn preferred(&self) -> Arc<Node> {
        Arc::clone(&self.lock()[0])
    }

    pub(super) fn count(&self) -> usize {
        self.lock().len()
    }

    /// Returns a ready node that is not in `failed`. If there is none, returns one that at least responds, because some
    /// requests need no quorum; but not if the request has already been refused.
    ///
    /// Without a result, adds the remaining nodes to `failed`.
    pub(super) async fn choose(&self, failed: &mut Vec<FailedAttempt>) -> Option<Arc<Node>> {
        if !self.is_resolved.load(Ordering::Relaxed) {
            self.resolve().await;
        }
        let mut candidates = self.lock().clone();
        let is_sole = candidates.len() == 1;
        candidates.retain(|node| {
            let address = node.address.to_string();
            failed.iter().all(|attempt| attempt.address != address)
        });
        if is_sole {
            return candidates.pop();
        }
        let unready = match find_ready(candidates).await {
            Ok(node) => return Some(self.prefer(node)),
            Err(unready) => unready,
        };
        self.is_resolved.store(false, Ordering::Relaxed);
        let was_refused = failed
            .iter()
            .any(|attempt| attempt.error.refusal().is_some());
        if !was_refused && let Some((node, _)) = unready.iter().find(|unready| responds(unready)) {
            return Some(self.prefer(Arc::clone(node)));
        }
        failed.extend(unready.into_iter().map(|(node, health)| FailedAttempt {
            address: node.address.to_string(),
            error: match health {
                Health::Down(error) => error,
                _ => Arc::new(node.not_ready()),
            },
        }));
        None
    }

    /// Makes `node` the last choice. Its connections are not used again, so that a load balancer can choose anew.
    pub(super) fn leave(&self, node: &Arc<Node>) {
        self.is_resolved.store(false, Ordering::Relaxed);
        let mut nodes = self.lock();
        if let Some(index) = nodes.iter().position(|other| Arc::ptr_eq(other, node)) {
            let old = nodes.remove(index);
            nodes.push(Node::new(node.address.clone(), &self.trust).unwrap_or(old));
        }
    }

    /// Probes a node while a request waits for it. Returns its failure once another node is ready in its place.
    ///
    /// A request that cannot be repeated is given up only if the node does not respond at all.
    pub(super) async fn watch(&self, node: &Node, is_repeatable: bool) -> ServiceError {
        let mut was_ready = true;
        loop {
            sleep(PROBE_INTERVAL).await;
            let mut others = self.lock().clone();
            others.retain(|other| other.address != node.address);
            if others.is_empty() {
                continue;
            }
            let limit = if is_repeatable {
                SHORT_PROBE_TIMEOUT
            } else {
                2 * CONNECT_TIMEOUT
            };
            let health = timeout(limit, node.health()).await;
            let is_ready = matches!(health, Ok(Health::Ready));
            let failure = match health {
                Err(_) => Some(node.timed_out()),
                Ok(Health::Down(error)) => {
                    let is_silent = matches!(*error, ServiceError::TimedOut { .. });
                    (is_repeatable || is_silent).then(|| node.timed_out())
                }
                // A single failed probe may only mean an election.
                Ok(Health::NotReady) if is_repeatable && !was_ready => Some(node.not_ready()),
                Ok(_) => None,
            };
            was_ready = is_ready;
            if let Some(failure) = failure
                && let Ok(other) = find_ready(others).await
            {
                self.prefer(other);
                return failure;
            }
        }
    }

    fn prefer(&self, node: Arc<Node>) -> Arc<Node> {
        self.lock()
            .sort_by_key(|other| other.address != node.address);
        node
    }

    /// Looks the hosts up. Returns the IP addresses that are no longer listed, and so no longer used.
    pub(super) async fn resolve(&self) -> Vec<IpAddr> {
        let mut removed = Vec::new();
        for host in &self.hosts {
            let ips = ips_of(host).await;
            removed.extend(self.update(host, &ips));
        }
        self.is_resolved.store(true, Ordering::Relaxed);
        removed
    }

    /// Applies the result of a lookup, and returns the IP addresses that it removes. Known addresses keep their order,
    /// and stay if the lookup has failed.
    fn update(&self, host: &str, ips: &[IpAddr]) -> Vec<IpAddr> {
        if ips.is_empty() {
            return Vec::new();
        }
        let mut known = self.ips.lock().unwrap_or_else(PoisonError::into_inner);
        let mut removed = known
            .insert(host.to_owned(), ips.to_vec())
            .unwrap_or_default();
        removed.retain(|ip| !ips.contains(ip));
        let addresses = Vec::from_iter(ips.iter().map(|ip| Address {
            host: host.to_owned(),
            ip: (ips.len() > 1).then_some(*ip),
            is_pinned: false,
        }));
        let mut nodes = self.lock();
        for address in &addresses {
            let connect = || Node::new(address.clone(), &self.trust).ok();
            match nodes.iter().position(|node| node.address == *address) {
                None => nodes.extend(connect()),
                // A sole address is dialed by name, so its open connections still lead to the old IP address.
                Some(index) if address.ip.is_none() && !removed.is_empty() => {
                    if let Some(node) = connect() {
                        nodes[index] = node;
                    }
                }
                Some(_) => {}
            }
        }
        if nodes.iter().any(|node| addresses.contains(&node.address)) {
            nodes.retain(|node| node.address.host != host || addresses.contains(&node.address));
        }
        removed
    }

    fn lock(&self) -> MutexGuard<'_, Vec<Arc<Node>>> {
        self.nodes.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns the IP addresses of `host[:port]`, or none if the lookup fails.
async fn ips_of(host: &str) -> Vec<IpAddr> {
    let name = without_port(host).trim_matches(['[', ']']).to_owned();
    let found = timeout(LOOKUP_TIMEOUT, tokio::net::lookup_host((name, 0_u16))).await;
    let mut ips: Vec<IpAddr> = Vec::new();
    for address in found.into_iter().flatten().flatten() {
        if !ips.contains(&address.ip()) {
            ips.push(address.ip());
        }
    }
    ips
}

/// Probes the nodes in order, without waiting long for any one. Returns the first that is ready, or else the state of
/// each, in their order.
async fn find_ready(nodes: Vec<Arc<Node>>) -> Result<Arc<Node>, Vec<Unready>> {
    let mut states = Vec::new();
    for node in &nodes {
        let silent = Health::Down(Arc::new(node.timed_out()));
        states.push((Arc::clone(node), silent));
    }
    let mut waiting = nodes.into_iter().enumerate();
    let mut probes = FuturesUnordered::new();
    loop {
        if let Some((index, node)) = waiting.next() {
            probes.push(async move { (index, node.health().await) });
        }
        let limit = if waiting.len() > 0 {
            HEAD_START
        } else if states.iter().any(responds) {
            SHORT_PROBE_TIMEOUT
        } else {
            2 * CONNECT_TIMEOUT
        };
        match timeout(limit, probes.next()).await {
            Ok(Some((index, Health::Ready))) => return Ok(states.swap_remove(index).0),
            Ok(Some((index, health))) => states[index].1 = health,
            Err(_) if waiting.len() > 0 => {}
            Ok(None) | Err(_) => return Err(states),
        }
    }
}

fn responds((_, health): &Unready) -> bool {
    matches!(health, Health::NotReady)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connections_are_replaced_only_if_their_address_is_no_longer_listed() {
        let _ = roost_model::x509::tls_provider().install_default();
        let [old, new] = [1_u8, 2].map(|last| IpAddr::from([192, 0, 2, last]));
        let nodes = Nodes::new(&["hub".to_owned()], Trust::default()).unwrap();
        let first = nodes.preferred();
        for ips in [vec![old], vec![], vec![old]] {
            assert!(nodes.update("hub", &ips).is_empty());
            assert!(Arc::ptr_eq(&first, &nodes.preferred()));
        }
        assert_eq!(nodes.update("hub", &[new]), [old]);
        assert!(!Arc::ptr_eq(&first, &nodes.preferred()));
        assert!(nodes.update("hub", &[old, new]).is_empty());
        assert_eq!(nodes.count(), 2);
        assert_eq!(nodes.update("hub", &[new]), [old]);
        assert_eq!(nodes.count(), 1);
    }
}
