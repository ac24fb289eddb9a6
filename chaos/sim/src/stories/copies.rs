//! Snapshots that are interrupted around trims, rollbacks and restores. Events are incompressible and of one size, so
//! the received bytes show how many were sent.

use bytes::Bytes;
use roost_cluster::{MetaCommand, RaftTimings, partition_group};
use roost_engine::{GroupId, SeededSiteBug};
use roost_model::{Event, MessageSource, SequenceNumber};
use roost_partition::{Reader, TrimEvents};

use super::counters::Counters;
use super::leadership::leader_among;
use super::restores::{Backup, erase};
use super::*;
use crate::nemesis::Fault;
use crate::random::Random;
use crate::{invariant, plan};

const SENDERS: [NodeId; 2] = [NodeId(1), NodeId(2)];
const RECEIVER: NodeId = NodeId(3);
/// A page of a copy has five such events.
const EVENT_BYTES: u64 = 64_000;
const ENTRIES_KEPT: u64 = 8;
const RECEIVED_BYTES: &str = "roost_raft_snapshot_received_bytes_total";
/// The environment variable that plants the seeded bug.
const PLANT_BUG: &str = "PLANT_UNCOMPARED_RANGE";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Interruption {
    CutLink,
    KillSender,
    KillReceiver,
}

/// A cluster with short logs, in which one device sends events.
struct Story {
    world: World,
    workload: Workload,
    random: Random,
    /// The bodies of the acknowledged events that the hub must still have.
    expected: Vec<Bytes>,
}

fn partition() -> PartitionId {
    partition_of(&device().device, PARTITIONS)
}

fn reader(world: &World, node: NodeId) -> Option<Reader> {
    let hub = world.nodes[&node].services()?.system.cluster_hub();
    Some(hub.partition(partition())?.reader().clone())
}

/// Returns the end of the receiver's own and staged events.
fn held_end(world: &World) -> Option<SequenceNumber> {
    Some(reader(world, RECEIVER)?.held_events().unwrap().range()?.end)
}

impl Story {
    /// Stores some events on all nodes, and stops the receiver.
    fn new(seed: u64, name: &str) -> Story {
        let mut world = unstarted((1..=NODES).collect(), Conditions::defaults(), seed, name);
        for node in world.nodes.values_mut() {
            node.set_raft_timings(RaftTimings {
                flush_interval: Duration::from_secs(1),
                snapshot_after: 1,
                log_entries_kept: ENTRIES_KEPT,
                log_bytes_for_absent: 0,
                ..RaftTimings::default()
            });
        }
        let (world, workload) = with_devices(started(world), seed);
        let mut story = Story {
            world,
            workload,
            random: Random::new(seed, "bodies"),
            expected: Vec::new(),
        };
        story.wait_for("the newest level", World::is_at_newest_level);
        story.send(16);
        story.world.crash(RECEIVER, Loss::Nothing).unwrap();
        story.start_senders();
        story
    }

    fn wait_for(&mut self, what: &str, condition: impl Fn(&World) -> bool) {
        let is_met = self.world.run_until(LIMIT, |world| condition(world));
        assert!(is_met.unwrap(), "timed out waiting for {what}");
    }

    fn leader(&mut self, id: PartitionId) -> (NodeId, u64) {
        self.wait_for("a leader", |world| {
            leader_among(world, &SENDERS, id).is_some()
        });
        leader_among(&self.world, &SENDERS, id).unwrap()
    }

    fn start_senders(&mut self) {
        for node in SENDERS {
            self.world.start(node).unwrap();
        }
        self.leader(partition());
        // Time for the other groups' elections.
        advance_time(&mut self.world, 4_000);
    }

    /// Commits an idempotent operation.
    fn commit(&mut self, id: PartitionId, change: &Operation) {
        let is_committed = (0..100).any(|attempt| {
            advance_time(&mut self.world, attempt);
            let ((leader, term), change) = (self.leader(id), change.clone());
            command(&mut self.world, leader.get(), |cluster| async move {
                let replica = cluster.first_hub().partition(id).unwrap();
                replica.propose_operation(term, change).await.is_ok()
            })
        });
        assert!(is_committed, "{change:?}");
    }

    /// Sends events one at a time, so that each is a batch of its own.
    fn send(&mut self, count: usize) {
        let bodies = Vec::from_iter((0..count).map(|number| {
            let mut body = format!("{number} ").into_bytes();
            for _ in 0..EVENT_BYTES / 8 {
                body.extend(self.random.between(0, u64::MAX).to_le_bytes());
            }
            Bytes::from(body)
        }));
        self.expected.extend_from_slice(&bodies);
        let slot = self.workload.attach(&self.world.nodes[&SENDERS[0]], 0);
        self.wait_for("a session", |_| slot.lock().is_some());
        let session = slot.lock().take().unwrap();
        command(&mut self.world, 1, |_| async move {
            for body in bodies {
                let event = Event {
                    body,
                    ..Event::default()
                };
                session.send(event).await.unwrap().await.unwrap();
            }
        });
        // Time for the followers to apply them.
        advance_time(&mut self.world, 1_000);
    }

