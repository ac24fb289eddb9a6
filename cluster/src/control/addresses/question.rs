//! RPCs about floating IPs. Requests to the local node take the same path.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bincode::{Decode, Encode};
use bytes::Bytes;
use futures::future::join_all;
use openraft::async_runtime::watch::WatchReceiver as _;
use roost_model::{NodeId, codec};
use tokio::time::timeout;

use crate::address_daemon::{AddressKeeper, KeeperError};
use crate::control::bootstrap::announced;
use crate::local_addresses::AddressState;
use crate::net::message_kinds;
use crate::net::refusal::{MALFORMED, NOT_READY, refused};
use crate::net::rpc::Refused;
use crate::replica::raft::encoding::term_of;
use crate::shared::Shared;

const VERSION: u8 = 1;
/// The timeout for requests that wait only for the address daemon.
const QUERY_TIMEOUT: Duration = Duration::from_millis(400);
/// If the previous holder does not respond within this time, the new one falls back to probing.
const RELEASE_TIMEOUT: Duration = Duration::from_millis(100);
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Debug, Encode, Decode)]
enum Request {
    Grants,
    Release { ip: IpAddr, before: u64 },
    States(Vec<IpAddr>),
    Probe(IpAddr),
}

/// The leases that a voter grants to a node.
#[derive(Debug, Encode, Decode)]
pub(super) struct Grants {
    /// The term and index of the voter's latest membership entry in the meta group.
    pub(super) membership: (u64, u64),
    /// The addresses assigned to the node, each with its epoch.
    pub(super) addresses: Vec<(IpAddr, u64)>,
}

// === impl Shared ===

impl Shared {
    /// Returns the leases that `voter` grants to this node.
    pub(super) async fn request_grants(&self, voter: NodeId) -> Option<Grants> {
        self.call_node(voter, Request::Grants, QUERY_TIMEOUT).await
    }

    /// Asks `node` to release `ip` if its epoch is lower than `before`. Returns true if the node held it.
    pub(super) async fn request_release(&self, node: NodeId, ip: IpAddr, before: u64) -> bool {
        self.call_node(node, Request::Release { ip, before }, RELEASE_TIMEOUT)
            .await
            == Some(true)
    }

    /// Returns the state of each address at `node`, or an empty map if it does not respond.
    pub(super) async fn query_states(
        &self,
        node: NodeId,
        ips: Vec<IpAddr>,
    ) -> BTreeMap<IpAddr, AddressState> {
        self.call_node(node, Request::States(ips), QUERY_TIMEOUT)
            .await
            .unwrap_or_default()
    }

    /// Asks `node` to probe for another machine that answers for `ip`.
    pub(super) async fn request_probe(
        &self,
        node: NodeId,
        ip: IpAddr,
    ) -> Result<Option<String>, KeeperError> {
        let response = self
            .call_node(node, Request::Probe(ip), PROBE_TIMEOUT)
            .await;
        response.unwrap_or_else(|| Err(KeeperError("it does not answer".to_owned())))
    }

    async fn call_node<T: Decode<()>>(
        &self,
        node: NodeId,
        request: Request,
        deadline: Duration,
    ) -> Option<T> {
        let request = Bytes::from(codec::encode(VERSION, &request));
        let response = if node == self.me {
            timeout(deadline, handle_request(self, node, request))
                .await
                .ok()?
                .ok()?
        } else {
            self.network
                .call(node, message_kinds::ADDRESSES, request, deadline)
                .await
                .ok()?
        };
        Some(codec::decode(VERSION, &response).ok()?.1)
    }

    /// Returns the term and index of the latest local membership entry of the meta group, and its voter sets.
    pub(super) fn meta_membership(&self) -> ((u64, u64), Vec<BTreeSet<u64>>) {
        let Some(group) = self.meta_group() else {
            return Default::default();
        };
        let newest = group
            .raft
            .server_metrics()
            .borrow_watched()
            .membership_config
            .clone();
        let id = newest
            .log_id()
            .map(|id| (term_of(id.committed_leader_id()), id.index));
        (
            id.unwrap_or_default(),
            newest.membership().get_joint_config().clone(),
        )
    }

    fn daemon(&self) -> Result<&Arc<dyn AddressKeeper>, KeeperError> {
        if self.addresses.is_stopping.load(Ordering::Relaxed) {
            return Err(KeeperError("the node is stopping".to_owned()));
        }
        if self.is_drained(self.me) {
            return Err(KeeperError("the node is drained".to_owned()));
        }
        let daemon = self.addresses.daemon.get().filter(|_| announced(self));
        daemon.ok_or_else(|| KeeperError("the node is starting".to_owned()))
    }

    async fn address_state(&self, ip: IpAddr) -> AddressState {
        let state = async {
            let daemon = self.daemon()?;
            match self.addresses.state(ip) {
                Some(state) => Ok(state),
                None => daemon.check(ip).await.map(|()| AddressState::Eligible),
            }
        };
        state
            .await
            .unwrap_or_else(|KeeperError(reason)| AddressState::Ineligible(reason))
    }
}

/// Handles [`message_kinds::ADDRESSES`].
pub(crate) async fn handle_request(
    shared: &Shared,
    from: NodeId,
    request: Bytes,
) -> Result<Bytes, Refused> {
    let (_, request) =
        codec::decode(VERSION, &request).map_err(|error| refused(MALFORMED, error))?;
    let response = match request {
        // Grant no lease until the log is replayed: older state could name a former holder.
        Request::Grants if !announced(shared) || shared.is_withheld() => {
            return Err(refused(NOT_READY, "the node is starting"));
        }
        Request::Grants => {
            let grants = Grants {
                addresses: shared.meta_state().addresses_at(from).collect(),
                membership: shared.meta_membership().0,
            };
            codec::encode(VERSION, &grants)
        }
        Request::Release { ip, before } => {
            let released = match shared.addresses.lease(ip) {
                Some(lease) if lease.epoch < before && !lease.stop.is_cancelled() => {
                    lease.end().await
                }
                _ => false,
            };
            codec::encode(VERSION, &released)
        }
        Request::States(ips) => {
            let states = join_all(ips.iter().map(|ip| shared.address_state(*ip))).await;
            codec::encode(VERSION, &BTreeMap::from_iter(ips.into_iter().zip(states)))
        }
        Request::Probe(ip) => {
            let probed = async { shared.daemon()?.probe(ip).await };
            codec::encode(VERSION, &probed.await)
        }
    };
    Ok(response.into())
}
