//! The hubs of a simulated cluster (a world), each with its clients. Every world has a first hub, and some have a
//! second one that is created and deleted.
//!
//! Operators at all nodes work towards a common [`Goal`]. A command of unknown outcome may take effect at any later
//! time, so hubs are discovered in the nodes' meta states and not taken from the responses.

mod operator;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use roost_cluster::{FIRST_HUB, HubDefinition};
use roost_model::{HubId, Incarnation, NodeId};

use self::operator::Goal;
use super::history::{Operation, Outcome};
use super::node::SimNode;
use super::plan::PARTITIONS;
use super::random::Random;
use super::workload::{Workload, new_processes};
use super::world::World;
use super::{invariant, plan};

/// Percentage of worlds that get a second hub.
const SECOND_HUB_PERCENT: u64 = 20;
/// The interval between scans of the meta states, in milliseconds.
const DISCOVER_EVERY: u64 = 10;
/// The maximum time in milliseconds until the scheduled deletion of a hub that is created after the faults have ended.
const SHORT_LIFE: u64 = 500;

/// When the second hub is created and deleted.
#[derive(Debug, Clone, Copy)]
pub(super) struct Schedule {
    pub(super) partitions: u16,
    /// Milliseconds from cluster formation until the operators start creating the hub.
    pub(super) created_after: u64,
    /// Milliseconds from its creation until operators delete it.
    pub(super) deleted_after: Option<u64>,
    /// Whether a hub with the same name is created again after a deletion.
    pub(super) recreated: bool,
}

/// All hubs that a world has or had.
#[derive(Debug)]
pub(super) struct SimHubs {
    seed: u64,
    hubs: BTreeMap<HubId, SimHub>,
    second: Option<(Schedule, HubDefinition)>,
    /// The simulated time at which the second hub is next created.
    create_at: Option<u64>,
    /// The simulated time of the next deletion, and the hub to delete.
    delete_at: Option<(u64, HubId)>,
    goal: Arc<Mutex<Goal>>,
    /// The node processes in which an operator task has been started.
    operator_processes: BTreeMap<NodeId, Incarnation>,
    /// Violations that were found in meta states.
    pub(super) violations: BTreeSet<String>,
}

/// One hub and its clients.
#[derive(Debug)]
pub(super) struct SimHub {
    pub(super) id: HubId,
    pub(super) partitions: u16,
    pub(super) retention: Duration,
    pub(super) workload: Workload,
    /// The simulated time at which the operators started deleting the hub.
    deleted_at: Option<u64>,
}

// === impl Schedule ===

impl Schedule {
    /// Draws the schedule for a run of `duration`. Returns `None` if the run has only one hub.
    pub(super) fn draw(seed: u64, duration: Duration) -> Option<Schedule> {
        let mut random = Random::new(seed, "hubs");
        let duration = duration.as_millis() as u64;
        random.chance(SECOND_HUB_PERCENT).then(|| {
            let created_after = if random.chance(40) {
                0
            } else {
                random.between(0, duration * 2 / 3)
            };
            Schedule {
                partitions: random.between(1, 3) as u16,
                created_after,
                deleted_after: random
                    .chance(50)
                    .then(|| random.between(0, duration - created_after)),
                recreated: random.chance(70),
            }
        })
    }
}

// === impl SimHubs ===

impl SimHubs {
    /// The hubs of a world whose cluster has just been formed.
    pub(super) fn new(
        seed: u64,
        world: &World,
        schedule: Option<Schedule>,
    ) -> anyhow::Result<SimHubs> {
        let first = SimHub {
            id: FIRST_HUB,
            partitions: PARTITIONS,
            retention: world.conditions.retention,
            workload: Workload::new(seed, FIRST_HUB, world.history().clone(), schedule.is_some()),
            deleted_at: None,
        };
        let hub = schedule.map(|schedule| plan::second_hub(schedule.partitions));
        Ok(SimHubs {
            seed,
            hubs: BTreeMap::from([(FIRST_HUB, first)]),
            second: schedule.zip(hub.transpose()?),
            create_at: schedule.map(|schedule| world.time.now() + schedule.created_after),
            delete_at: None,
            goal: Arc::default(),
            operator_processes: BTreeMap::new(),
            violations: BTreeSet::new(),
        })
    }

    /// The hub that the cluster was formed with.
    pub(super) fn first(&self) -> &SimHub {
        &self.hubs[&FIRST_HUB]
    }

    /// All hubs in the order of their creation, deleted ones included.
    pub(super) fn all(&self) -> impl Iterator<Item = &SimHub> {
        self.hubs.values()
    }

    /// The hubs that are not deleted.
    pub(super) fn existing(&self) -> impl Iterator<Item = &SimHub> {
        self.all().filter(|hub| !hub.is_deleted())
    }

    /// Follows the schedule and registers devices, but starts no other clients. Returns whether the devices are
    /// registered in every hub.
    pub(super) fn set_up(&mut self, world: &World) -> bool {
        self.follow_schedule(world);
        let mut is_set_up = !self.goal.lock().create;
        for hub in self.hubs.values_mut().filter(|hub| !hub.is_deleted()) {
            is_set_up &= hub.workload.set_up(world);
        }
        is_set_up
    }

