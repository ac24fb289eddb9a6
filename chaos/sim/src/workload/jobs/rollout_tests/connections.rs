//! Checks conditions on connections and messages, which are decided when a soak ends.

use std::time::Duration;

use roost_cluster::blocking::InPlace;
use roost_edge::Departure;
use roost_model::job::RolloutState;
use roost_model::{Event, NodeId};
use roost_service::prelude::*;
use serde_json::{Value, json};

use super::{Fixture, POLL_MILLIS, device, id, leaders};
use crate::disk::Loss;
use crate::stories::{LIMIT, advance_time, done};
use crate::workload::telemetry;

const SOAK_MILLIS: u64 = 20_000;
const IS_DISCONNECTED: &str = "connectionState = 'Disconnected'";
const IS_SILENT: &str = "lastMessageTime < properties.reported.$metadata.fw.$lastUpdated";

impl Fixture {
    /// Starts a rollout of version 2 with the fields in `conditions`, and returns its canaries once they have started.
    fn start_canaries(&mut self, count: u64, conditions: Value) -> Vec<usize> {
        let mut rollout = json!({
            "waves": [count, "100%"], "soakSeconds": SOAK_MILLIS / 1000, "abort": {"failedPercent": 5},
            "succeedWhen": "properties.reported.fw = 2",
        });
        for (name, condition) in conditions.as_object().unwrap() {
            rollout[name] = condition.clone();
        }
        self.create_job(2, &json!({"fw": 2}), rollout);
        self.wait_for(count, |fixture| fixture.job(2).counts.running);
        self.desiring(2)
    }

    /// Makes devices report version 2, and waits until the soak has begun.
    fn succeed(&mut self, numbers: &[usize]) {
        for number in numbers {
            self.report(*number, &json!({"fw": 2}));
        }
        self.wait_for_state(RolloutState::Soaking);
    }

    #[track_caller]
    fn wait_for_state(&mut self, state: RolloutState) {
        self.wait_for(state, |fixture| fixture.job(2).rollout_state());
    }

    fn disconnect(&mut self, number: usize) {
        let session = self.sessions.remove(&number).unwrap();
        self.run(async move { session.detach(Departure::Lost).await });
    }

    /// Reconnects a device to `node`, where its session lasts until that node crashes.
    fn move_to(&mut self, number: usize, node: NodeId) {
        self.disconnect(number);
        let node = &self.world.nodes[&node];
        let client = self.workload.client(node.services().unwrap());
        let attached = done(node, async move {
            let session = loop {
                if let Some(session) = telemetry::attach(&client, &device(number)).await {
                    break session;
                }
                tokio::time::sleep(Duration::from_millis(POLL_MILLIS)).await;
            };
            tokio::spawn(async move {
                let _session = session;
                std::future::pending::<()>().await;
            });
        });
        let is_attached = self.world.run_until(LIMIT, |_| attached.lock().is_some());
        assert!(is_attached.unwrap());
    }

    fn pause(&mut self) {
        let hub = self.hub.clone();
        self.run(async move { hub.pause_job(&id(2).unwrap()).await })
            .unwrap();
    }

    fn resume(&mut self) {
        let hub = self.hub.clone();
        self.run(async move { hub.resume_job(&id(2).unwrap()).await })
            .unwrap();
    }

    fn send_message(&mut self, number: usize) {
        let session = self.sessions.remove(&number).unwrap();
        let session = self.run(async move {
            // The simulation reads every body as a number.
            let event = Event {
                body: "0".into(),
                ..Event::default()
            };
            session.send(event).await.unwrap().await.unwrap();
            session
        });
        self.sessions.insert(number, session);
    }
}

#[test]
fn a_dead_or_deleted_canary_stops_the_rollout_across_a_change_of_leaders() {
    let _in_place = InPlace::enter();
    let mut fixture = Fixture::new(1, "rollout-dead", 6);
    fixture.connect(0..6);
    let canaries = fixture.start_canaries(3, json!({"failWhen": IS_DISCONNECTED}));
    fixture.succeed(&canaries);
    fixture.disconnect(canaries[0]);
    fixture.crash_leaders();
    fixture.wait_for_state(RolloutState::Paused);
    let job = fixture.job(2);
    let reason = job.reason.unwrap();
    let expected = format!(
        "r{}: met the failure condition; disconnected since",
        canaries[0]
    );
    assert!(reason.contains(&expected), "{reason}");
    assert_eq!((job.counts.failed, fixture.desiring(2).len()), (1, 3));

    fixture.delete(canaries[1]);
    fixture.wait_for(2, |fixture| fixture.job(2).counts.failed);
}

#[test]
fn a_session_lost_in_a_crash_just_before_the_soak_ends_passes_no_canary() {
    let _in_place = InPlace::enter();
    let mut fixture = Fixture::new(1, "rollout-stale-session", 4);
    fixture.connect(0..4);
    let canaries = fixture.start_canaries(2, json!({"failWhen": IS_DISCONNECTED}));
    let (dead, alive) = (canaries[0], canaries[1]);
    fixture.succeed(&canaries);
    let node = leaders(&fixture.world)[0];
    fixture.move_to(dead, node);
    fixture.move_to(alive, node);
    advance_time(&mut fixture.world, SOAK_MILLIS - 3_000);
    fixture.world.crash(node, Loss::Unsynced).unwrap();
    advance_time(&mut fixture.world, 1_000);
    fixture.world.start(node).unwrap();
    advance_time(&mut fixture.world, 5_000);
    fixture.connect(alive..alive + 1);

    fixture.wait_for_state(RolloutState::Paused);
    let job = fixture.job(2);
    let reason = job.reason.unwrap();
    assert!(
        reason.contains(&format!("r{dead}: met the failure condition")),
        "{reason}"
    );
    assert_eq!((job.counts.failed, fixture.desiring(2).len()), (1, 2));
}

