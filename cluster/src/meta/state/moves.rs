//! The rules for placing and moving hubs.

use std::collections::BTreeSet;

use roost_model::{HubId, NodeId, PartitionId};

use super::MetaState;
use crate::meta::command::PlacementCommand;
use crate::meta::outcome::{MetaOutcome, MetaRejection};
use crate::meta::placement::Load;
use crate::meta::records::{Move, MovePhase};

impl MetaState {
    /// Returns the hub's ongoing move, if any.
    pub fn move_of(&self, hub: HubId) -> Option<&Move> {
        self.moving.as_ref().filter(|moving| moving.hub == hub)
    }

    /// The nodes that get a partition's log: its replicas, then those that a move copies it to or from.
    pub(crate) fn members(&self, hub: HubId, partition: PartitionId) -> Vec<NodeId> {
        let replicas = self.replicas(hub, partition);
        let learners = self
            .move_of(hub)
            .and_then(|moving| moving.learners.get(usize::from(partition.get())));
        let learners = learners.into_iter().flatten();
        let extra = learners.filter(|node| !replicas.contains(node));
        replicas.iter().chain(extra).copied().collect()
    }

    /// Returns a hub's nodes: the nodes to which it is confined, and any substitutes for removed ones.
    pub(crate) fn nodes_of(&self, hub: HubId) -> BTreeSet<NodeId> {
        let placed = self.hubs.get(&hub).map(|hub| &hub.placement);
        let placed: BTreeSet<_> = placed.into_iter().flatten().flatten().collect();
        let home = self.homes.get(&hub);
        let hosts_hub =
            |node: &&NodeId| home.is_none_or(|home| home.contains(node)) || placed.contains(node);
        self.nodes.keys().filter(hosts_hub).copied().collect()
    }

    /// Returns whether a move to `to` would only change the hub's home, because it is already on exactly these nodes.
    pub(crate) fn would_only_confine(&self, hub_id: HubId, to: &BTreeSet<NodeId>) -> bool {
        let is_valid_home = self
            .hubs
            .get(&hub_id)
            .is_some_and(|hub| self.check_home(to, hub.replication).is_ok());
        is_valid_home
            && self.move_of(hub_id).is_none()
            && *to == self.nodes_of(hub_id)
            && self.homes.get(&hub_id) != Some(to)
    }

    pub(super) fn change_placement(
        &mut self,
        change: PlacementCommand,
    ) -> Result<MetaOutcome, MetaRejection> {
        match change {
            PlacementCommand::Weigh(usage) => self.usage = usage,
            PlacementCommand::CreateHubOn(hub, home) => return self.create_hub(*hub, home),
            PlacementCommand::BeginMove { hub, to, rate } => self.begin_move(hub, to, rate)?,
            PlacementCommand::EndPhase { id, phase } => self.end_phase(id, phase)?,
            PlacementCommand::AbortMove(hub) => {
                match self.move_of(hub).ok_or(MetaRejection::NotMoving)?.phase {
                    MovePhase::Copying => self.moving = None,
                    _ => return Err(MetaRejection::MoveHasSwitched),
                }
            }
            PlacementCommand::CreateNumberedHub {
                definition: hub,
                home,
                first_event,
            } => {
                return self.create_numbered_hub(*hub, home, first_event);
            }
            PlacementCommand::SetHome(hub, home) => self.confine(hub, home)?,
            PlacementCommand::SetRate(hub, rate) => {
                let moving = self.moving.as_mut().filter(|moving| moving.hub == hub);
                moving.ok_or(MetaRejection::NotMoving)?.rate = rate;
            }
        }
        Ok(self.next_revision())
    }

    fn begin_move(
        &mut self,
        hub: HubId,
        to: BTreeSet<NodeId>,
        rate: u64,
    ) -> Result<(), MetaRejection> {
        let record = self.hubs.get(&hub).ok_or(MetaRejection::UnknownHub)?;
        if let Some(name) = self
            .moving
            .as_ref()
            .and_then(|other| self.hub_name(other.hub))
        {
            return Err(MetaRejection::AnotherMove(name.to_string()));
        }
        self.check_home(&to, record.replication)?;
        let is_unchanged = if to.is_empty() {
            !self.homes.contains_key(&hub)
        } else {
            to == self.nodes_of(hub)
        };
        if is_unchanged {
            return Err(MetaRejection::AlreadyThere);
        }
        let others = self.load_without(Some(hub));
        let weight = self.usage.weight(hub);
        self.moving = Some(Move {
            id: self.revision + 1,
            hub,
            learners: others.plan(&record.placement, &to, record.replication, weight),
            to,
            rate,
            phase: MovePhase::Copying,
        });
        Ok(())
    }

