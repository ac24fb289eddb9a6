//! The steps of a restore or a rescue in the wrong order, which leave two clusters under one name.

use std::collections::BTreeSet;
use std::fs;

use bytes::Bytes;
use roost_actors::IdentityDraft;
use roost_cluster::recovery::{Rescue, Restore};
use roost_cluster::{BackupPart, ClusterSettings, HubRecord};
use roost_partition::PartitionBackup;

use super::*;
use crate::plan;
use crate::random::Random;

const ALL: [u64; 3] = [1, 2, 3];
/// How often every node tries a write, in milliseconds.
const WRITE_INTERVAL: u64 = 250;
/// How long two nodes may take to meet, in milliseconds: a dial that times out, a backoff, and the next dial.
const TIME_TO_MEET: u64 = 3_500;
/// Longer than a rescued node waits before it tells a single lost node to exit.
const PAST_REMOVAL_DELAY: Duration = Duration::from_secs(15);

/// What a node's data folder holds when it is started.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Data {
    Old,
    Empty,
    Restored,
    Rescued,
}

/// An acknowledged creation of a device.
#[derive(Debug, Clone)]
struct Write {
    cluster: u128,
    sent_at: u64,
    device: Identity,
}

/// A cluster that was backed up and then stopped.
struct Site {
    world: World,
    seed: u64,
    backup: Backup,
    writes: Arc<Mutex<Vec<Write>>>,
}

impl Site {
    fn new(seed: u64, name: &str) -> Site {
        let mut world = formed(seed, name);
        world.keeps_removed_nodes = true;
        advance_time(&mut world, 2_000);
        let backup = Backup::take(&mut world);
        let mut site = Site {
            world,
            seed,
            backup,
            writes: Arc::default(),
        };
        site.stop(&ALL);
        site
    }

    /// Prepares the data folders of nodes 1, 2 and 3, which must be stopped.
    fn prepare(&mut self, data: [Data; 3]) {
        for (id, data) in ALL.into_iter().zip(data) {
            self.prepare_node(id, data);
        }
    }

    fn prepare_node(&mut self, id: u64, data: Data) {
        let node = &self.world.nodes[&NodeId(id)];
        match data {
            Data::Old => {}
            Data::Empty => erase(node),
            Data::Restored => self.backup.restore(node),
            Data::Rescued => {
                let rescue = Rescue::inspect(&settings(node), &node.current_folder(), &[]).unwrap();
                block_on(rescue.commit(self.backup.record.at)).unwrap();
            }
        }
    }

    fn start(&mut self, nodes: &[u64]) {
        for id in nodes {
            self.world.start(NodeId(*id)).unwrap();
        }
    }

    fn stop(&mut self, nodes: &[u64]) {
        for id in nodes {
            self.world.crash(NodeId(*id), Loss::Nothing).unwrap();
        }
    }

    fn isolate(&self, node: u64) {
        for other in ALL.into_iter().filter(|other| *other != node) {
            self.world.network.block(NodeId(node), NodeId(other), true);
            self.world.network.block(NodeId(other), NodeId(node), true);
        }
    }

    /// Returns the id of a node's cluster, if the node runs and has one.
    fn cluster_id(&self, node: u64) -> Option<u128> {
        self.world.nodes[&NodeId(node)].services()?;
        meta(&self.world, node).cluster
    }

    /// Lets every running node try writes for a while. Returns the clusters that have acknowledged one of them.
    fn write_for(&mut self, milliseconds: u64) -> BTreeSet<u128> {
        let begin = self.world.time.now();
        while self.world.time.now() < begin + milliseconds {
            let sent_at = self.world.time.now();
            for node in self.world.nodes.values() {
                let Some(services) = node.services().cloned() else {
                    continue;
                };
                let device: Identity = format!("n{}-{sent_at}", node.id()).parse().unwrap();
                let writes = self.writes.clone();
                node.spawn(async move {
                    let draft = IdentityDraft::new(device.clone());
                    if services.edge.client().create_identity(draft).await.is_ok() {
                        let cluster = services.system.cluster().meta().borrow().cluster.unwrap();
                        writes.lock().push(Write {
                            cluster,
                            sent_at,
                            device,
                        });
                    }
                });
            }
            advance_time(&mut self.world, WRITE_INTERVAL);
        }
        let writes = self.writes.lock();
        let recent = writes.iter().filter(|write| write.sent_at >= begin);
        recent.map(|write| write.cluster).collect()
    }

