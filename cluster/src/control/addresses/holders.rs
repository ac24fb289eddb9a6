//! Reassigns addresses when their holder is unreachable, unable to hold them or stopping, or when a hub moves.
//!
//! Addresses never fail back automatically, because each move forces devices to reconnect.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::future::join_all;
use roost_model::{HubId, NodeId};
use tokio::time::{Instant, sleep, timeout};

use super::RENEWAL_INTERVAL;
use crate::control::failover::is_lost_by_majority;
use crate::control::hub_admin::HubAdminError;
use crate::control::membership::leads;
use crate::local_addresses::AddressState;
use crate::meta::{AddressCommand, AddressRecord, MetaCommand, MetaOutcome, MetaState};
use crate::replica::group::Group;
use crate::shared::{Cluster, Shared};

/// Retry delay just after a link or role change. Other voters notice a lost link slightly later.
const INITIAL_RETRY_DELAY: Duration = Duration::from_millis(30);
/// How long after such a change the short retry delay applies.
const SETTLE_PERIOD: Duration = Duration::from_secs(1);
/// How long a stopping node waits for others to take its addresses.
const HAND_OVER_TIMEOUT: Duration = Duration::from_secs(2);

// === impl Cluster ===

impl Cluster {
    /// Gives this node's addresses to other nodes, where possible. Call it before the listeners close, so
    /// that no new connection is refused.
    pub async fn hand_over_addresses(&self) {
        let shared = self.shared();
        if !shared.addresses.is_stopping.swap(true, Ordering::Relaxed) {
            self.move_addresses_away("it is stopping").await;
        }
    }

    /// Assigns this node's addresses to other nodes, where possible, and waits for them to take over.
    pub async fn move_addresses_away(&self, cause: &str) {
        let shared = self.shared();
        let handed_over = async {
            let meta = shared.meta_state();
            for (ip, record) in meta
                .addresses
                .iter()
                .filter(|(_, record)| record.holder == shared.me)
            {
                let lease = shared.addresses.lease(*ip);
                // The meta leader may have reassigned it already.
                let _ = shared.replace_holder(*ip, *record, cause).await;
                let has_moved = shared.meta_state().addresses.get(ip) != Some(record);
                if let Some(lease) = lease.filter(|_| has_moved) {
                    lease.ended().await;
                }
            }
        };
        if timeout(HAND_OVER_TIMEOUT, handed_over).await.is_err() {
            tracing::warn!("not every floating IP was handed over in time");
        }
    }
}

// === impl Shared ===

impl Shared {
    /// Returns the subset of `nodes` that could hold `ip` now.
    ///
    /// # Errors
    /// Fails if no node can hold the address. The error includes each node's reason.
    pub(crate) async fn eligible_holders(
        &self,
        ip: IpAddr,
        nodes: &BTreeSet<NodeId>,
    ) -> Result<BTreeSet<NodeId>, HubAdminError> {
        let responses = join_all(nodes.iter().map(|node| self.query_states(*node, vec![ip]))).await;
        let mut eligible = BTreeSet::new();
        let mut reasons = BTreeMap::<String, Vec<String>>::new();
        for (node, mut response) in nodes.iter().zip(responses) {
            let reason = match response.remove(&ip) {
                Some(AddressState::Ineligible(reason)) => reason,
                None => "no answer".to_owned(),
                Some(_) => {
                    eligible.insert(*node);
                    continue;
                }
            };
            reasons.entry(reason).or_default().push(node.to_string());
        }
        if !eligible.is_empty() {
            return Ok(eligible);
        }
        let reasons = reasons
            .iter()
            .map(|(reason, nodes)| format!("node {}: {reason}", nodes.join(", ")));
        let reasons = reasons.collect::<Vec<_>>().join("; ");
        Err(HubAdminError::Impossible(format!(
            "{ip} cannot be held by {reasons}"
        )))
    }

    /// Queries each holder for the state of its addresses. Omits holders that do not respond.
    pub(super) async fn query_holder_states(
        &self,
        meta: &MetaState,
    ) -> BTreeMap<IpAddr, AddressState> {
        let holders: BTreeSet<NodeId> = meta
            .addresses
            .values()
            .map(|record| record.holder)
            .collect();
        let query = |holder| {
            self.query_states(
                holder,
                meta.addresses_at(holder).map(|(ip, _)| ip).collect(),
            )
        };
        join_all(holders.into_iter().map(query))
            .await
            .into_iter()
            .flatten()
            .collect()
    }