    /// Confines a hub to the nodes in `home`, which must already be its nodes.
    fn confine(&mut self, hub: HubId, home: BTreeSet<NodeId>) -> Result<(), MetaRejection> {
        self.settings_mut(hub)?;
        if self.homes.get(&hub) != Some(&home) && !self.would_only_confine(hub, &home) {
            return Err(MetaRejection::PreconditionFailed);
        }
        self.set_home(hub, home);
        Ok(())
    }

    fn end_phase(&mut self, id: u64, phase: MovePhase) -> Result<(), MetaRejection> {
        let current = self
            .moving
            .take_if(|moving| (moving.id, moving.phase) == (id, phase));
        let mut moving = current.ok_or(MetaRejection::NotMoving)?;
        moving.phase = match phase {
            MovePhase::Copying => {
                if let Some(record) = self.hubs.get_mut(&moving.hub) {
                    std::mem::swap(&mut record.placement, &mut moving.learners);
                }
                self.set_home(moving.hub, moving.to.clone());
                MovePhase::Switching
            }
            MovePhase::Switching => MovePhase::Addresses,
            MovePhase::Addresses => return Ok(()),
        };
        self.moving = Some(moving);
        Ok(())
    }

    pub(crate) fn check_home(
        &self,
        home: &BTreeSet<NodeId>,
        copies: u8,
    ) -> Result<(), MetaRejection> {
        if let Some(unknown) = home.iter().find(|node| !self.nodes.contains_key(node)) {
            return Err(MetaRejection::UnknownNode(*unknown));
        }
        match home.len() {
            nodes @ 1.. if nodes < copies.into() => {
                Err(MetaRejection::TooFewNodes { copies, nodes })
            }
            _ => Ok(()),
        }
    }

    pub(super) fn set_home(&mut self, hub: HubId, home: BTreeSet<NodeId>) {
        if home.is_empty() {
            self.homes.remove(&hub)
        } else {
            self.homes.insert(hub, home)
        };
    }

    /// Returns the load on each node from all hubs except `hub`.
    pub(super) fn load_without(&self, hub: Option<HubId>) -> Load {
        let mut load = self.empty_load();
        for (id, other) in self.hubs.iter().filter(|(id, _)| Some(**id) != hub) {
            load.add(&other.placement, self.usage.weight(*id));
        }
        load
    }

    fn empty_load(&self) -> Load {
        Load::new(self.nodes.keys().copied(), self.usage.full.clone())
            .with_topology(self.topology.clone())
    }

    /// Replans every hub for the current nodes, counting the load of the hubs planned before it. Confined hubs go
    /// first, since they have fewer options.
    pub(crate) fn place(&mut self) {
        let mut load = self.empty_load();
        let anywhere = BTreeSet::new();
        let mut hubs = Vec::from_iter(&mut self.hubs);
        hubs.sort_by_key(|(id, _)| !self.homes.contains_key(id));
        for (id, hub) in hubs {
            let home = self.homes.get(id).unwrap_or(&anywhere);
            let weight = self.usage.weight(*id);
            hub.placement = load.plan(&hub.placement, home, hub.replication, weight);
            match self.moving.as_mut().filter(|moving| moving.hub == *id) {
                Some(moving) if moving.phase == MovePhase::Copying => {
                    moving.learners =
                        load.plan(&moving.learners, &moving.to, hub.replication, weight);
                    // Invalidate pending `EndPhase` commands, which may be based on the old learners.
                    self.revision += 1;
                    moving.id = self.revision;
                }
                Some(moving) => {
                    for learners in &mut moving.learners {
                        learners.retain(|node| self.nodes.contains_key(node));
                    }
                }
                None => {}
            }
            load.add(&hub.placement, weight);
        }
    }
}
