//! Reading at every node of a cluster with more nodes than replicas, while nodes are killed.

use std::time::Duration;

use roost_amqp::codec::performative::{Attach, Performative};
use roost_amqp::codec::{Map, Role};
use roost_chaos::harness::amqp::{Peer, frames};
use roost_chaos::harness::{DevCluster, DevFile, Patience, ServiceClient, now, until};
use roost_model::{DeviceId, PartitionId, Timestamp, partition_of};
use roost_mqtt::client::{Client, QoS};

use crate::fixture::TestCluster;

const NODES: usize = 4;
const PATIENCE: Patience = Patience::seconds(180);
const LINK: u32 = 20;
const PAGES: usize = 20;

/// A cluster, a device, and the node ids by their role in the device's partition.
struct Story {
    cluster: TestCluster<DevCluster>,
    partition: u16,
    leader: u64,
    followers: Vec<u64>,
    /// Has no replica.
    stranger: u64,
    device: (Client, String),
}

impl Story {
    async fn new() -> Story {
        let cluster = TestCluster::dev("replicas", NODES, [127, 0, 13, 1]);
        let file = cluster.file().clone();
        let owner = cluster.owner();
        let id: DeviceId = "replicas".parse().unwrap();
        let credential = owner.create_device(&id).await.unwrap();
        let PartitionId(partition) = partition_of(&id, owner.partition_count().await.unwrap());
        let status = owner.cluster().await.unwrap();
        let mut partitions = status.partitions.iter();
        let it = partitions.find(|one| one.id == partition).unwrap();
        let leader = it.replicas[0];
        let settled = until("the preferred leader", PATIENCE, async || match leader_of(
            &file, partition,
        )
        .await
        {
            now if now == leader => Ok(()),
            now => Err(format!("{now} leads")),
        });
        settled.await.unwrap();
        let mut ids = file.nodes.iter().map(|node| node.id);
        let stranger = ids.find(|id| !it.replicas.contains(id));
        let followers = it.replicas.iter().copied();
        let followers = followers.filter(|node| *node != leader).collect();
        let stranger = stranger.expect("fewer copies than nodes");
        let home = cluster.node(stranger).mqtt_address();
        let client = Client::connect(cluster.trust().options(home, &credential)).await;
        Story {
            device: (client.unwrap(), credential.topic(&[])),
            cluster,
            partition,
            leader,
            followers,
            stranger,
        }
    }

    async fn say(&self, body: &str) {
        let (client, topic) = &self.device;
        let ack = client.publish(topic, body.as_bytes(), QoS::AtLeastOnce);
        ack.await.unwrap().await.unwrap();
    }

    /// Reads one page of the device's partition from a node and returns the bodies.
    async fn told_by(&self, node_id: u64) -> Vec<String> {
        let owner = self.cluster.owner_at(node_id);
        let page = owner.page(self.partition, "from=earliest");
        let events = page.await.unwrap().events;
        let told = events.iter().filter(|event| event.is_telemetry());
        told.map(|event| String::from_utf8(event.body().unwrap()).unwrap())
            .collect()
    }

    /// Returns a node's count of pages read, for the metric labels `role` and `reader`.
    async fn pages(&self, node_id: u64, role: &str, reader: &str) -> f64 {
        let probes = self.cluster.probes(node_id);
        let name = format!("roost_event_pages_read_total{{role=\"{role}\",reader=\"{reader}\"}}");
        probes.metric(&name).await.unwrap()
    }

    /// A connection of the hub's owner.
    fn back_end(&self, node_id: u64) -> Peer {
        let address = self.cluster.node(node_id).amqp_address();
        let mut peer = Peer::open(address, self.cluster.tls(), Duration::from_secs(40)).unwrap();
        let later = Timestamp(now().as_millis() + 3_600_000);
        let token = self.cluster.owner_at(node_id).token(&[], later);
        assert_eq!(peer.put_token(&token).unwrap(), 200);
        peer
    }

    fn reader(&self, handle: u32, level: Option<i64>) -> Attach {
        let event_hub = &self.cluster.file().event_hub;
        let stream = event_hub.split("EntityPath=").nth(1).unwrap();
        let stream = stream.split(';').next().unwrap();
        let partition = self.partition;
        let address = format!("{stream}/ConsumerGroups/$Default/Partitions/{partition}");
        let properties = level.map(|level| Map::new().symbol("com.microsoft:epoch", level));
        Attach {
            properties,
            ..frames::attach(handle, Role::Receiver, &address)
        }
    }
}