    /// Sends events, and lets the senders purge all that any of their logs has had until then.
    fn send_and_purge(&mut self, count: usize) {
        self.send(count);
        let partitions = || (0..PARTITIONS).map(PartitionId);
        // Both operations are logged, and change nothing.
        let trim = Operation::from(TrimEvents {
            before: SequenceNumber::FIRST,
        });
        for _ in 0..4 * ENTRIES_KEPT {
            partitions().for_each(|id| self.commit(id, &trim));
            command(&mut self.world, 1, |cluster| async move {
                let (node, address) = (NodeId(1), plan::address(1).to_string());
                let join = MetaCommand::Join { node, address };
                while cluster.propose_meta(join.clone()).await.is_err() {}
            });
        }
        let groups = partitions().map(|id| partition_group(FIRST_HUB, id));
        for group in groups.chain([GroupId(0)]) {
            for node in SENDERS {
                self.wait_for("a purge", |world| {
                    let log = world.nodes[&node]
                        .storage()
                        .unwrap()
                        .log()
                        .group(group)
                        .unwrap();
                    log.last_index() <= log.first_index().map(|first| first + 2 * ENTRIES_KEPT)
                });
            }
        }
    }

    fn trim(&mut self, before: SequenceNumber) {
        let kept = self.bodies(SENDERS[0], before).len();
        self.expected.drain(..self.expected.len() - kept);
        self.commit(partition(), &Operation::from(TrimEvents { before }));
        // Time for an attempt with an earlier snapshot to fail.
        advance_time(&mut self.world, 4_000);
    }

    /// Returns the telemetry in a node's replica, starting at `from`.
    fn bodies(&self, node: NodeId, from: SequenceNumber) -> Vec<Bytes> {
        let reader = reader(&self.world, node).unwrap();
        let mut bodies = Vec::new();
        for batch in reader.events(from, 1_000, usize::MAX).unwrap() {
            for (_, record) in batch.iter().map(Result::unwrap) {
                if record.source() == MessageSource::Telemetry {
                    bodies.push(record.event().unwrap().body);
                }
            }
        }
        bodies
    }

    /// Lets the receiver return, and runs until `condition` holds. That takes the size of the snapshots received so far,
    /// in events, which is also the result.
    fn receive_until(&mut self, what: &str, condition: impl Fn(&World, u64) -> bool) -> u64 {
        let counters = Counters::default();
        let received = || counters.get(RECEIVED_BYTES) / EVENT_BYTES;
        self.world.network.heal();
        self.world.start(RECEIVER).unwrap();
        metrics::with_local_recorder(&counters, || {
            self.wait_for(what, |world| condition(world, received()));
        });
        received()
    }

    /// Interrupts a copy after two pages, and leaves the receiver isolated. Returns the end of the events that it holds.
    fn interrupt(&mut self, interruption: Interruption) -> SequenceNumber {
        self.receive_until("two pages", |_, received| received >= 10);
        let before = held_end(&self.world);
        let (sender, _) = self.leader(partition());
        Fault::Isolate { node: RECEIVER }
            .install(&mut self.world)
            .unwrap();
        match interruption {
            Interruption::CutLink => {
                self.world.network.reset_connection(sender, RECEIVER);
                self.world.network.reset_connection(RECEIVER, sender);
            }
            Interruption::KillSender => self.world.crash(sender, Loss::Nothing).unwrap(),
            Interruption::KillReceiver => self.world.crash(RECEIVER, Loss::Nothing).unwrap(),
        }
        if interruption == Interruption::KillReceiver {
            // It loses these pages, but not those of earlier attempts.
            return before.unwrap();
        }
        self.wait_for("staged events", |world| held_end(world) != before);
        self.start_senders();
        let end = held_end(&self.world).unwrap();
        assert!(
            !self.bodies(sender, end).is_empty(),
            "all events have arrived"
        );
        end
    }

    /// Completes the copy, which must send exactly the events from `first` on, and checks all replicas.
    fn assert_copies_from(&mut self, first: SequenceNumber) {
        let received = self.receive_until("replicas in sync", |world, _| {
            invariant::replicas_are_in_sync(world, FIRST_HUB, PARTITIONS)
        });
        assert_eq!(
            invariant::check_replicas(&self.world, FIRST_HUB, true),
            [""; 0]
        );
        let stored = self.bodies(RECEIVER, SequenceNumber::FIRST);
        assert!(
            stored == self.expected,
            "these are not the acknowledged events"
        );
        assert_eq!(received, self.bodies(RECEIVER, first).len() as u64);
    }