    /// Reassigns the address to the most suitable other node.
    async fn replace_holder(
        &self,
        ip: IpAddr,
        record: AddressRecord,
        cause: &str,
    ) -> Result<(), HubAdminError> {
        let mut others: BTreeSet<NodeId> = self.meta_state().nodes.keys().copied().collect();
        others.remove(&record.holder);
        self.move_to_best(ip, record, &others, cause).await
    }

    /// Assigns the address to the most suitable of `nodes`, which may be the current holder.
    pub(super) async fn move_to_best(
        &self,
        ip: IpAddr,
        record: AddressRecord,
        nodes: &BTreeSet<NodeId>,
        cause: &str,
    ) -> Result<(), HubAdminError> {
        let eligible = self.eligible_holders(ip, nodes).await?;
        let meta = self.meta_state();
        let Some(to) = meta
            .best_holder(ip, record.hub, &eligible)
            .filter(|to| *to != record.holder)
        else {
            return Ok(());
        };
        let epoch = record.epoch;
        let moved = self
            .propose_meta(MetaCommand::Address(ip, AddressCommand::Move { epoch, to }))
            .await?;
        self.await_meta(|meta| meta.addresses.get(&ip) != Some(&record))
            .await;
        if let MetaOutcome::Rejected(rejection) = moved {
            return Err(rejection.into());
        }
        let hub = meta.hub_label(record.hub);
        let from = record.holder;
        tracing::info!(hub, address = %ip, "a floating IP moves from node {from} to node {to}: {cause}");
        Ok(())
    }

    /// Moves a hub's addresses to its nodes, one per call and only after the previous address is held again. Returns
    /// true when all have moved.
    pub(crate) async fn migrate_addresses(&self, hub: HubId) -> bool {
        let meta = self.meta_state();
        let home = meta.nodes_of(hub);
        let states = self.query_holder_states(&meta).await;
        for (ip, record) in meta.addresses_of(hub) {
            if !home.contains(&record.holder) {
                // The next call retries, and the move's progress reports the address.
                let _ = self
                    .move_to_best(ip, record, &home, "its hub has moved")
                    .await;
                return false;
            }
            if matches!(
                states.get(&ip),
                Some(AddressState::Eligible | AddressState::Taking)
            ) {
                return false;
            }
        }
        true
    }
}

/// Replaces holders that are unreachable or cannot hold their address, while this node leads the meta group.
pub(crate) async fn replace_lost_holders(shared: Arc<Shared>) {
    let Some(group) = shared.meta_group() else {
        return;
    };
    let mut meta = shared.meta_state.clone();
    let mut role = group.role.clone();
    let mut links = shared.network.links();
    let mut last_change = Instant::now();
    while meta
        .wait_for(|meta| !meta.addresses.is_empty())
        .await
        .is_ok()
    {
        let mut interval = RENEWAL_INTERVAL;
        if leads(group) {
            let state = shared.meta_state();
            if state
                .addresses
                .values()
                .any(|record| !shared.reaches(record.holder))
                && last_change.elapsed() < SETTLE_PERIOD
            {
                interval = INITIAL_RETRY_DELAY;
            }
            replace_once(&shared, group, &state).await;
        }
        tokio::select! {
            biased;
            Ok(()) = links.changed() => last_change = Instant::now(),
            Ok(()) = role.changed() => last_change = Instant::now(),
            () = sleep(interval) => {}
        }
    }
}

async fn replace_once(shared: &Shared, group: &Group, meta: &MetaState) {
    let states = shared.query_holder_states(meta).await;
    let mut lost = BTreeMap::new();
    for (ip, record) in &meta.addresses {
        let holder = record.holder;
        if !shared.reaches(holder) && !lost.contains_key(&holder) {
            lost.insert(holder, is_lost_by_majority(shared, group, holder).await);
        }
        let cause = match states.get(ip) {
            Some(AddressState::Ineligible(reason)) => reason,
            _ if lost.get(&holder) == Some(&true) => "a majority cannot reach it",
            _ => continue,
        };
        // The next round retries. Until then, `roost cluster status` reports the address.
        if let Err(error) = shared.replace_holder(*ip, *record, cause).await {
            tracing::debug!(address = %ip, %error, "cannot assign another holder to a floating IP");
        }
    }
}
