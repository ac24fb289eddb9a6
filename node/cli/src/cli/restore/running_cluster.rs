//! Checks from a cluster's status that it can take another hub. The node that receives the backup checks again.

use anyhow::{bail, ensure};
use roost::backup::check_name_is_no_address;
use roost_admin::ClusterStatus;
use roost_cluster::{CLUSTER_KEY_NAME, HubRecord, MetaRejection, MetaState};
use roost_http::RestoreOptions;
use roost_model::{HubName, NodeId};

use super::new_cluster::check_home_size;
use super::space::Space;
use crate::service::{ServiceClient, TargetArgs};

const NO_CLUSTER_KEY: &str = "\
--cluster needs the cluster key, and this cluster has none. To look at a backup, use --trial DIR instead. To add a \
hub, run `roost cluster key --out cluster.key`, and repeat this command with `--connection-string cluster.key`. The \
key cannot be removed, and `roost cluster status` then needs it too";

#[derive(Debug)]
pub(super) struct RunningCluster {
    pub(super) client: ServiceClient,
    status: ClusterStatus,
}

impl RunningCluster {
    /// Connects, and checks all that does not depend on the hub's record.
    pub(super) async fn connect(
        target: &TargetArgs,
        options: &RestoreOptions,
        space: Space,
    ) -> anyhow::Result<Self> {
        let target = target.resolve_cluster()?;
        let client = ServiceClient::new(&target)?;
        let status: ClusterStatus = client.get(&["admin", "cluster"], &[]).await?.json().await?;
        // The status is shown to a hub's owner only while there is no cluster key.
        ensure!(
            target
                .policy()
                .is_ok_and(|policy| policy == CLUSTER_KEY_NAME),
            NO_CLUSTER_KEY
        );
        // Any node may receive the backup.
        if let Some(free_bytes) = status.nodes.iter().filter_map(|node| node.free_bytes).max() {
            // Only a warning: a node may keep its files on another disk, whose size the status lacks.
            space.warn_if_short("the node with the most room", free_bytes);
        }
        let cluster = Self { client, status };
        cluster.check_names(options.name.iter())?;
        cluster.check_nodes(options.nodes.iter())?;
        Ok(cluster)
    }

    /// Checks a record to which the options have been applied.
    pub(super) fn check(&self, hub: &HubRecord, options: &RestoreOptions) -> anyhow::Result<()> {
        check_name_is_no_address(hub, options)?;
        self.check_names(hub.definition.settings.configuration.hosts())?;
        let hubs = &self.status.hubs;
        let partitions = hubs
            .iter()
            .map(|hub| hub.status.partitions)
            .chain([hub.definition.partitions]);
        MetaState::check_capacity(hubs.len() + 1, partitions.map(usize::from).sum())?;
        self.check_nodes(hub.home.iter())?;
        check_home_size(hub)
    }

    fn check_names<'a>(&self, names: impl Iterator<Item = &'a HubName>) -> anyhow::Result<()> {
        for name in names {
            let taken = MetaRejection::NameTaken(name.to_string());
            let mut hubs = self.status.hubs.iter().map(|hub| &hub.status);
            match hubs.find(|hub| hub.answers_to(name)) {
                Some(hub) if name.matches(&hub.name) => {
                    bail!("{taken}: choose a free name with --name")
                }
                Some(hub) => bail!(
                    "{taken}: it is an alias of {}, and `roost hub alias remove {name}` removes it",
                    hub.name
                ),
                None => {}
            }
        }
        Ok(())
    }

    fn check_nodes<'a>(&self, mut ids: impl Iterator<Item = &'a NodeId>) -> anyhow::Result<()> {
        let nodes = &self.status.nodes;
        match ids.find(|id| nodes.iter().all(|node| node.id != id.get())) {
            Some(id) => bail!(MetaRejection::UnknownNode(*id)),
            None => Ok(()),
        }
    }
}
