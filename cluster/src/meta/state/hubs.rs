//! The rules for several hubs in one cluster: names are unique, and ids are never reused.

use std::collections::BTreeSet;

use roost_engine::GroupId;
use roost_model::document::SiteRole;
use roost_model::limits::MAX_PARTITIONS;
use roost_model::{
    HubConfiguration, HubId, HubName, NodeId, PartitionId, SequenceNumber, SharedAccessPolicy,
};

use super::{MetaState, PlacedHub};
use crate::ids::{FIRST_HUB, LAST_HUB, partition_group, partition_of_group};
use crate::meta::definition::HubDefinition;
use crate::meta::outcome::{MetaOutcome, MetaRejection};
use crate::meta::settings::HubCertificate;

/// Maximum hubs per cluster. Every node keeps the settings and documents of all hubs in memory.
const MAX_HUBS: usize = 100;
/// Maximum partitions per cluster. A partition takes up to three of the 4,096 streams between two nodes.
const MAX_CLUSTER_PARTITIONS: usize = 1024;

impl MetaState {
    /// Returns the hub with this name or alias, ignoring case and any port.
    pub fn hub_named(&self, host: &str) -> Option<HubId> {
        let is_named = |hub: &PlacedHub| hub.settings.hosts().any(|name| name.matches(host));
        let mut hubs = self.hubs.iter();
        hubs.find_map(|(id, hub)| is_named(hub).then_some(*id))
    }

    /// The name of a hub.
    pub fn hub_name(&self, hub: HubId) -> Option<&HubName> {
        Some(&self.hubs.get(&hub)?.settings.configuration.name)
    }

    /// Returns a hub's name for logs and metrics, or an empty string if it does not exist.
    pub(crate) fn hub_label(&self, hub: HubId) -> String {
        self.hub_name(hub)
            .map(ToString::to_string)
            .unwrap_or_default()
    }

    /// Returns whether a hub existed and was deleted. Absence alone is not enough: a lagging state, as after a crash,
    /// also lacks newer hubs whose data must be kept.
    pub fn is_deleted(&self, hub: HubId) -> bool {
        hub != FIRST_HUB
            && hub <= self.last_hub
            && !self.hubs.contains_key(&hub)
            && !self.restores.contains_key(&hub)
    }

    /// The partitions of all hubs with the nodes that should hold them. A hub whose data is being replaced is left out:
    /// it has no replicas, and must keep no node from being ready or from being removed.
    pub(crate) fn placements(&self) -> impl Iterator<Item = (HubId, PartitionId, &[NodeId])> {
        let hubs = self.hubs.iter();
        let open = hubs.filter(move |(id, _)| self.site_role(**id) != SiteRole::Replacing);
        open.flat_map(|(id, hub)| {
            let numbered = (0..).zip(&hub.placement);
            numbered.map(|(number, nodes)| (*id, PartitionId(number), nodes.as_slice()))
        })
    }

    pub(super) fn total_partitions(&self) -> usize {
        self.hubs.values().map(|hub| hub.placement.len()).sum()
    }

    /// The groups of all hubs' partitions.
    pub(crate) fn partition_groups(&self) -> impl Iterator<Item = GroupId> {
        self.placements()
            .map(|(hub, partition, _)| partition_group(hub, partition))
    }

    /// Names a group for messages: `the meta group`, `partition 3` or, with several hubs, `partition 3 of b.example`.
    pub(crate) fn group_name(&self, group: GroupId) -> String {
        match partition_of_group(group) {
            None => "the meta group".to_owned(),
            Some((hub, partition)) => format!("partition {partition}{}", self.hub_suffix(hub)),
        }
    }

    /// Returns a suffix such as ` of b.example`, or an empty string if there is only one hub.
    pub(crate) fn hub_suffix(&self, hub: HubId) -> String {
        let name = self.hub_name(hub).filter(|_| self.hubs.len() > 1);
        name.map(|name| format!(" of {name}")).unwrap_or_default()
    }

    pub(super) fn create_hub(
        &mut self,
        hub: HubDefinition,
        home: BTreeSet<NodeId>,
    ) -> Result<MetaOutcome, MetaRejection> {
        // A new hub's policy keys are random, so equal settings mean that this command is a retry.
        let is_repeated = |known: &PlacedHub| known.settings == hub.settings;
        if self.cluster_key.is_some() && self.hubs.values().any(is_repeated) {
            return Ok(MetaOutcome::Revised(self.revision));
        }
        self.check_new_hub(&hub, &home)?;
        self.insert_hub(self.next_hub_id()?, hub, home);
        Ok(self.next_revision())
    }

    pub(super) fn create_numbered_hub(
        &mut self,
        hub: HubDefinition,
        home: BTreeSet<NodeId>,
        first_event: SequenceNumber,
    ) -> Result<MetaOutcome, MetaRejection> {
        let last = self.last_hub;
        let outcome = self.create_hub(hub, home)?;
        if self.last_hub != last {
            self.first_events.insert(self.last_hub, first_event);
        }
        Ok(outcome)
    }

