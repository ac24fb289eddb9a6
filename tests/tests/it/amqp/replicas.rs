//! Reading at every node of a cluster with more nodes than replicas, while nodes are killed.

use std::time::Duration;

use roost_amqp::codec::performative::{Attach, Performative};
use roost_amqp::codec::{Map, Role};
use roost_harness::amqp::{Peer, frames};
use roost_harness::{DevCluster, DevFile, ServiceClient, Timeout, now, until};
use roost_model::{DeviceId, PartitionId, Timestamp, partition_of};
use roost_mqtt::client::{Client, QoS};

use crate::fixture::TestCluster;

const NODES: usize = 4;
const TIMEOUT: Timeout = Timeout::seconds(180);
const LINK: u32 = 20;
const PAGES: usize = 20;

/// A cluster, a device, and the node ids by their role in the device's partition.
struct Scenario {
    cluster: TestCluster<DevCluster>,
    partition: u16,
    leader: u64,
    followers: Vec<u64>,
    non_replica: u64,
    device: (Client, String),
}

impl Scenario {
    async fn new() -> Scenario {
        let cluster = TestCluster::dev("replicas", NODES, [127, 0, 13, 1]);
        let file = cluster.file().clone();
        let owner = cluster.owner();
        let id: DeviceId = "replicas".parse().unwrap();
        let credential = owner.create_device(&id).await.unwrap();
        let PartitionId(partition) = partition_of(&id, owner.partition_count().await.unwrap());
        let status = owner.cluster().await.unwrap();
        let mut partitions = status.partitions.iter();
        let placement = partitions.find(|one| one.id == partition).unwrap();
        let leader = placement.replicas[0];
        let settled = until("the preferred leader", TIMEOUT, async || {
            match leader_of(&file, partition).await {
                now if now == leader => Ok(()),
                now => Err(format!("{now} leads")),
            }
        });
        settled.await.unwrap();
        let mut ids = file.nodes.iter().map(|node| node.id);
        let non_replica = ids.find(|id| !placement.replicas.contains(id));
        let followers = placement.replicas.iter().copied();
        let followers = followers.filter(|node| *node != leader).collect();
        let non_replica = non_replica.expect("fewer replicas than nodes");
        let address = cluster.node(non_replica).mqtt_address();
        let client = Client::connect(cluster.trust().options(address, &credential)).await;
        Scenario {
            device: (client.unwrap(), credential.topic(&[])),
            cluster,
            partition,
            leader,
            followers,
            non_replica,
        }
    }

    async fn publish(&self, body: &str) {
        let (client, topic) = &self.device;
        let ack = client.publish(topic, body.as_bytes(), QoS::AtLeastOnce);
        ack.await.unwrap().await.unwrap();
    }

    /// Reads one page of the device's partition from a node and returns the bodies.
    async fn read_bodies_at(&self, node_id: u64) -> Vec<String> {
        let owner = self.cluster.owner_at(node_id);
        let page = owner.page(self.partition, "from=earliest");
        let events = page.await.unwrap().events;
        let telemetry = events.iter().filter(|event| event.is_telemetry());
        telemetry
            .map(|event| String::from_utf8(event.body().unwrap()).unwrap())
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

/// Waits until any node reports the partition's leader, and returns it.
async fn leader_of(file: &DevFile, partition: u16) -> u64 {
    until("a leader", TIMEOUT, async || {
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
        Err("no node reports a leader")
    })
    .await
    .unwrap()
}

/// Waits for a delivery with this body, skipping others.
fn await_delivery(peer: &mut Peer, body: &str) {
    peer.await_said(body, |frame| {
        let is_transfer = matches!(frame.performative, Performative::Transfer(_));
        let mut windows = frame.payload.windows(body.len());
        is_transfer && windows.any(|window| window == body.as_bytes())
    })
    .unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn followers_serve_reads_and_partition_ownership_survives_failover() {
    let mut scenario = Scenario::new().await;
    followers_serve_up_to_date_reads(&scenario).await;
    let peer = readers_survive_leader_failure(&mut scenario).await;
    ownership_is_released_when_the_readers_node_dies(&mut scenario, peer).await;
}

/// Checks that an event acknowledged at one node is immediately readable at every other.
async fn followers_serve_up_to_date_reads(scenario: &Scenario) {
    let leader = scenario.leader;
    let non_replica = scenario.non_replica;
    let others: Vec<u64> = scenario
        .followers
        .iter()
        .copied()
        .chain([non_replica])
        .collect();
    let own_before = scenario.pages(leader, "leader", "here").await;
    let mut sent = Vec::new();
    for number in 0..PAGES {
        sent.push(format!("page {number}"));
        scenario.publish(&sent[number]).await;
        for id in &others {
            assert_eq!(scenario.read_bodies_at(*id).await, sent, "at node {id}");
        }
    }
    assert_eq!(scenario.pages(leader, "leader", "here").await, own_before);
    // The leader serves reads for a lagging follower, which can happen under load.
    let remote_pages = scenario.pages(leader, "leader", "elsewhere").await;
    assert!(
        remote_pages < PAGES as f64 / 2.0,
        "the leader read {remote_pages} pages for others"
    );
    let mut for_others = 0.0;
    for id in &scenario.followers {
        assert!(scenario.pages(*id, "follower", "here").await >= PAGES as f64);
        for_others += scenario.pages(*id, "follower", "elsewhere").await;
    }
    assert!(
        for_others >= PAGES as f64,
        "node {non_replica} asked followers"
    );
    for role in ["leader", "follower"] {
        assert_eq!(scenario.pages(non_replica, role, "here").await, 0.0);
    }
    assert_eq!(scenario.read_bodies_at(leader).await, sent);
}

/// The leader is killed: readers at a follower and at a node without a replica stay attached and receive
/// new events, and the new leader still enforces partition ownership.
async fn readers_survive_leader_failure(scenario: &mut Scenario) -> Peer {
    let [reading, other] = scenario.followers[..] else {
        panic!("{:?}", scenario.followers);
    };
    let mut peer = scenario.back_end(scenario.non_replica);
    peer.attached(&scenario.reader(LINK, Some(7))).unwrap();
    peer.say(&frames::credit(LINK, 0, 1_000)).unwrap();
    await_delivery(&mut peer, &format!("page {}", PAGES - 1));

    scenario.cluster.processes().kill(scenario.leader).unwrap();
    // The new leader acknowledges this event.
    scenario.publish("after the leader").await;
    await_delivery(&mut peer, "after the leader");
    for id in [reading, other] {
        let result = scenario
            .back_end(id)
            .attach(&scenario.reader(LINK, Some(6)));
        let result = result.unwrap().unwrap_err();
        assert_eq!(
            result.condition, "amqp:link:stolen",
            "at node {id}: {result:?}"
        );
        let text = scenario.read_bodies_at(id).await;
        assert_eq!(text.last().map(String::as_str), Some("after the leader"));
    }
    scenario.publish("still there").await;
    await_delivery(&mut peer, "still there");
    peer
}

/// Kills the owner's node and checks that another reader can attach immediately.
async fn ownership_is_released_when_the_readers_node_dies(scenario: &mut Scenario, peer: Peer) {
    scenario
        .cluster
        .processes()
        .kill(scenario.non_replica)
        .unwrap();
    drop(peer);
    let at = scenario.followers[0];
    let attached = until("a reader to attach", TIMEOUT, async || {
        let result = scenario.back_end(at).attach(&scenario.reader(LINK, None));
        match result {
            Ok(Ok(())) => Ok(()),
            other => Err(format!("{other:?}")),
        }
    });
    attached.await.unwrap();
}
