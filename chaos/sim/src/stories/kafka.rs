//! Kafka groups keep their commits through random faults, and do not expire in silence.

use std::collections::{BTreeMap, BTreeSet};

use roost_actors::{HubClient, ReadFrom};
use roost_groups::{Client, ConsumerHeartbeat, GroupRequest, GroupResponse, NewCommit};
use roost_model::Event;
use roost_model::feed::FeedPosition;
use roost_model::kafka::GroupId;
use roost_service::prelude::*;

use super::*;
use crate::nemesis::Nemesis;
use crate::random::Random;
use crate::workload::new_processes;

const FAULT_MILLIS: u64 = 20_000;
const PAUSE: Duration = Duration::from_millis(50);
const PARTITION: PartitionId = PartitionId(0);

/// What the only member of a group knows. It outlives the member's process.
#[derive(Default)]
struct Ledger {
    acknowledged: Option<i64>,
    /// The commits without an acknowledgement, which may take effect at any time.
    unknown: BTreeSet<i64>,
    checks: u64,
    violations: Vec<String>,
    is_stopping: bool,
}

#[derive(Clone)]
struct Member {
    hub: HubClient,
    group: GroupId,
    ledger: Arc<Mutex<Ledger>>,
}

impl Member {
    async fn run(self) {
        let mut offset = 0;
        while !self.ledger.lock().is_stopping {
            offset += 1;
            self.commit(offset).await;
            tokio::time::sleep(PAUSE).await;
            // The next commit would hide the loss of this one.
            self.check().await;
        }
    }

    async fn commit(&self, offset: i64) {
        let client = Client {
            member_id: "member".to_owned(),
            ..Client::default()
        };
        let join = GroupRequest::ConsumerHeartbeat(ConsumerHeartbeat {
            client: client.clone(),
            subscribes_by_name: Some(true),
            ..ConsumerHeartbeat::default()
        });
        let Some(GroupResponse::Assigned(epoch, _)) = self.send(join).await else {
            return;
        };
        let commit = NewCommit {
            offset,
            metadata: String::new(),
        };
        let request = GroupRequest::Commit {
            client,
            epoch,
            commits: [(PARTITION, commit)].into(),
        };
        self.ledger.lock().unknown.insert(offset);
        if self.send(request).await.is_some() {
            let mut ledger = self.ledger.lock();
            ledger.unknown.remove(&offset);
            ledger.acknowledged = Some(offset);
        }
    }

    async fn check(&self) {
        let stored = loop {
            if let Some(GroupResponse::Commits(commits)) =
                self.send(GroupRequest::ReadCommits).await
            {
                break commits
                    .partitions
                    .get(&PARTITION)
                    .map(|commit| commit.offset);
            }
            tokio::time::sleep(PAUSE).await;
        };
        let mut ledger = self.ledger.lock();
        let (group, acknowledged) = (&self.group, ledger.acknowledged);
        if stored == acknowledged {
            ledger.checks += u64::from(stored.is_some());
        } else if stored.is_none_or(|offset| !ledger.unknown.contains(&offset)) {
            ledger
                .violations
                .push(format!("{group} has {stored:?} after {acknowledged:?}"));
        }
    }

    async fn send(&self, request: GroupRequest) -> Option<GroupResponse> {
        self.hub
            .coordinate_kafka_group(&self.group, request)
            .await
            .ok()?
            .ok()
    }
}

fn hub_at(world: &World, node: u64) -> HubClient {
    world.nodes[&NodeId(node)].services().unwrap().system.hub()
}

#[test]
fn no_acknowledged_commit_is_lost_under_random_faults() {
    let _in_place = InPlace::enter();
    for seed in seeds(1..=20, 2) {
        let mut world = formed(seed, "kafka-commits");
        let mut nemesis = Nemesis::new(Random::new(seed, "nemesis"));
        let (mut processes, mut groups) = (BTreeMap::new(), Vec::new());
        let end = world.time.now() + FAULT_MILLIS;
        while world.time.now() < end {
            for (node, services) in new_processes(&world, FIRST_HUB, &mut processes) {
                let group = GroupId::parse(&format!("group-{}", groups.len())).unwrap();
                let ledger = Arc::new(Mutex::new(Ledger::default()));
                groups.push((group.clone(), Arc::clone(&ledger)));
                let hub = services.system.hub();
                node.spawn(Member { hub, group, ledger }.run());
            }
            nemesis.step(&mut world).unwrap();
            world.step().unwrap();
        }
        nemesis.heal(&mut world).unwrap();
        for (_, ledger) in &groups {
            ledger.lock().is_stopping = true;
        }
        advance_time(&mut world, run::RECOVERY_TIMEOUT.as_millis() as u64);

        let node = world
            .nodes
            .keys()
            .find(|id| world.is_staying(**id))
            .unwrap()
            .get();
        let mut checks = 0;
        for (group, ledger) in groups {
            let member = Member {
                hub: hub_at(&world, node),
                group,
                ledger: Arc::clone(&ledger),
            };
            command(&mut world, node, |_| async move { member.check().await });
            let ledger = ledger.lock();
            assert_eq!(ledger.violations, [""; 0], "seed {seed}");
            checks += ledger.checks;
        }
        assert!(checks > 0, "seed {seed}: no commit was acknowledged");
    }
}

fn set_clocks_ahead(world: &mut World, hours: i64) {
    for node in world.nodes.values() {
        node.clock().set_ahead(hours * 3_600_000);
    }
    advance_time(world, 10_000);
}

#[test]
fn the_feed_names_an_expired_group_and_its_unread_events() {
    let _in_place = InPlace::enter();
    let conditions = Conditions {
        retention: Duration::from_secs(30 * 24 * 3600),
        clocks_together: true,
        ..Conditions::defaults()
    };
    let world = unstarted((1..=NODES).collect(), conditions, 1, "kafka-expiry");
    let (mut world, workload) = with_devices(started(world), 1);
    let hub = hub_at(&world, 1);
    command(&mut world, 1, |_| async move {
        let group = GroupId::parse("absent").unwrap();
        hub.reset_kafka_group(&group, ReadFrom::Latest)
            .await
            .unwrap();
    });

    // These events outlast the group by twelve hours.
    set_clocks_ahead(&mut world, 12);
    let slot = workload.attach(&world.nodes[&NodeId(1)], 0);
    assert!(world.run_until(LIMIT, |_| slot.lock().is_some()).unwrap());
    let session = slot.lock().take().unwrap();
    command(&mut world, 1, |_| async move {
        for number in 0..20_u64 {
            let event = Event {
                body: number.to_string().into(),
                ..Event::default()
            };
            session.send(event).await.unwrap().await.unwrap();
        }
    });
    set_clocks_ahead(&mut world, 30 * 24 + 6);
    // Groups without members are swept once a minute.
    advance_time(&mut world, 60_000);

    let hub = hub_at(&world, 1);
    let mut feed = command(&mut world, 1, |_| async move {
        let mut feed = Vec::new();
        for node in hub.nodes() {
            let page = hub.read_feed(node, FeedPosition::default(), Duration::ZERO);
            feed.extend(page.await.unwrap().operations);
        }
        feed
    });
    feed.retain(|record| record.operation == "kafkaGroupExpired");
    assert_eq!(feed.len(), 1);
    assert_eq!(feed[0].properties["group"], "absent");
    assert_eq!(feed[0].properties["unreadEvents"], "20");
}