    /// Refuses a new hub whose names are taken, or for which the cluster has no room.
    pub(super) fn check_new_hub(
        &self,
        hub: &HubDefinition,
        home: &BTreeSet<NodeId>,
    ) -> Result<(), MetaRejection> {
        if self.cluster_key.is_none() {
            return Err(MetaRejection::NoClusterKey);
        }
        self.check_names_are_free(None, &hub.settings.configuration)?;
        if !(1..=MAX_PARTITIONS).contains(&hub.partitions) || hub.replication == 0 {
            return Err(MetaRejection::InvalidShape);
        }
        let partitions = self.total_partitions() + usize::from(hub.partitions);
        Self::check_capacity(self.hubs.len() + 1, partitions)?;
        self.check_home(home, hub.replication)
    }

    /// Checks that one cluster can have this many hubs, with this many partitions in total.
    ///
    /// # Errors
    /// Names the limit that is exceeded.
    pub fn check_capacity(hubs: usize, partitions: usize) -> Result<(), MetaRejection> {
        if hubs > MAX_HUBS {
            return Err(MetaRejection::TooManyHubs(MAX_HUBS));
        }
        if partitions > MAX_CLUSTER_PARTITIONS {
            return Err(MetaRejection::TooManyPartitions(MAX_CLUSTER_PARTITIONS));
        }
        Ok(())
    }

    pub(super) fn next_hub_id(&self) -> Result<HubId, MetaRejection> {
        match self.last_hub {
            LAST_HUB => Err(MetaRejection::HubIdsUsedUp),
            HubId(last) => Ok(HubId(last + 1)),
        }
    }

    /// Refuses a new hub if one of its partitions would lack a majority of running nodes. That partition's voters could
    /// never be changed.
    pub(crate) fn check_majorities(
        &self,
        hub: &HubDefinition,
        home: &BTreeSet<NodeId>,
        is_up: impl Fn(NodeId) -> bool,
    ) -> Result<(), MetaRejection> {
        for nodes in self.first_placement(hub, home) {
            let down: Vec<_> = nodes.iter().filter(|node| !is_up(**node)).collect();
            if let Some(node) = down.first().filter(|_| down.len() * 2 >= nodes.len()) {
                return Err(MetaRejection::NodeIsDown(**node));
            }
        }
        Ok(())
    }

    pub(crate) fn first_placement(
        &self,
        hub: &HubDefinition,
        home: &BTreeSet<NodeId>,
    ) -> Vec<Vec<NodeId>> {
        let unplaced = vec![Vec::new(); usize::from(hub.partitions)];
        self.load_without(None)
            .plan(&unplaced, home, hub.replication, 1)
    }

    pub(super) fn insert_hub(&mut self, id: HubId, hub: HubDefinition, home: BTreeSet<NodeId>) {
        let placement = self.first_placement(&hub, &home);
        self.set_home(id, home);
        let record = PlacedHub {
            replication: hub.replication,
            initial: placement.clone(),
            placement,
            settings: hub.settings,
        };
        self.hubs.insert(id, record);
        self.last_hub = id;
    }

    pub(super) fn delete_hub(&mut self, hub: HubId) -> Result<MetaOutcome, MetaRejection> {
        if hub == FIRST_HUB {
            return Err(MetaRejection::FirstHub);
        }
        if hub > self.last_hub {
            return Err(MetaRejection::UnknownHub);
        }
        self.record_deletion(hub);
        self.hubs.remove(&hub);
        self.certificates.remove(&hub);
        self.routing.remove(&hub);
        self.documents.remove(&hub);
        self.first_events.remove(&hub);
        self.homes.remove(&hub);
        self.usage.weights.remove(&hub);
        self.moving.take_if(|moving| moving.hub == hub);
        self.addresses.retain(|_, address| address.hub != hub);
        Ok(self.next_revision())
    }

    pub(super) fn set_cluster_key(&mut self, key: SharedAccessPolicy) -> MetaOutcome {
        self.cluster_key = Some(key);
        self.next_revision()
    }

    pub(super) fn set_certificate(
        &mut self,
        hub: HubId,
        certificate: Option<HubCertificate>,
    ) -> Result<MetaOutcome, MetaRejection> {
        self.settings_mut(hub)?;
        match certificate {
            Some(certificate) => self.certificates.insert(hub, certificate),
            None => self.certificates.remove(&hub),
        };
        Ok(self.next_revision())
    }

    /// Refuses a name or alias that a hub other than `own` has.
    pub(super) fn check_names_are_free(
        &self,
        own: Option<HubId>,
        configuration: &HubConfiguration,
    ) -> Result<(), MetaRejection> {
        let is_taken = |name: &&HubName| {
            self.hub_named(name.as_str())
                .is_some_and(|hub| Some(hub) != own)
        };
        match configuration.hosts().find(is_taken) {
            Some(name) => Err(MetaRejection::NameTaken(name.to_string())),
            None => Ok(()),
        }
    }

    pub(super) fn next_revision(&mut self) -> MetaOutcome {
        self.revision += 1;
        MetaOutcome::Revised(self.revision)
    }
}