#[test]
fn a_failure_during_a_pause_stops_the_resumed_rollout_once() {
    let _in_place = InPlace::enter();
    let mut fixture = Fixture::new(1, "rollout-paused", 3);
    fixture.connect(0..3);
    let canary = fixture.start_canaries(1, json!({"failWhen": IS_DISCONNECTED}))[0];
    fixture.succeed(&[canary]);
    fixture.pause();
    fixture.resume();
    fixture.wait_for_state(RolloutState::Soaking);

    fixture.pause();
    fixture.disconnect(canary);
    fixture.wait_for(1, |fixture| fixture.job(2).counts.failed);
    fixture.resume();
    fixture.wait_for_state(RolloutState::Paused);
    let reason = fixture.job(2).reason.unwrap();
    assert!(
        reason.contains(&format!("r{canary}: met the failure condition")),
        "{reason}"
    );
    assert_eq!(fixture.desiring(2), [canary]);

    fixture.resume();
    fixture.wait_for(2, |fixture| fixture.job(2).counts.running);
}

#[test]
fn a_reboot_fails_nobody_and_a_device_that_dies_in_the_last_wave_is_failed() {
    let _in_place = InPlace::enter();
    let mut fixture = Fixture::new(1, "rollout-reboot", 4);
    fixture.connect(0..4);
    let canaries = fixture.start_canaries(2, json!({"failWhen": IS_DISCONNECTED}));
    let (early, late) = (canaries[0], canaries[1]);

    // One canary is rebooting into the new version while the leaders change.
    fixture.report(early, &json!({"state": "installing"}));
    fixture.disconnect(early);
    fixture.crash_leaders();
    fixture.connect(early..early + 1);
    fixture.succeed(&canaries);

    // The other is rebooting when the soak ends, and the next wave waits for it.
    advance_time(&mut fixture.world, SOAK_MILLIS - 3_000);
    fixture.disconnect(late);
    advance_time(&mut fixture.world, 8_000);
    assert_eq!(fixture.job(2).rollout_state(), RolloutState::Soaking);
    fixture.connect(late..late + 1);
    fixture.wait_for(2, |fixture| fixture.job(2).counts.running);
    assert_eq!(fixture.job(2).counts.failed, 0);

    // A canary that goes offline after its soak stays completed.
    let others = Vec::from_iter((0..4).filter(|number| !canaries.contains(number)));
    fixture.succeed(&others);
    fixture.disconnect(early);
    fixture.disconnect(others[0]);
    fixture.crash_leaders();
    fixture.wait_for_state(RolloutState::Done);
    let mut outcomes = fixture.outcomes();
    outcomes.retain(|_, outcome| outcome != "completed");
    let failure = ((others[0], 2), "ReportedFailure".to_owned());
    assert_eq!(Vec::from_iter(outcomes), [failure]);
}

#[test]
fn a_canary_that_sends_nothing_fails_only_when_its_soak_ends() {
    let _in_place = InPlace::enter();
    let mut fixture = Fixture::new(1, "rollout-silent", 3);
    fixture.connect(0..3);
    let canaries = fixture.start_canaries(2, json!({"failWhen": IS_SILENT}));
    fixture.succeed(&canaries);
    advance_time(&mut fixture.world, SOAK_MILLIS / 2);
    assert_eq!(fixture.job(2).counts.failed, 0);
    fixture.send_message(canaries[0]);
    fixture.wait_for_state(RolloutState::Paused);
    let job = fixture.job(2);
    assert!(job.reason.unwrap().ends_with("no message yet"));
    assert_eq!(job.counts.failed, 1);
    assert_eq!(fixture.outcomes()[&(canaries[0], 2)], "completed");
}

#[test]
fn succeed_when_notices_a_message_and_a_lost_connection() {
    let _in_place = InPlace::enter();
    let mut fixture = Fixture::new(1, "rollout-alive", 2);
    fixture.connect(0..2);
    let condition =
        format!("properties.reported.fw = 2 AND NOT ({IS_SILENT} OR {IS_DISCONNECTED})");
    let canary = fixture.start_canaries(1, json!({"succeedWhen": condition}))[0];
    fixture.report(canary, &json!({"fw": 2}));
    advance_time(&mut fixture.world, 2_000);
    assert_eq!(fixture.job(2).counts.running, 1);
    fixture.send_message(canary);
    fixture.wait_for_state(RolloutState::Soaking);
    fixture.disconnect(canary);
    fixture.wait_for_state(RolloutState::Paused);
    let reason = fixture.job(2).reason.unwrap();
    let expected = "succeedWhen stopped holding during the soak; reported fw = 2";
    assert!(reason.contains(expected), "{reason}");
}

#[test]
fn without_such_a_condition_an_offline_or_deleted_canary_stays_completed() {
    let _in_place = InPlace::enter();
    let mut fixture = Fixture::new(1, "rollout-unwatched", 3);
    fixture.connect(0..3);
    let canaries = fixture.start_canaries(2, json!({}));
    fixture.succeed(&canaries);
    fixture.disconnect(canaries[0]);
    fixture.delete(canaries[1]);
    fixture.wait_for(1, |fixture| fixture.job(2).counts.running);
    assert_eq!(fixture.job(2).counts.failed, 0);
}
