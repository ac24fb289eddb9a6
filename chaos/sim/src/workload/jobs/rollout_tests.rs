//! Checks the rules of rollouts on a simulated cluster, with scripted cases and against a model.

mod connections;

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use futures::future::join_all;
use roost_actors::HubClient;
use roost_cluster::blocking::InPlace;
use roost_cluster::{FIRST_HUB, Role};
use roost_edge::Session;
use roost_model::job::{Job, JobAction, JobTargets, RolloutState};
use roost_model::twin::Patch;
use roost_model::{Limits, NodeId, PartitionId, Precondition};
use roost_service::JobDraft;
use roost_service::prelude::*;
use serde_json::{Value, json};

use super::{id, rows};
use crate::disk::Loss;
use crate::plan::PARTITIONS;
use crate::random::Random;
use crate::stories::{LIMIT, advance_time, done, formed};
use crate::workload::{Device, Workload, telemetry};
use crate::world::World;

const POLL_MILLIS: u64 = 250;
const MAX_POLLS: usize = 240;

fn parse(patch: &str) -> Patch {
    Patch::new(serde_json::from_str(patch).unwrap(), &Limits::default()).unwrap()
}

struct Fixture {
    /// The node that devices and the back end use. It initially leads no partition, and is never crashed.
    edge: NodeId,
    sessions: BTreeMap<usize, Session>,
    hub: HubClient,
    workload: Workload,
    world: World,
}

fn device(number: usize) -> Device {
    Device::new(FIRST_HUB, &format!("r{number}")).unwrap()
}

fn number_of(row: &Value) -> usize {
    row["deviceId"].as_str().unwrap()[1..].parse().unwrap()
}

/// Returns the leader of each partition. The first one coordinates the jobs.
fn leaders(world: &World) -> Vec<NodeId> {
    let leader = |partition: PartitionId| {
        let found = world.nodes.values().find(|node| {
            let handle = node
                .services()
                .unwrap()
                .system
                .cluster_hub()
                .partition(partition);
            handle.is_some_and(|handle| matches!(*handle.role().borrow(), Role::Leader { .. }))
        });
        found.unwrap().id()
    };
    (0..PARTITIONS).map(PartitionId).map(leader).collect()
}

fn draft(desired: &Value, rollout: Value) -> JobDraft {
    JobDraft {
        targets: JobTargets::Condition("*".into()),
        action: JobAction::UpdateTwin {
            tags: None,
            desired: Some(desired.to_string()),
        },
        start_at: None,
        max_duration: None,
        rollout: serde_json::from_value(rollout).unwrap(),
    }
}

impl Fixture {
    fn new(seed: u64, name: &str, devices: usize) -> Self {
        let mut world = formed(seed, name);
        assert!(
            world
                .run_until(LIMIT, |world| world.is_at_newest_level())
                .unwrap()
        );
        // Time for leadership to settle.
        advance_time(&mut world, 10_000);
        let leaders = leaders(&world);
        let edge = *world
            .nodes
            .keys()
            .rfind(|node| !leaders.contains(node))
            .unwrap();
        let mut fixture = Self {
            edge,
            sessions: BTreeMap::new(),
            hub: world.nodes[&edge].services().unwrap().system.hub(),
            workload: Workload::new(seed, FIRST_HUB, world.history().clone(), false),
            world,
        };
        for first in (0..devices).step_by(100) {
            let creations = join_all((first..devices.min(first + 100)).map(|number| {
                let hub = fixture.hub.clone();
                async move { hub.create_identity(device(number).draft()).await.is_ok() }
            }));
            assert!(!fixture.run(creations).contains(&false));
        }
        fixture
    }