    /// Checks that exactly the cluster of `node` acknowledges writes, and that it has all that it has acknowledged.
    fn assert_serves_alone(&mut self, node: u64) {
        let is_ready = |world: &mut World| world.nodes[&NodeId(node)].is_ready();
        assert!(
            self.world.run_until(LIMIT, is_ready).unwrap(),
            "seed {}",
            self.seed
        );
        let id = self.cluster_id(node).unwrap();
        assert_eq!(
            self.write_for(2_000),
            BTreeSet::from([id]),
            "seed {}",
            self.seed
        );
        let writes = self.writes.lock().clone();
        let edge = self.world.nodes[&NodeId(node)]
            .services()
            .unwrap()
            .edge
            .clone();
        command(&mut self.world, node, |_| async move {
            for write in writes.into_iter().filter(|write| write.cluster == id) {
                edge.client().identity(&write.device).await.unwrap();
            }
        });
    }

    /// Checks that `node` keeps running for longer than a lost node would.
    fn assert_keeps_running(&mut self, node: u64) {
        let has_exited = |world: &mut World| !world.nodes[&NodeId(node)].is_running();
        assert!(
            !self
                .world
                .run_until(PAST_REMOVAL_DELAY, has_exited)
                .unwrap()
        );
    }

    fn problems(&mut self, node: u64) -> String {
        let survey = |cluster: Cluster| async move { cluster.first_hub().survey().await };
        command(&mut self.world, node, survey).problems.join("\n")
    }

    /// Checks that the status of `node` names the cluster of `other`, and does not take that node for a failed one.
    fn assert_names(&mut self, node: u64, other: u64) {
        let problems = self.problems(node);
        let id = format!("another cluster ({:032x})", self.cluster_id(other).unwrap());
        assert!(problems.contains(&id), "{problems}");
        for wrong in ["is down", "has joined and was never started"] {
            assert!(
                !problems.contains(&format!("node {other} {wrong}")),
                "{problems}"
            );
        }
    }
}

/// A backup of the first hub.
pub(super) struct Backup {
    record: HubRecord,
    /// The chunks of each partition's rows, and the pages of its events.
    partitions: Vec<(Vec<Bytes>, Vec<Bytes>)>,
}

impl Backup {
    /// Reads an idle hub through node 1.
    pub(super) fn take(world: &mut World) -> Backup {
        let record = read_part(world, BackupPart::HubWithDocuments);
        let partitions = (0..PARTITIONS).map(PartitionId).map(|id| {
            let rows = read_part(world, BackupPart::Rows(id));
            let replica = cluster(world, 1).first_hub().partition(id).unwrap();
            let bounds = replica.reader().bounds();
            if bounds.is_empty() {
                return (rows, Vec::new());
            }
            let events = BackupPart::Events(id, bounds.begin..bounds.next);
            (rows, read_part(world, events))
        });
        Backup {
            record: HubRecord::from_bytes(&record[0]).unwrap(),
            partitions: partitions.collect(),
        }
    }

    /// Replaces the data of a stopped node.
    pub(super) fn restore(&self, node: &SimNode) {
        erase(node);
        let restore = Restore::begin(&node.current_folder()).unwrap();
        let mut partitions = Vec::new();
        for (id, (chunks, pages)) in (0..).map(PartitionId).zip(&self.partitions) {
            let mut partition = PartitionBackup::new(id);
            for chunk in chunks {
                let rows = partition.read_rows(chunk.clone()).unwrap();
                restore.write(FIRST_HUB, id, &rows).unwrap();
            }
            for page in pages {
                let rows = partition.read_events(page.clone()).unwrap();
                restore.write(FIRST_HUB, id, &rows).unwrap();
            }
            partitions.push(partition);
        }
        let hubs = vec![(self.record.clone(), partitions)];
        block_on(restore.commit(hubs, &settings(node), self.record.at)).unwrap();
    }
}

