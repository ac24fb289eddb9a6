//! A route to an endpoint that misbehaves, while leaders die.

use std::collections::BTreeSet;
use std::ops::Range;

use roost_model::routing::Health;
use roost_model::{Event, SequenceNumber};
use roost_service::prelude::*;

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
        let (mut world, workload) = world_with_devices(seed, name);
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
