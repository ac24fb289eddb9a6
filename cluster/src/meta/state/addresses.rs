//! The rules for floating IPs: each belongs to one hub, and has one holder at a time.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};

use roost_model::limits::MAX_ALIASES;
use roost_model::{HubConfiguration, HubId, HubName, NodeId};

use super::MetaState;
use crate::meta::command::AddressCommand;
use crate::meta::outcome::{MetaOutcome, MetaRejection};
use crate::meta::records::AddressRecord;

/// Bounds the renewal load: each address is renewed twice a second.
const MAX_ADDRESSES: usize = 256;

/// A node's suitability to hold an address. Fields are compared in order, and the lowest rank wins.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct HolderRank {
    is_outside_hub: bool,
    addresses_of_hub: usize,
    addresses: usize,
    is_new: bool,
}

impl MetaState {
    /// The addresses of one hub.
    pub(crate) fn addresses_of(&self, hub: HubId) -> impl Iterator<Item = (IpAddr, AddressRecord)> {
        let all = self.addresses.iter().map(|(ip, record)| (*ip, *record));
        all.filter(move |(_, record)| record.hub == hub)
    }

    /// Returns the addresses assigned to `node`, each with its epoch.
    pub(crate) fn addresses_at(&self, node: NodeId) -> impl Iterator<Item = (IpAddr, u64)> {
        let assigned = self
            .addresses
            .iter()
            .filter(move |(_, record)| record.holder == node);
        assigned.map(|(ip, record)| (*ip, record.epoch))
    }

    /// Picks a holder from `eligible`. Prefers the hub's own nodes, then the fewest other addresses of that hub, then
    /// the fewest overall, then the current holder.
    pub(crate) fn best_holder(
        &self,
        ip: IpAddr,
        hub: HubId,
        eligible: &BTreeSet<NodeId>,
    ) -> Option<NodeId> {
        let home = self.nodes_of(hub);
        let current = self.addresses.get(&ip).map(|record| record.holder);
        eligible.iter().copied().min_by_key(|node| {
            let others = self.addresses.iter();
            let others = others.filter(|(other, record)| **other != ip && record.holder == *node);
            let of_hub = others.clone().filter(|(_, record)| record.hub == hub);
            HolderRank {
                is_outside_hub: !home.contains(node),
                addresses_of_hub: of_hub.count(),
                addresses: others.count(),
                is_new: Some(*node) != current,
            }
        })
    }

    pub(super) fn change_address(
        &mut self,
        ip: IpAddr,
        change: AddressCommand,
    ) -> Result<MetaOutcome, MetaRejection> {
        let current = self.addresses.get(&ip).copied();
        match change {
            AddressCommand::Add { hub, holder } => {
                self.check_new_address(ip, hub)?;
                self.check_is_node(holder)?;
                self.set_alias(hub, ip, true)?;
                self.assign_holder(ip, hub, holder);
            }
            AddressCommand::Remove { hub } => {
                if current.is_none_or(|record| record.hub != hub) {
                    return Err(MetaRejection::UnknownAddress(ip));
                }
                self.set_alias(hub, ip, false)?;
                self.addresses.remove(&ip);
            }
            AddressCommand::Move { epoch, to } => {
                let record = current.ok_or(MetaRejection::UnknownAddress(ip))?;
                if record.epoch != epoch {
                    return Err(MetaRejection::AddressHasMoved(ip));
                }
                self.check_is_node(to)?;
                self.assign_holder(ip, record.hub, to);
            }
        }
        Ok(self.next_revision())
    }

    /// Refuses an address that the hub cannot get, whichever node would hold it.
    pub(crate) fn check_new_address(&self, ip: IpAddr, hub_id: HubId) -> Result<(), MetaRejection> {
        self.hub_name(hub_id).ok_or(MetaRejection::UnknownHub)?;
        if !is_usable(ip) {
            return Err(MetaRejection::InvalidAddress(ip));
        }
        if let Some(name) = self
            .addresses
            .get(&ip)
            .and_then(|record| self.hub_name(record.hub))
        {
            return Err(MetaRejection::AddressTaken(ip, name.to_string()));
        }
        let has_ip = |address: &str| address.parse().is_ok_and(|at: SocketAddr| at.ip() == ip);
        if let Some((node, _)) = self.nodes.iter().find(|(_, node)| has_ip(&node.address)) {
            return Err(MetaRejection::AddressOfNode(ip, *node));
        }
        if self
            .hub_named(&ip.to_string())
            .is_some_and(|hub| hub != hub_id)
        {
            return Err(MetaRejection::NameTaken(ip.to_string()));
        }
        match self.addresses.len() {
            MAX_ADDRESSES.. => Err(MetaRejection::TooManyAddresses(MAX_ADDRESSES)),
            _ => Ok(()),
        }
    }

    pub(super) fn check_addresses_stay_aliases(
        &self,
        hub: HubId,
        configuration: &HubConfiguration,
    ) -> Result<(), MetaRejection> {
        let is_missing = |alias: HubName| configuration.hosts().all(|host| *host != alias);
        match self
            .addresses_of(hub)
            .find(|(ip, _)| alias(*ip).is_some_and(is_missing))
        {
            Some((ip, _)) => Err(MetaRejection::AddressIsAlias(ip)),
            None => Ok(()),
        }
    }

    fn check_is_node(&self, node: NodeId) -> Result<(), MetaRejection> {
        self.nodes
            .get(&node)
            .map(drop)
            .ok_or(MetaRejection::UnknownNode(node))
    }

    fn assign_holder(&mut self, ip: IpAddr, hub: HubId, holder: NodeId) {
        let epoch = self.revision + 1;
        self.addresses
            .insert(ip, AddressRecord { hub, holder, epoch });
    }

    fn set_alias(&mut self, hub: HubId, ip: IpAddr, is_wanted: bool) -> Result<(), MetaRejection> {
        let Some(alias) = alias(ip) else {
            return Ok(());
        };
        let settings = self.settings_mut(hub)?;
        let mut configuration = settings.configuration.clone();
        if !is_wanted {
            configuration.aliases.retain(|other| *other != alias);
        } else if configuration.hosts().all(|host| *host != alias) {
            if configuration.aliases.len() >= MAX_ALIASES {
                return Err(MetaRejection::TooManyAliases);
            }
            configuration.aliases.push(alias);
        }
        settings.configure(configuration, settings.etag).map(drop)
    }
}

/// Returns the hub alias for `ip`, or `None` for IPv6, which connection strings cannot express.
fn alias(ip: IpAddr) -> Option<HubName> {
    HubName::parse(&ip.to_string()).ok()
}

fn is_usable(ip: IpAddr) -> bool {
    let is_special = match ip {
        IpAddr::V4(ip) => ip.is_broadcast() || ip.is_link_local(),
        IpAddr::V6(ip) => ip.is_unicast_link_local() || ip.to_ipv4_mapped().is_some(),
    };
    !(is_special || ip.is_unspecified() || ip.is_loopback() || ip.is_multicast())
}
