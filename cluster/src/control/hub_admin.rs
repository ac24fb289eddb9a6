//! Creates and deletes hubs, and changes their certificates and the cluster key.
//!
//! A change returns once every reachable node has applied it, so all of them accept a new hub or reject an old key.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::{Buf as _, Bytes};
use futures::future::join_all;
use roost_model::{HubId, NodeId, Permissions, SharedAccessPolicy, SymmetricKey};
use tokio::time::{sleep, timeout};

use crate::control::propose::{APPLY_TIMEOUT, MetaUnavailable};
use crate::ids::partition_group;
use crate::meta::{
    HubCertificate, HubDefinition, MetaCommand, MetaError, MetaOutcome, MetaRejection,
    PlacementCommand, UPGRADE_UNFINISHED,
};
use crate::net::message_kinds;
use crate::net::refusal::{MALFORMED, NOT_READY, refused};
use crate::net::rpc::Refused;
use crate::shared::{Cluster, Shared};

/// The name of the cluster key in tokens and connection strings.
pub const CLUSTER_KEY_NAME: &str = "clusteroperator";
/// How long the partitions of a new hub may take to elect their first leaders.
pub(crate) const FIRST_ELECTION_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Why a change to the hubs failed or has an unknown outcome.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum HubAdminError {
    /// Nodes can still roll back to a release that does not support the change.
    #[error("{UPGRADE_UNFINISHED}")]
    UpgradeUnfinished,
    /// The meta group refused.
    #[error(transparent)]
    Rejected(#[from] MetaRejection),
    /// The meta group did not answer.
    #[error(transparent)]
    Unavailable(#[from] MetaUnavailable),
    /// A required node is down, lacks disk space, or cannot hold an address.
    #[error("{0}")]
    Impossible(String),
}

/// Generates a random key for [`Cluster::set_cluster_key`].
pub fn new_cluster_key() -> SharedAccessPolicy {
    SharedAccessPolicy {
        name: CLUSTER_KEY_NAME.to_owned(),
        primary: SymmetricKey::from(rand::random::<[u8; 32]>()),
        secondary: SymmetricKey::from(rand::random::<[u8; 32]>()),
        permissions: Permissions::ALL,
    }
}

// === impl Cluster ===

impl Cluster {
    /// Creates a hub, and waits up to ten seconds for the leaders of its partitions.
    ///
    /// # Errors
    /// [`HubAdminError`], for example if another hub has one of its names or the cluster has no key of its own.
    pub async fn create_hub(&self, hub: HubDefinition) -> Result<HubId, HubAdminError> {
        self.create_hub_on(hub, BTreeSet::new()).await
    }

    /// Like [`Cluster::create_hub`], but confines the hub to the nodes in `home`, unless it is empty.
    ///
    /// # Errors
    /// As [`Cluster::create_hub`], and for unknown or too few nodes.
    pub async fn create_hub_on(
        &self,
        new_hub: HubDefinition,
        home: BTreeSet<NodeId>,
    ) -> Result<HubId, HubAdminError> {
        let name = new_hub.settings.configuration.name.clone();
        self.shared.record_usage().await;
        let is_up = |node| self.shared.reaches(node);
        self.shared
            .meta_state()
            .check_majorities(&new_hub, &home, is_up)?;
        self.change_hubs(MetaCommand::Placement(
            PlacementCommand::CreateNumberedHub {
                definition: Box::new(new_hub),
                home,
                first_event: roost_partition::first_event_at(self.clock().now()),
            },
        ))
        .await?;
        let lagging = || {
            MetaUnavailable(
                "the hub was created, but this node has not applied that yet".to_owned(),
            )
        };
        let id = self
            .shared
            .meta_state()
            .hub_named(name.as_str())
            .ok_or_else(lagging)?;
        if !self.shared.await_leaders(id, FIRST_ELECTION_TIMEOUT).await {
            tracing::warn!(hub = %name, "some partitions of the new hub have no leader yet");
        }
        Ok(id)
    }

    /// Deletes a hub. Each node erases its data as soon as it applies the deletion.
    ///
    /// # Errors
    /// [`HubAdminError`], for example for the first hub.
    pub async fn delete_hub(&self, id: HubId) -> Result<(), HubAdminError> {
        self.change_hubs(MetaCommand::DeleteHub(id)).await
    }

    /// Sets or replaces the key that cluster commands need.
    ///
    /// # Errors
    /// [`HubAdminError`].
    pub async fn set_cluster_key(&self, key: SharedAccessPolicy) -> Result<(), HubAdminError> {
        self.change_hubs(MetaCommand::SetClusterKey(key)).await
    }

    /// Sets, replaces or removes a hub's own certificate, which the caller has checked.
    ///
    /// # Errors
    /// [`HubAdminError`].
    pub async fn set_hub_certificate(
        &self,
        id: HubId,
        certificate: Option<HubCertificate>,
    ) -> Result<(), HubAdminError> {
        let command = MetaCommand::SetCertificate(id, certificate);
        match self.change_hubs(command).await {
            Err(HubAdminError::Rejected(rejection)) => Err(
                match self.shared.meta_state().decode_rejection(id, rejection) {
                    MetaError::Rejected(rejection) => rejection.into(),
                    error => HubAdminError::Impossible(error.to_string()),
                },
            ),
            result => result,
        }
    }

    /// Extends a name conflict error with the hub that owns the name and how to free it. Only for the cluster's
    /// operator: nobody else may learn the names of other hubs.
    pub fn name_the_holder(&self, error: HubAdminError) -> HubAdminError {
        let HubAdminError::Rejected(MetaRejection::NameTaken(name)) = &error else {
            return error;
        };
        let meta = self.shared.meta_state();
        match meta.hub_named(name).map(|hub| meta.hub_label(hub)) {
            Some(holder) if holder != *name => HubAdminError::Impossible(format!(
                "{error}: it is an alias of {holder}, and `roost hub alias remove {name}` removes it"
            )),
            _ => error,
        }
    }

    pub(crate) async fn change_hubs(&self, command: MetaCommand) -> Result<(), HubAdminError> {
        let shared = self.shared();
        match shared.propose_meta(command).await? {
            MetaOutcome::Rejected(MetaRejection::UpgradeUnfinished) => {
                return Err(HubAdminError::UpgradeUnfinished);
            }
            MetaOutcome::Rejected(rejection) => return Err(rejection.into()),
            MetaOutcome::Revised(revision) => shared.await_revision_everywhere(revision).await,
            MetaOutcome::Done => {}
        }
        Ok(())
    }
}

// === impl Shared ===

impl Shared {
    /// Waits until all reachable nodes have applied `revision`. The others catch up from the log.
    pub(crate) async fn await_revision_everywhere(&self, revision: u64) {
        let request = Bytes::copy_from_slice(&revision.to_le_bytes());
        let meta = self.meta_state();
        let peers = meta.nodes.keys().filter(|node| self.network.is_up(**node));
        let call_peer = |peer| {
            self.network.call(
                peer,
                message_kinds::AWAIT_REVISION,
                request.clone(),
                APPLY_TIMEOUT,
            )
        };
        let local = self.await_meta(|meta| meta.revision >= revision);
        tokio::join!(local, join_all(peers.copied().map(call_peer)));
    }

    /// Waits up to `limit` for every partition of a hub to have a confirmed leader. Returns false on timeout.
    pub(crate) async fn await_leaders(&self, id: HubId, limit: Duration) -> bool {
        timeout(limit, self.poll_leaders(id)).await.is_ok()
    }

    async fn poll_leaders(&self, id: HubId) {
        loop {
            let meta = self.meta_state();
            let responses = self
                .query_leaders(&meta.nodes.keys().copied().collect())
                .await;
            let led: BTreeSet<u32> = responses
                .iter()
                .flat_map(|(_, led)| led)
                .map(|led| led.group)
                .collect();
            if meta.placements().all(|(hub, partition, _)| {
                hub != id || led.contains(&partition_group(hub, partition).0)
            }) {
                return;
            }
            sleep(POLL_INTERVAL).await;
        }
    }
}

/// Handles [`message_kinds::AWAIT_REVISION`].
pub(crate) async fn handle_await_revision(
    shared: &Shared,
    mut request: Bytes,
) -> Result<Bytes, Refused> {
    let revision = request
        .try_get_u64_le()
        .map_err(|error| refused(MALFORMED, error))?;
    if shared.await_meta(|meta| meta.revision >= revision).await {
        Ok(Bytes::new())
    } else {
        Err(refused(NOT_READY, "the node's meta state lags"))
    }
}