/// The leader that a replica of the partition knows.
async fn leader_of(file: &DevFile, partition: u16) -> u64 {
    until("a leader", PATIENCE, async || {
        for node in &file.nodes {
            let Ok(owner) = ServiceClient::owner(file, node) else {
                continue;
            };
            let Ok(status) = owner.cluster().await else {
                continue;
            };
            let found = status.partitions.iter().find(|one| one.id == partition);
            if let Some(leader) = found.and_then(|one| one.leader) {
                return Ok(leader);
            }
        }
        Err("nobody knows one")
    })
    .await
    .unwrap()
}

/// Waits for a delivery with this body, skipping others.
fn hear(peer: &mut Peer, body: &str) {
    peer.await_said(body, |said| {
        let is_transfer = matches!(said.performative, Performative::Transfer(_));
        let mut windows = said.payload.windows(body.len());
        is_transfer && windows.any(|window| window == body.as_bytes())
    })
    .unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn readers_load_no_leader_and_owners_stay_owners_when_nodes_are_killed() {
    let mut story = Story::new().await;
    every_node_tells_all_and_the_leader_reads_for_itself_only(&story).await;
    let peer = readers_go_on_without_their_leader(&mut story).await;
    readers_of_a_dead_node_keep_nobody_out(&mut story, peer).await;
}

/// Checks that an event acknowledged at one node is immediately readable at every other.
async fn every_node_tells_all_and_the_leader_reads_for_itself_only(story: &Story) {
    let leader = story.leader;
    let stranger = story.stranger;
    let others: Vec<u64> = story.followers.iter().copied().chain([stranger]).collect();
    let own_before = story.pages(leader, "leader", "here").await;
    let mut said = Vec::new();
    for number in 0..PAGES {
        said.push(format!("page {number}"));
        story.say(&said[number]).await;
        for id in &others {
            assert_eq!(story.told_by(*id).await, said, "at node {id}");
        }
    }
    assert_eq!(story.pages(leader, "leader", "here").await, own_before);
    // The leader serves reads for a lagging follower, which can happen under load.
    let helped = story.pages(leader, "leader", "elsewhere").await;
    assert!(
        helped < PAGES as f64 / 2.0,
        "the leader read {helped} pages for others"
    );
    let mut for_others = 0.0;
    for id in &story.followers {
        assert!(story.pages(*id, "follower", "here").await >= PAGES as f64);
        for_others += story.pages(*id, "follower", "elsewhere").await;
    }
    assert!(
        for_others >= PAGES as f64,
        "node {stranger} asked followers"
    );
    for role in ["leader", "follower"] {
        assert_eq!(story.pages(stranger, role, "here").await, 0.0);
    }
    assert_eq!(story.told_by(leader).await, said);
}

/// The leader is killed: readers at a follower and at a node without a replica stay attached and get
/// what comes, and the new leader knows who owns the partition.
async fn readers_go_on_without_their_leader(story: &mut Story) -> Peer {
    let [reading, other] = story.followers[..] else {
        panic!("{:?}", story.followers);
    };
    let mut peer = story.back_end(story.stranger);
    peer.attached(&story.reader(LINK, Some(7))).unwrap();
    peer.say(&frames::credit(LINK, 0, 1_000)).unwrap();
    hear(&mut peer, &format!("page {}", PAGES - 1));

    story.cluster.processes().kill(story.leader).unwrap();
    // Acknowledged by the next leader.
    story.say("after the leader").await;
    hear(&mut peer, "after the leader");
    for id in [reading, other] {
        let told = story.back_end(id).attach(&story.reader(LINK, Some(6)));
        let told = told.unwrap().unwrap_err();
        assert_eq!(told.condition, "amqp:link:stolen", "at node {id}: {told:?}");
        let text = story.told_by(id).await;
        assert_eq!(text.last().map(String::as_str), Some("after the leader"));
    }
    story.say("still there").await;
    hear(&mut peer, "still there");
    peer
}

/// Kills the owner's node and checks that another reader can attach immediately.
async fn readers_of_a_dead_node_keep_nobody_out(story: &mut Story, peer: Peer) {
    story.cluster.processes().kill(story.stranger).unwrap();
    drop(peer);
    let at = story.followers[0];
    let sat = until("a seat", PATIENCE, async || {
        let told = story.back_end(at).attach(&story.reader(LINK, None));
        match told {
            Ok(Ok(())) => Ok(()),
            other => Err(format!("{other:?}")),
        }
    });
    sat.await.unwrap();
}