    fn run<T: Send + 'static>(&mut self, task: impl Future<Output = T> + Send + 'static) -> T {
        let result = done(&self.world.nodes[&self.edge], Box::pin(task));
        assert!(
            self.world
                .run_until(LIMIT, |_| result.lock().is_some())
                .unwrap()
        );
        result.lock().take().unwrap()
    }

    /// Polls in simulated time until `read` returns `expected`.
    #[track_caller]
    fn wait_for<T: PartialEq + std::fmt::Debug>(
        &mut self,
        expected: T,
        read: impl Fn(&mut Self) -> T,
    ) {
        for _ in 0..MAX_POLLS {
            advance_time(&mut self.world, POLL_MILLIS);
            if read(self) == expected {
                return;
            }
        }
        assert_eq!(read(self), expected);
    }

    fn connect(&mut self, numbers: Range<usize>) {
        let services = self.world.nodes[&self.edge].services().unwrap();
        let connections = join_all(numbers.map(|number| {
            let client = self.workload.client(services);
            async move {
                loop {
                    if let Some(session) = telemetry::attach(&client, &device(number)).await {
                        return (number, session);
                    }
                    tokio::time::sleep(Duration::from_millis(POLL_MILLIS)).await;
                }
            }
        }));
        let sessions = self.run(connections);
        self.sessions.extend(sessions);
    }

    fn report(&mut self, number: usize, patch: &Value) {
        let session = self.sessions.remove(&number).unwrap();
        let patch = patch.to_string();
        let session = self.run(async move {
            while session.report_patch(parse(&patch), None).await.is_err() {
                tokio::time::sleep(Duration::from_millis(POLL_MILLIS)).await;
            }
            session
        });
        self.sessions.insert(number, session);
    }

    fn delete(&mut self, number: usize) {
        let hub = self.hub.clone();
        let identity = device(number).identity;
        self.run(async move { hub.delete_identity(&identity, Precondition::Any).await })
            .unwrap();
        self.sessions.remove(&number);
    }

    /// Crashes and restarts each partition's leader in turn.
    fn crash_leaders(&mut self) {
        for node in leaders(&self.world) {
            assert_ne!(node, self.edge);
            self.world.crash(node, Loss::Unsynced).unwrap();
            advance_time(&mut self.world, 2_000);
            self.world.start(node).unwrap();
            assert!(
                self.world
                    .run_until(LIMIT, |world| world.is_ready())
                    .unwrap()
            );
        }
    }

    fn create_job(&mut self, number: u64, desired: &Value, rollout: Value) {
        self.submit(number, draft(desired, rollout));
    }

    fn submit(&mut self, number: u64, draft: JobDraft) {
        let hub = self.hub.clone();
        self.run(async move { hub.create_job(id(number).unwrap(), draft).await })
            .unwrap();
    }

    /// Creates the job with the id `version`, which rolls out that version.
    fn roll_out(&mut self, version: u64, mut rollout: Value) {
        rollout["succeedWhen"] = format!("properties.reported.fw = {version}").into();
        rollout["failWhen"] = "properties.reported.state = 'failed'".into();
        self.create_job(version, &json!({"fw": version}), rollout);
    }

    fn job(&mut self, number: u64) -> Job {
        let hub = self.hub.clone();
        self.run(async move { hub.job(&id(number).unwrap()).await })
            .unwrap()
            .unwrap()
            .job
    }

    fn query(&mut self, text: String) -> Vec<Value> {
        let hub = self.hub.clone();
        self.run(async move { rows(&hub, &text).await }).unwrap()
    }

    /// Returns the devices whose desired properties ask for this version.
    fn desiring(&mut self, version: u64) -> Vec<usize> {
        let query = format!("SELECT deviceId FROM devices WHERE properties.desired.fw = {version}");
        self.query(query).iter().map(number_of).collect()
    }

    /// Returns each record's error code, or else its status, by device and job.
    fn outcomes(&mut self) -> Outcomes {
        let records = self.query("SELECT * FROM devices.jobs".into());
        let outcome = |record: &Value| {
            let job: u64 = record["jobId"].as_str().unwrap().parse().unwrap();
            let outcome = record["error"]["code"]
                .as_str()
                .or(record["status"].as_str());
            ((number_of(record), job), outcome.unwrap().to_owned())
        };
        records.iter().map(outcome).collect()
    }
}

type Outcomes = BTreeMap<(usize, u64), String>;

#[test]
fn a_first_wave_that_rolls_back_in_its_soak_spares_the_other_990_devices() {
    let _in_place = InPlace::enter();
    let mut fixture = Fixture::new(1, "rollout-soak", 1000);
    fixture.connect(0..1000);
    let rollout = json!({"waves": [10, "100%"], "soakSeconds": 5, "abort": {"failedPercent": 5}});
    fixture.roll_out(2, rollout);
    fixture.wait_for(10, |fixture| fixture.job(2).counts.running);
    let canaries = fixture.desiring(2);
    for canary in &canaries {
        fixture.report(*canary, &json!({"fw": 2}));
    }
    fixture.wait_for(RolloutState::Soaking, |fixture| {
        fixture.job(2).rollout_state()
    });
    for canary in &canaries {
        fixture.report(*canary, &json!({"fw": 1}));
    }
    fixture.crash_leaders();
    advance_time(&mut fixture.world, 3_000);
    fixture.wait_for(RolloutState::Paused, |fixture| {
        fixture.job(2).rollout_state()
    });
    assert_eq!(fixture.job(2).counts.failed, 10);
    assert_eq!(fixture.desiring(2).len(), 10);
}