/// Empties the data folder of a stopped node.
pub(super) fn erase(node: &SimNode) {
    let dir = node.current_folder();
    fs::remove_dir_all(dir.parent().unwrap()).unwrap();
    fs::create_dir_all(&dir).unwrap();
}

/// Returns a node's settings for a recovery, which uses none that depend on the seed.
fn settings(node: &SimNode) -> ClusterSettings {
    plan::draw(0, node.id().get(), &ALL).unwrap().config
}

fn block_on<T>(task: impl Future<Output = T>) -> T {
    let runtime = tokio::runtime::Builder::new_current_thread().build();
    runtime.unwrap().block_on(task)
}

fn read_part(world: &mut World, part: BackupPart) -> Vec<Bytes> {
    command(world, 1, |cluster| async move {
        let mut receiver = cluster.first_hub().backup(part).await.unwrap();
        let mut chunks = Vec::new();
        while let Some(chunk) = receiver.recv().await.filter(|chunk| !chunk.is_empty()) {
            chunks.push(chunk);
        }
        chunks
    })
}

/// Starts nodes with random data in a random order, possibly with one of them cut off at first.
fn run_in_random_order(seed: u64) {
    let mut site = Site::new(seed, &format!("wrong-order-{seed}"));
    let mut random = Random::new(seed, "order");
    let kinds = [Data::Old, Data::Empty, Data::Restored, Data::Rescued];
    let mut data = [*random.pick(&kinds); 3];
    if random.chance(50) {
        data[0] = *random.pick(&kinds);
        data[1] = *random.pick(&kinds);
    }
    let recovered = *random.pick(&ALL);
    data[recovered as usize - 1] = *random.pick(&[Data::Restored, Data::Restored, Data::Rescued]);
    site.prepare(data);
    if random.chance(40) {
        site.isolate(*random.pick(&ALL));
    }
    let mut stopped = ALL.to_vec();
    while !stopped.is_empty() {
        let next = stopped.remove(random.between(0, stopped.len() as u64 - 1) as usize);
        site.start(&[next]);
        advance_time(&mut site.world, random.magnitude(1, 500));
        site.write_for(*random.pick(&[0, 0, 1_000, 4_000]));
    }
    site.world.network.heal();
    site.write_for(TIME_TO_MEET);
    let serving = site.write_for(6_000);
    assert!(
        serving.len() <= 1,
        "seed {seed}, {data:?}: two clusters serve"
    );

    // The operator keeps the cluster that serves, or else the recovered node's, and stops all other nodes.
    let kept = serving.first().copied().or(site.cluster_id(recovered));
    let (members, others): (Vec<u64>, Vec<u64>) = ALL
        .into_iter()
        .partition(|node| site.cluster_id(*node) == kept);
    site.stop(&others);
    site.assert_serves_alone(members[0]);
}

#[test]
fn two_clusters_never_acknowledge_writes_once_their_nodes_can_reach_each_other() {
    let _in_place = InPlace::enter();
    seeds(1..=16, 4).for_each(run_in_random_order);
}

#[test]
#[ignore = "takes minutes; `make chaos` runs it"]
fn two_clusters_never_acknowledge_writes_in_many_more_orders() {
    let _in_place = InPlace::enter();
    (17..=200).for_each(run_in_random_order);
}

