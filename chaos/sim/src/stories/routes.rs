//! A route to an endpoint that misbehaves, while leaders die.

use std::collections::BTreeSet;
use std::ops::Range;

use roost_actors::TwinChange;
use roost_model::feed::FeedPosition;
use roost_model::routing::Health;
use roost_model::twin::{Patch, SectionChange};
use roost_model::{Event, Limits, Precondition, SequenceNumber};
use roost_service::prelude::*;
use serde_json::{Value, json};

use super::*;
use crate::endpoint::{Behaviour, ENDPOINT, is_invalid, save_routing};
use crate::random::Random;

/// The timeout for the route to catch up. It exceeds a route worker's delivery timeout plus its longest backoff.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(120);

/// One device, at a node that does not lead its partition, and one route for all of its messages.
struct Scenario {
    world: World,
    leader: NodeId,
    edge: NodeId,
    session: Arc<Session>,
}

impl Scenario {
    fn begin(seed: u64, name: &str) -> Self {
        Self::in_world(world_with_devices(seed, name))
    }

    fn in_world((mut world, workload): (World, Workload)) -> Self {
        let (leader, edge) = leader_and_edge(&world);
        let session = workload.attach(&world.nodes[&edge], 0);
        assert!(
            world
                .run_until(LIMIT, |_| session.lock().is_some())
                .unwrap()
        );
        let session = Arc::new(session.lock().take().unwrap());
        let mut scenario = Self {
            world,
            leader,
            edge,
            session,
        };
        let hub = scenario.hub();
        scenario.run(async move { save_routing(&hub).await.unwrap() });
        scenario
    }

    fn hub(&self) -> roost_actors::HubClient {
        self.world.nodes[&self.edge]
            .services()
            .unwrap()
            .system
            .hub()
    }

    fn run<T: Send + 'static>(&mut self, task: impl Future<Output = T> + Send + 'static) -> T {
        let result = done(&self.world.nodes[&self.edge], task);
        assert!(
            self.world
                .run_until(LIMIT, |_| result.lock().is_some())
                .unwrap()
        );
        result.lock().take().unwrap()
    }

    fn send(&mut self, numbers: Range<u64>) {
        let session = Arc::clone(&self.session);
        self.run(async move {
            for number in numbers {
                let event = Event {
                    body: number.to_string().into(),
                    ..Event::default()
                };
                session.send(event).await.unwrap().await.unwrap();
            }
        });
    }

    /// Returns the endpoint's health, backlog size and number of dead letters.
    fn state(&mut self) -> (Health, u64, usize) {
        let hub = self.hub();
        self.run(async move {
            let health = hub.routing_health().await.unwrap().remove(0);
            let dead = hub
                .routed_dead_letters(ENDPOINT, (PartitionId(0), SequenceNumber::FIRST))
                .await
                .unwrap();
            let backlog = health.workers.iter().map(|worker| worker.backlog).sum();
            (
                health.health,
                backlog,
                dead.map_or(0, |(_, page)| page.len()),
            )
        })
    }

    /// Changes the routing's document as JSON.
    fn change_routing(&mut self, change: impl FnOnce(&mut Value)) {
        let hub = self.hub();
        let mut document = serde_json::to_value(&hub.routing().document).unwrap();
        change(&mut document);
        let document = serde_json::from_value(document).unwrap();
        self.run(async move { hub.set_routing(document, Precondition::None).await.unwrap() });
    }

    fn tag(&mut self, owner: &str) {
        let tags = serde_json::from_value(json!({"owner": owner})).unwrap();
        let tags = Patch::new(tags, &Limits::default());
        let change = TwinChange {
            precondition: Precondition::None,
            replace: false,
            tags: Some(SectionChange::Merge(tags.unwrap())),
            desired: None,
        };
        let hub = self.hub();
        self.run(async move { hub.update_twin(&device(), change).await.unwrap() });
    }

    fn restart_leader(&mut self) {
        self.world.crash(self.leader, Loss::Unsynced).unwrap();
        self.world.start(self.leader).unwrap();
    }

    /// Lets the endpoint accept everything, and returns what it gets until nothing is waiting.
    fn drain(&mut self) -> Vec<u64> {
        self.world.endpoint.behave(Behaviour::AcceptsAll);
        for _ in 0..RECOVERY_TIMEOUT.as_secs() {
            advance_time(&mut self.world, 1_000);
            if self.state().1 == 0 {
                let accepted = std::mem::take(&mut self.world.endpoint.received.lock().accepted);
                return accepted.into_iter().map(|(_, number)| number).collect();
            }
        }
        panic!("the route does not catch up");
    }

    /// Returns the cause and the count of each loss in the nodes' feeds.
    fn losses(&mut self) -> Vec<String> {
        let hub = self.hub();
        self.run(async move {
            let mut losses = Vec::new();
            for node in hub.nodes() {
                let page = hub.read_feed(node, FeedPosition::default(), Duration::ZERO);
                let records = page.await.unwrap().operations.into_iter();
                let lost = records.filter(|it| it.operation == "messagesLost");
                losses.extend(
                    lost.map(|it| format!("{} {}", it.properties["cause"], it.properties["count"])),
                );
            }
            losses
        })
    }

    /// Restores the endpoint, drains the backlog, and returns the accepted messages.
    fn recover(&mut self, sent: u64) -> Vec<u64> {
        self.world.endpoint.behave(Behaviour::Works);
        let received = Arc::clone(&self.world.endpoint.received);
        let accepted =
            || Vec::from_iter(received.lock().accepted.iter().map(|(_, number)| *number));
        assert!(
            self.world
                .run_until(RECOVERY_TIMEOUT, |_| accepted().contains(&(sent - 1)))
                .unwrap()
        );
        advance_time(&mut self.world, 2_000);
        let invalid = (0..sent).filter(|number| is_invalid(*number)).count();
        assert_eq!(self.state(), (Health::Degraded, 0, invalid));
        accepted()
    }
}