    /// Lets the receiver `copy` events that the senders then lose in a rollback, and replace by others. Their logs are
    /// purged, so that only the events show the divergence. Returns the first sequence number that was used twice.
    fn diverge(&mut self, copy: impl FnOnce(&mut Story, SequenceNumber)) -> SequenceNumber {
        // The senders would refuse the receiver if their rollback also undid one of its starts.
        self.receive_until("replicas in sync", |world, _| {
            invariant::replicas_are_in_sync(world, FIRST_HUB, PARTITIONS)
        });
        Fault::Isolate { node: RECEIVER }
            .install(&mut self.world)
            .unwrap();
        self.start_senders();
        let first = reader(&self.world, SENDERS[0]).unwrap().bounds().next;
        let shared = self.expected.len();
        for node in SENDERS {
            self.world.nodes[&node].take_image().unwrap();
        }
        self.send_and_purge(30);
        copy(self, first);
        self.world.crash(RECEIVER, Loss::Unsynced).unwrap();
        for node in SENDERS {
            self.world
                .nodes
                .get_mut(&node)
                .unwrap()
                .roll_back()
                .unwrap();
        }
        self.expected.truncate(shared);
        // Two rounds take every group past the receiver's term and index. It would otherwise be fenced.
        for _ in 0..2 {
            for node in SENDERS {
                self.world.crash(node, Loss::Nothing).unwrap();
            }
            self.start_senders();
            self.send_and_purge(18);
        }
        first
    }
}

#[test]
fn a_copy_continues_after_each_kind_of_interruption_and_a_trim() {
    let _in_place = InPlace::enter();
    let mut story = Story::new(1, "copy-resumes");
    story.send_and_purge(50);
    let first = story.interrupt(Interruption::CutLink);
    // This trims all of the receiver's own events, and some staged ones.
    story.trim(SequenceNumber(first.get() - 4));
    let second = story.interrupt(Interruption::KillSender);
    assert!(second.get() >= first.get() + 10, "{first}, then {second}");
    assert_eq!(story.interrupt(Interruption::KillReceiver), second);
    story.assert_copies_from(second);
}

#[test]
fn a_copy_starts_again_when_all_held_events_are_trimmed() {
    let _in_place = InPlace::enter();
    let mut story = Story::new(2, "copy-trimmed");
    story.send_and_purge(50);
    let trimmed = story.interrupt(Interruption::KillSender);
    story.trim(trimmed.next());
    let end = story.interrupt(Interruption::CutLink);
    let held = reader(&story.world, RECEIVER).unwrap().held_events();
    assert_eq!(held.unwrap().range(), Some(trimmed.next()..end));
    assert_eq!(story.interrupt(Interruption::KillReceiver), end);
    story.assert_copies_from(end);
}

#[test]
fn a_copy_continues_across_the_gap_that_a_restore_leaves() {
    let _in_place = InPlace::enter();
    let mut story = Story::new(3, "copy-restored");
    let backup = Backup::take(&mut story.world);
    for node in (1..=NODES).map(NodeId) {
        story.world.crash(node, Loss::Nothing).unwrap();
        erase(&story.world.nodes[&node]);
    }
    backup.restore(&story.world.nodes[&SENDERS[0]]);
    story.start_senders();
    story.send(30);
    story.wait_for("the second replica", |world| {
        let [first, second] = SENDERS.map(|node| reader(world, node)?.position());
        first == second
    });
    story.interrupt(Interruption::KillSender);
    let end = story.interrupt(Interruption::CutLink);
    assert!(
        story.bodies(SENDERS[0], end).len() < 30,
        "{end} is before the gap"
    );
    story.assert_copies_from(end);
}

#[test]
fn applied_events_are_replaced_after_a_rollback() {
    let _in_place = InPlace::enter();
    let mut story = Story::new(4, "copy-applied");
    let diverged = story.diverge(Story::assert_copies_from);
    let end = story.interrupt(Interruption::CutLink);
    assert!(end < diverged, "the copy has not started again");
    story.assert_copies_from(end);
}

#[test]
fn staged_events_are_replaced_after_a_rollback() {
    if std::env::var_os(PLANT_BUG).is_some() {
        SeededSiteBug::UncomparedRange.plant();
    }
    let _in_place = InPlace::enter();
    let mut story = Story::new(5, "copy-staged");
    let diverged = story.diverge(|story, first| {
        assert!(story.interrupt(Interruption::CutLink) > first);
    });
    story.assert_copies_from(diverged);
}

/// Runs the story above in a process of its own, because a seeded bug affects all threads.
#[test]
fn a_range_that_is_reused_without_comparing_it_is_found() {
    let output = std::process::Command::new(std::env::current_exe().unwrap())
        .args(["staged_events_are_replaced_after_a_rollback", "--nocapture"])
        .env(PLANT_BUG, "1")
        .output()
        .unwrap();
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(
        errors.contains("differs at nodes 1 and 3"),
        "{}: {errors}",
        output.status
    );
}