#[test]
fn a_restored_node_waits_for_peers_that_were_started_too_early_and_then_becomes_established() {
    let _in_place = InPlace::enter();
    let mut site = Site::new(1, "early-peers");
    site.prepare([Data::Restored, Data::Empty, Data::Empty]);
    site.start(&[2, 3]);
    site.assert_serves_alone(2);
    let early = site.cluster_id(2).unwrap();

    site.start(&[1]);
    assert_eq!(site.write_for(8_000), BTreeSet::from([early]));
    site.assert_names(1, 2);
    site.assert_names(2, 1);

    site.stop(&[2, 3]);
    site.assert_serves_alone(1);

    // Node 2 joins, which makes a majority. Node 3 still has the other cluster's data.
    site.prepare_node(2, Data::Empty);
    site.start(&[2]);
    site.write_for(8_000);
    site.stop(&[1, 2]);
    site.start(&[3, 2, 1]);
    site.write_for(TIME_TO_MEET);
    site.assert_serves_alone(1);
    site.assert_names(1, 3);

    site.stop(&[3]);
    site.prepare_node(3, Data::Empty);
    site.start(&[3]);
    site.assert_serves_alone(3);
}

#[test]
fn a_restored_node_stops_when_the_old_cluster_returns_and_neither_loses_a_write() {
    let _in_place = InPlace::enter();
    let mut site = Site::new(2, "old-peers");
    site.prepare([Data::Restored, Data::Old, Data::Old]);
    site.start(&[1]);
    site.assert_serves_alone(1);
    site.start(&[2, 3]);
    site.assert_serves_alone(2);
    site.stop(&[2, 3]);
    site.assert_serves_alone(1);
    site.start(&[2, 3]);
    site.assert_serves_alone(3);
}

#[test]
fn nodes_that_were_recovered_separately_all_wait_until_one_is_left() {
    let _in_place = InPlace::enter();
    for data in [Data::Restored, Data::Rescued] {
        let mut site = Site::new(3, &format!("all-{data:?}"));
        site.prepare([data; 3]);
        site.start(&ALL);
        assert_eq!(site.write_for(8_000), BTreeSet::new());
        site.assert_names(1, 2);
        site.assert_names(1, 3);
        site.stop(&[1, 3]);
        site.assert_serves_alone(2);
    }
}

#[test]
fn a_rescued_node_gives_way_to_lost_nodes_that_have_had_a_quorum_until_all_are_stopped() {
    let _in_place = InPlace::enter();
    let mut site = Site::new(4, "rescued-by-mistake");
    site.prepare([Data::Old, Data::Old, Data::Rescued]);
    site.isolate(3);
    site.start(&ALL);
    site.write_for(6_000);
    assert_eq!(site.write_for(2_000).len(), 2);
    site.world.network.heal();
    site.write_for(TIME_TO_MEET);
    site.assert_serves_alone(1);
    site.assert_names(1, 3);
    site.assert_names(3, 1);

    // Node 1 has no quorum while node 2 restarts, and the rescued node restarts in that time too.
    site.stop(&[2]);
    site.assert_keeps_running(1);
    site.stop(&[3]);
    site.start(&[3]);
    site.assert_keeps_running(1);
    assert_eq!(site.write_for(2_000), BTreeSet::new());
    site.start(&[2]);
    // Node 1 remembers its last leaders, and so is ready once node 2 is linked. Elections wait for node 2's lease.
    let lease = roost_cluster::RaftTimings::default().election_max;
    site.write_for(lease.as_millis() as u64);
    site.assert_serves_alone(1);

    site.stop(&[1, 2]);
    site.assert_serves_alone(3);
}

#[test]
fn a_rescued_node_makes_a_single_lost_node_exit_but_not_two_that_start_together() {
    let _in_place = InPlace::enter();
    let mut site = Site::new(5, "lost-nodes-return");
    site.prepare([Data::Old, Data::Old, Data::Rescued]);
    site.start(&[3]);
    site.assert_serves_alone(3);
    let rescued = site.cluster_id(3).unwrap();

    site.start(&[1]);
    assert_eq!(site.write_for(4_000), BTreeSet::from([rescued]));
    let has_exited = |world: &mut World| !world.nodes[&NodeId(1)].is_running();
    assert!(site.world.run_until(LIMIT, has_exited).unwrap());
    site.assert_serves_alone(3);

    // Node 1 is restarted after each exit, so it now meets node 2.
    site.start(&[2]);
    site.write_for(TIME_TO_MEET);
    site.assert_keeps_running(2);
    site.assert_serves_alone(1);
}