fn valid(sent: u64) -> Vec<u64> {
    (0..sent).filter(|number| !is_invalid(*number)).collect()
}

#[test]
fn messages_wait_for_an_endpoint_that_refuses_all_and_then_arrive_once_and_in_order() {
    let _in_place = InPlace::enter();
    let mut scenario = Scenario::begin(1, "refusing");
    scenario.send(0..4);
    advance_time(&mut scenario.world, 1_000);
    scenario.world.endpoint.behave(Behaviour::RefusesAll);
    scenario.send(4..250);
    advance_time(&mut scenario.world, 20_000);
    assert_eq!(scenario.state(), (Health::Unhealthy, 246, 0));
    assert_eq!(scenario.recover(250), valid(250));
}

#[test]
fn every_valid_message_arrives_in_order_through_failures_throttling_and_a_dead_leader() {
    let _in_place = InPlace::enter();
    for seed in seeds(1..=3, 1) {
        let mut scenario = Scenario::begin(seed, "routes");
        let mut random = Random::new(seed, "endpoint");
        for round in 0..10 {
            let all = [
                Behaviour::Works,
                Behaviour::Down,
                Behaviour::Silent,
                Behaviour::Throttles,
                Behaviour::Throttles,
            ];
            scenario.world.endpoint.behave(*random.pick(&all));
            scenario.send(round * 20..round * 20 + 20);
            advance_time(&mut scenario.world, random.between(100, 3_000));
            if round == 3 + seed {
                scenario
                    .world
                    .crash(scenario.leader, Loss::Unsynced)
                    .unwrap();
                scenario.world.start(scenario.leader).unwrap();
            }
        }
        let mut accepted = scenario.recover(200);
        let mut seen = BTreeSet::new();
        accepted.retain(|number| seen.insert(*number));
        assert_eq!(accepted, valid(200), "seed {seed}");
    }
}

#[test]
fn waiting_messages_keep_the_routes_and_the_twin_of_their_arrival_until_a_replay() {
    let _in_place = InPlace::enter();
    let mut scenario = Scenario::begin(1, "arrival");
    scenario.world.endpoint.behave(Behaviour::Down);
    scenario.change_routing(|it| it["routes"][0]["condition"] = json!("$twin.tags.owner = 'a'"));
    for (owner, numbers) in [("a", 0..2), ("b", 2..4), ("a", 4..6)] {
        scenario.tag(owner);
        scenario.send(numbers);
    }
    for (is_enabled, numbers) in [(false, 6..8), (true, 8..10), (false, 10..12)] {
        scenario.change_routing(|it| it["routes"][0]["isEnabled"] = json!(is_enabled));
        scenario.send(numbers);
    }
    scenario.tag("b");
    scenario.restart_leader();
    // Long enough for the leader to delete what it takes to be unneeded.
    advance_time(&mut scenario.world, 40_000);
    assert_eq!(scenario.drain(), [0, 1, 4, 5, 8, 9]);

    scenario.tag("a");
    scenario.change_routing(|it| {
        it["routes"][0]["isEnabled"] = json!(true);
        it["endpoints"]["http"][0]["startAt"] = json!("2001-01-01T00:00:00Z");
    });
    assert_eq!(scenario.drain(), Vec::from_iter(0..12));
    assert_eq!(scenario.losses(), [""; 0]);
}

#[test]
fn the_waiting_messages_of_a_deleted_endpoint_are_counted_as_lost() {
    let _in_place = InPlace::enter();
    let mut scenario = Scenario::begin(1, "discarded");
    scenario.send(0..2);
    assert_eq!(scenario.drain(), [0, 1]);
    scenario.world.endpoint.behave(Behaviour::Down);
    scenario.send(2..5);
    scenario.change_routing(|it| it["routes"][0]["condition"] = json!("false"));
    scenario.send(5..9);
    scenario.change_routing(|it| *it = json!({}));
    advance_time(&mut scenario.world, 2_000);
    assert_eq!(scenario.losses(), ["discarded 3"]);
}

#[test]
fn a_paused_route_keeps_its_events_past_their_age_but_not_past_the_maximum() {
    let _in_place = InPlace::enter();
    let conditions = Conditions {
        retention: Duration::from_secs(60),
        ..Conditions::defaults()
    };
    let world = unstarted((1..=NODES).collect(), conditions, 1, "held");
    let mut scenario = Scenario::in_world(with_devices(started(world), 1));
    for (max_age, delivered, losses) in [("0s", 10, &[][..]), ("1m", 0, &["retention 10"])] {
        let hub = scenario.hub();
        let changes = serde_json::from_value(json!({"retention": {"max_age": max_age}})).unwrap();
        scenario.run(async move {
            hub.change_settings(changes, Precondition::None)
                .await
                .unwrap()
        });
        scenario.change_routing(|it| it["endpoints"]["http"][0]["isPaused"] = json!(true));
        scenario.send(0..10);
        (0..3).for_each(|_| advance_time(&mut scenario.world, 45_000));
        scenario.change_routing(|it| it["endpoints"]["http"][0]["isPaused"] = json!(false));
        assert_eq!(scenario.drain().len(), delivered);
        assert_eq!(scenario.losses(), losses);
    }
}