    /// Follows the schedule, and starts the clients of new hubs and new processes.
    pub(super) fn follow(&mut self, world: &World) {
        self.follow_schedule(world);
        for hub in self.hubs.values_mut() {
            hub.workload.follow(world);
        }
    }

    /// Brings a pending deletion forward, so that the run does not have to wait for it after the faults have ended.
    pub(super) fn shorten_schedule(&mut self, world: &World) {
        if let Some((at, _)) = &mut self.delete_at {
            *at = world.time.now();
        }
        if let Some((schedule, _)) = &mut self.second {
            schedule.deleted_after = schedule.deleted_after.map(|after| after.min(SHORT_LIFE));
        }
    }

    /// Whether the schedule is complete, and every living hub has its devices.
    pub(super) fn is_settled(&self) -> bool {
        let is_pending =
            self.create_at.is_some() || self.delete_at.is_some() || self.goal.lock().create;
        !is_pending && self.existing().all(|hub| hub.workload.is_set_up())
    }

    /// Returns the number of clients that are still running, across all hubs.
    pub(super) fn clients(&self) -> u64 {
        self.all().map(|hub| hub.workload.clients()).sum()
    }

    /// Instructs the operators to delete a hub, and to create it again if the schedule says so.
    pub(super) fn delete(&mut self, world: &World, id: HubId) {
        if let (Some(hub), Some((schedule, _))) = (self.hubs.get_mut(&id), &self.second) {
            hub.deleted_at = Some(world.time.now());
            *self.goal.lock() = Goal {
                delete: Some(id),
                create: schedule.recreated,
            };
        }
    }

    /// Describes any state of deleted hubs that remains on running nodes.
    pub(super) fn leftovers(&self, world: &World) -> Vec<String> {
        let mut found = Vec::new();
        for hub in self.all().filter(|hub| hub.is_deleted()) {
            for (id, node) in world.nodes.iter().filter(|(id, _)| world.is_staying(**id)) {
                let left = invariant::leftovers(node, hub.id).join(", ");
                if !left.is_empty() {
                    found.push(format!(
                        "hub {} is deleted, and node {id} has {left}",
                        hub.id
                    ));
                }
            }
        }
        found
    }

    /// Starts an operator task in every new process.
    fn start_operators(&mut self, world: &World) {
        let Some((_, hub)) = &self.second else {
            return;
        };
        for (node, services) in new_processes(world, FIRST_HUB, &mut self.operator_processes) {
            let goal = Arc::clone(&self.goal);
            let history = world.history().clone();
            node.spawn(operator::run(services, goal, hub.clone(), history));
        }
    }

    fn follow_schedule(&mut self, world: &World) {
        let Some((schedule, _)) = self.second else {
            return;
        };
        let now = world.time.now();
        if self.create_at.take_if(|at| *at <= now).is_some() {
            self.goal.lock().create = true;
        }
        if let Some((_, hub)) = self.delete_at.take_if(|(at, _)| *at <= now) {
            self.delete(world, hub);
        }
        self.start_operators(world);
        if now.is_multiple_of(DISCOVER_EVERY) {
            self.discover(world, schedule);
        }
    }

    fn discover(&mut self, world: &World, schedule: Schedule) {
        for services in world.nodes.values().filter_map(SimNode::services) {
            let meta = services.hubs.cluster().meta().borrow().clone();
            self.violations.extend(invariant::check_meta(&meta));
            for id in meta.hubs.keys() {
                if !self.hubs.contains_key(id) {
                    self.add(world, *id, schedule);
                }
            }
        }
    }

    fn add(&mut self, world: &World, id: HubId, schedule: Schedule) {
        let history = world.history().for_hub(id);
        history.note(format_args!(
            "created with {} partitions",
            schedule.partitions
        ));
        self.goal.lock().create = false;
        if self.hubs.len() == 1 {
            self.delete_at = schedule
                .deleted_after
                .map(|after| (world.time.now() + after, id));
        }
        let hub = SimHub {
            id,
            partitions: schedule.partitions,
            retention: plan::FOREVER,
            workload: Workload::new(self.seed, id, history, true),
            deleted_at: None,
        };
        self.hubs.insert(id, hub);
    }
}

// === impl SimHub ===

impl SimHub {
    /// Returns whether the hub has been deleted or is being deleted.
    pub(super) fn is_deleted(&self) -> bool {
        self.deleted_at.is_some()
    }

    /// Returns the operations of the hub's clients. A refusal during the hub's deletion counts as an unknown outcome,
    /// because the deletion also fails calls whose writes were already applied.
    pub(super) fn operations(&self) -> Vec<Operation> {
        let mut operations = self.workload.history().operations();
        for operation in &mut operations {
            let is_late = self
                .deleted_at
                .is_some_and(|at| operation.answered_at >= at);
            if is_late && matches!(operation.outcome, Outcome::Refused(_)) {
                operation.outcome = Outcome::Unknown;
            }
        }
        operations
    }

    /// Appends the hub's id to each violation message.
    pub(super) fn label(&self, violations: Vec<String>) -> impl Iterator<Item = String> {
        violations
            .into_iter()
            .map(|violation| format!("{violation} (hub {})", self.id))
    }
}