#[test]
fn a_failure_counts_although_the_next_report_overwrites_it() {
    let _in_place = InPlace::enter();
    let mut fixture = Fixture::new(1, "rollout-overwritten", 2);
    fixture.connect(0..2);
    fixture.roll_out(2, json!({"waves": [2, "100%"], "soakSeconds": 600}));
    fixture.wait_for(2, |fixture| fixture.job(2).counts.running);
    fixture.report(0, &json!({"fw": 2}));
    fixture.wait_for(1, |fixture| fixture.job(2).counts.succeeded);
    // One device is soaking, and the other still running.
    for (_, session) in std::mem::take(&mut fixture.sessions) {
        let responses = fixture.run(async move {
            let patches = [r#"{"state":"failed"}"#, r#"{"fw":2,"state":"ok"}"#];
            join_all(patches.map(|patch| session.report_patch(parse(patch), None))).await
        });
        assert!(responses.iter().all(Result::is_ok));
    }
    fixture.wait_for(2, |fixture| fixture.job(2).counts.failed);
}

#[test]
fn offline_devices_end_at_the_newest_of_three_rollouts() {
    let _in_place = InPlace::enter();
    let mut fixture = Fixture::new(1, "rollout-overlap", 12);
    for version in 1..=3 {
        let number = version as usize;
        fixture.roll_out(version, json!({}));
        fixture.connect(number - 1..number);
    }
    fixture.connect(3..8);
    fixture.crash_leaders();
    fixture.connect(8..12);
    for version in [1, 2] {
        fixture.wait_for(12, |fixture| fixture.job(version).counts.canceled);
    }
    fixture.wait_for(12, |fixture| fixture.desiring(3).len());
}

#[test]
fn a_later_wave_writes_only_the_paths_that_no_newer_job_has_written() {
    let _in_place = InPlace::enter();
    let mut fixture = Fixture::new(1, "rollout-paths", 3);
    let rollout = json!({"waves": [1, "100%"], "soakSeconds": 5});
    fixture.create_job(1, &json!({"fw": 1, "rate": 60}), rollout);
    fixture.wait_for(1, |fixture| fixture.job(1).counts.succeeded);
    fixture.create_job(2, &json!({"fw": 2}), Value::Null);
    fixture.wait_for(3, |fixture| fixture.job(1).counts.succeeded);
    let both =
        "SELECT * FROM devices WHERE properties.desired.fw = 2 AND properties.desired.rate = 60";
    assert_eq!(fixture.query(both.into()).len(), 3);
    let outcomes = fixture.outcomes().into_values();
    assert_eq!(outcomes.filter(|one| one == "Superseded").count(), 2);
}

#[test]
fn a_rollback_withdraws_the_version_that_a_device_has_refused() {
    let _in_place = InPlace::enter();
    let mut fixture = Fixture::new(1, "rollout-back", 1);
    fixture.connect(0..1);
    fixture.roll_out(2, json!({}));
    fixture.wait_for(1, |fixture| fixture.job(2).counts.running);
    fixture.report(0, &json!({"fw": 1, "state": "failed"}));
    fixture.roll_out(1, json!({}));
    fixture.wait_for(1, |fixture| fixture.job(1).counts.succeeded);
    assert_eq!(fixture.desiring(1), [0]);
}

#[test]
fn a_matching_version_counts_as_success_but_a_stale_rollout_state_does_not() {
    let _in_place = InPlace::enter();
    let mut fixture = Fixture::new(1, "rollout-stale", 1);
    fixture.connect(0..1);
    fixture.report(0, &json!({"fw": 0, "state": "done", "progress": 100}));
    for (version, condition, report) in [
        (1, "state = 'done'", json!({"state": "done"})),
        (2, "progress = 100", json!({"fw": 2, "progress": 100})),
        (
            3,
            "fw = properties.desired.fw",
            json!({"fw": 3, "os": "4.1"}),
        ),
    ] {
        let rollout = json!({"succeedWhen": format!("properties.reported.{condition}")});
        fixture.create_job(version, &json!({"fw": version}), rollout);
        fixture.wait_for(1, |fixture| fixture.job(version).counts.running);
        fixture.report(0, &json!({"rssi": -60}));
        advance_time(&mut fixture.world, 500);
        assert_eq!(fixture.job(version).counts.running, 1, "{condition}");
        fixture.report(0, &report);
        fixture.wait_for(1, |fixture| fixture.job(version).counts.succeeded);
    }
    let rollout = json!({"succeedWhen": "properties.reported.os = '4.1'"});
    fixture.create_job(4, &json!({"image": "latest"}), rollout);
    fixture.wait_for(1, |fixture| fixture.job(4).counts.untouched);
}

#[test]
fn neither_a_scheduled_rollout_nor_a_retry_undoes_a_newer_job() {
    let _in_place = InPlace::enter();
    let mut fixture = Fixture::new(1, "rollout-order", 1);
    fixture.connect(0..1);
    fixture.roll_out(1, json!({"timeoutSeconds": 1}));
    let mut scheduled = draft(&json!({"fw": 2}), json!({}));
    scheduled.start_at = Some(
        fixture
            .job(1)
            .created_at
            .saturating_add(Duration::from_secs(6)),
    );
    fixture.submit(2, scheduled);
    fixture.wait_for(true, |fixture| fixture.job(1).has_ended());
    fixture.create_job(3, &json!({"fw": 3}), Value::Null);
    fixture.wait_for(1, |fixture| fixture.job(3).counts.succeeded);
    let mut retry = draft(&json!({"fw": 1}), json!({}));
    retry.targets = JobTargets::FailedOf(id(1).unwrap());
    fixture.submit(4, retry);
    for job in [2, 4] {
        fixture.wait_for(1, |fixture| fixture.job(job).counts.canceled);
    }
    assert_eq!(fixture.desiring(3), [0]);
}

/// The records that the guide's rules require, for rollouts whose first wave never ends.
#[derive(Default)]
struct Model {
    outcomes: Outcomes,
    newest: u64,
}

impl Model {
    fn change(&mut self, device: usize, job: u64, from: &[&str], to: &str) {
        if let Some(outcome) = self.outcomes.get_mut(&(device, job))
            && from.contains(&outcome.as_str())
        {
            *outcome = to.to_owned();
        }
    }

    fn start(&mut self, device: usize) {
        self.change(device, self.newest, &["pending"], "running");
        for job in 1..self.newest {
            self.change(device, job, &["pending", "running"], "Superseded");
        }
    }

    fn report(&mut self, device: usize, patch: &Value) {
        let job = self.newest;
        if patch["state"] == "failed" {
            self.change(device, job, &["running", "completed"], "ReportedFailure");
        } else if patch["fw"] == job {
            self.change(device, job, &["running"], "completed");
        } else if patch["fw"] == 0 {
            self.change(device, job, &["completed"], "ReportedFailure");
        }
    }

    fn delete(&mut self, device: usize) {
        for job in 1..=self.newest {
            self.change(device, job, &["pending", "running"], "DeviceNotFound");
        }
    }
}

#[test]
fn random_reports_jobs_deletions_and_crashes_follow_the_model() {
    let _in_place = InPlace::enter();
    for seed in 1..=2 {
        let mut random = Random::new(seed, "rollouts");
        // Device 0 stays offline, which keeps the jobs open.
        let mut devices = Vec::from_iter(0..8_usize);
        let mut fixture = Fixture::new(seed, &format!("rollout-model-{seed}"), devices.len());
        let mut model = Model::default();
        let crash_step = random.between(15, 50);
        for step in 0..60 {
            let number = *random.pick(&devices[1..]);
            if step % 15 == 0 {
                model.newest += 1;
                fixture.roll_out(
                    model.newest,
                    json!({"waves": [100, "100%"], "soakSeconds": 60}),
                );
                for device in &devices {
                    model
                        .outcomes
                        .insert((*device, model.newest), "pending".into());
                }
            } else if devices.len() > 4 && random.chance(5) {
                devices.retain(|device| *device != number);
                fixture.delete(number);
                model.delete(number);
            } else if fixture.sessions.contains_key(&number) {
                let patches = [
                    json!({"fw": model.newest}),
                    json!({"fw": model.newest, "state": "installed"}),
                    json!({"fw": model.newest, "state": "failed"}),
                    json!({"fw": 0}),
                    json!({"state": "failed"}),
                    json!({"rssi": -60}),
                ];
                let patch = random.pick(&patches);
                fixture.report(number, patch);
                model.report(number, patch);
            } else {
                fixture.connect(number..number + 1);
            }
            if step == crash_step {
                fixture.crash_leaders();
            }
            for device in fixture.sessions.keys() {
                model.start(*device);
            }
            fixture.wait_for((seed, step, model.outcomes.clone()), |fixture| {
                (seed, step, fixture.outcomes())
            });
            assert_eq!(fixture.desiring(model.newest).len(), fixture.sessions.len());
        }
    }
}
