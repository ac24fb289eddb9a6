//! Linked hubs that exist only at the hub's other site.
//!
//! A standby copies a hub's links and registrations, but not the hubs that they name. The devices of such a hub must
//! keep their assignments: a new identity would be enabled, and its empty twin would later replace the real one.

use roost_edge::Edge;
use roost_model::ErrorCode;
use roost_model::document::DeletedHubs;

use crate::catalog::Catalog;
use crate::error::Error;
use crate::registration::Registration;
use crate::settings::{HubRef, Link, Settings};

/// Whether this cluster has a hub.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Presence {
    Present,
    /// It is linked, and may exist at the other site.
    Missing,
    /// It was unlinked or deleted.
    Removed,
}

impl Settings {
    /// Returns whether a hub is still linked, and was not deleted.
    pub(crate) fn has_hub(&self, own_hub: &Edge, hub: &HubRef) -> bool {
        self.presence(own_hub, hub) != Presence::Removed
    }

    pub(crate) fn presence(&self, own_hub: &Edge, hub: &HubRef) -> Presence {
        let HubRef::Linked(name) = hub else {
            return Presence::Present;
        };
        let link = self.links.iter().find(|link| link.hub == *name);
        link.map_or(Presence::Removed, |link| link.presence(own_hub))
    }

    /// Fails with 503001 if one of `hubs` is [missing](Presence::Missing).
    pub(crate) fn check_not_missing<'a>(
        &self,
        own_hub: &Edge,
        hubs: impl IntoIterator<Item = &'a HubRef>,
    ) -> Result<(), Error> {
        let mut hubs = hubs.into_iter();
        match hubs.find(|hub| self.presence(own_hub, hub) == Presence::Missing) {
            Some(hub) => Err(Error::unavailable(&format!(
                "the linked hub {} is missing at this site: fail over to the site that has it, or unlink it",
                hub.name(own_hub)
            ))),
            None => Ok(()),
        }
    }
}

impl Link {
    fn presence(&self, own_hub: &Edge) -> Presence {
        let if_local = match own_hub.named(&self.hub) {
            Err(refusal) if refusal.code() == ErrorCode::IotHubNotFound => Presence::Removed,
            Ok(named) if self.may_be_unrelated(own_hub, &named) => Presence::Present,
            _ => return Presence::Present,
        };
        // Until the first failover, every link was made in the primary's cluster. This covers unrecorded deletions.
        let site = own_hub.cluster_hub().site();
        if site.epoch == 0 && site.role.is_primary() {
            return if_local;
        }
        match own_hub.client().document::<DeletedHubs>("") {
            Ok(Some((deleted, _))) if deleted.contains(&self.hub, self.key) => if_local,
            _ => Presence::Missing,
        }
    }

    /// Returns whether `named` may only share the linked hub's name: it has no other site, and refuses the link. At a
    /// primary in the cluster that created it, such a refusal is taken for a revoked key instead.
    fn may_be_unrelated(&self, own_hub: &Edge, named: &Edge) -> bool {
        if self.open(own_hub).is_ok() || named.cluster_hub().site().peer.is_some() {
            return false;
        }
        let meta = own_hub.cluster_hub().cluster().meta_state();
        let lineage = meta.hub_lineage(own_hub.cluster_hub().id());
        let origin = lineage.and_then(|lineage| lineage.ids().last());
        !own_hub.is_primary() || origin.map(|id| id.cluster) != meta.cluster
    }
}

impl Registration {
    /// Fails with 503001 if the device is assigned to a [missing](Presence::Missing) hub, or is being moved to one.
    pub(crate) fn check_hubs(&self, own_hub: &Edge) -> Result<(), Error> {
        let current = self.assignment.iter().map(|assignment| &assignment.hub);
        let target = self.operation().map(|operation| &operation.target);
        let catalog = Catalog::of(own_hub)?;
        catalog
            .settings()?
            .check_not_missing(own_hub, current.chain(target))
    }
}

/// Returns the names of the linked hubs that this site lacks, so that their devices cannot register here.
pub fn missing_linked_hubs(edge: &Edge) -> Vec<String> {
    let missing = links(edge)
        .into_iter()
        .filter(|link| link.presence(edge) == Presence::Missing);
    missing.map(|link| link.hub).collect()
}

/// Returns the linked hubs of which this site has a copy, but is not the primary.
pub fn linked_standbys(edge: &Edge) -> Vec<Edge> {
    let linked = links(edge)
        .into_iter()
        .filter_map(|link| link.open(edge).ok());
    linked.filter(|hub| !hub.is_primary()).collect()
}

fn links(edge: &Edge) -> Vec<Link> {
    let stored = edge.client().document::<Settings>("").ok().flatten();
    stored.map_or_else(Vec::new, |(settings, _)| settings.links)
}
