//! A back end that schedules jobs: twin updates for its own devices, and method calls for the workload's shared
//! devices.

#[cfg(test)]
mod rollout_tests;

use std::time::Duration;

use anyhow::{Context as _, ensure};
use roost_actors::HubClient;
use roost_model::document::JobSettings;
use roost_model::job::{JobAction, JobEnd, JobId, JobPhase, JobTargets, Rollout, Wave};
use roost_model::{Precondition, Timestamp};
use roost_service::JobDraft;
use roost_service::prelude::*;
use serde_json::Value;

use super::{Client, Device, Shared};
use crate::clock::date;
use crate::history::{Call, Outcome};
use crate::timekeeping::{TOLERANCE, UncertainPeriods};

const FLEET_SIZE: u64 = 4;
const METHOD_TIMEOUT: Duration = Duration::from_secs(2);

/// A set of devices that only jobs change.
#[derive(Debug, Clone, Default)]
pub(super) struct Fleet {
    devices: Vec<Device>,
    jobs: Vec<RequestedJob>,
}

#[derive(Debug, Clone, Copy)]
struct RequestedJob {
    number: u64,
    /// In simulated milliseconds.
    requested_at: u64,
    is_acknowledged: bool,
}

/// The conditions of a run that decide what a wrong cluster time may do to a job.
#[derive(Debug, Clone, Default)]
pub(super) struct Timing {
    pub(super) uncertain_periods: UncertainPeriods,
    /// Whether the removal of ended jobs is disabled.
    pub(super) keeps_ended_jobs: bool,
}

impl Timing {
    /// Returns whether a wrong time can have made an ended job look older than the job history period.
    fn may_have_removed(&self, requested_at: u64) -> bool {
        let error = self.uncertain_periods.largest_error(requested_at, u64::MAX);
        !self.keeps_ended_jobs && error / 1000 >= JobSettings::default().job_history_seconds.into()
    }

    /// Returns whether a wrong time while a job ran can have used up its `time_limit`. `ended_at` does not show that if
    /// the time was corrected before the last target failed.
    fn may_have_expired(
        &self,
        requested_at: u64,
        ended_at: Timestamp,
        time_limit: Duration,
    ) -> bool {
        let periods = &self.uncertain_periods;
        // An end before the request was stamped with a wrong time, and says nothing about the true one.
        let end = ended_at.as_millis().checked_sub(date(0).as_millis());
        let end = end.filter(|end| *end >= requested_at).unwrap_or(u64::MAX);
        let margin = periods.largest_error(requested_at, end).max(TOLERANCE);
        let error = periods.largest_error(requested_at, end.saturating_add(margin));
        // The error counts twice: the time can be behind at the start, and ahead later.
        Duration::from_millis(error).saturating_mul(2) >= time_limit
    }
}

pub(super) async fn run(mut client: Client, may_time_jump: bool) {
    let stopped = client.stopped();
    tokio::select! {
        biased;
        () = stopped => {}
        result = Box::pin(schedule(&mut client, may_time_jump)) => {
            let result = result.map_err(|error| error.to_string());
            client.history.note(format_args!("no further jobs: {result:?}"));
        }
    }
}

/// Disables the expiry of finished jobs. If most clocks are wrong at once, the cluster's time can jump by years, and
/// jobs would legitimately expire.
async fn keep_jobs_for_ever(hub: &HubClient) -> anyhow::Result<()> {
    let settings = JobSettings {
        job_history_seconds: u32::MAX,
        ..JobSettings::default()
    };
    let replace = |_| Ok(Some(settings.clone()));
    hub.update_document("", Precondition::None, replace).await?;
    Ok(())
}

async fn schedule(client: &mut Client, may_time_jump: bool) -> anyhow::Result<()> {
    let hub = client.services.system.hub();
    let fleet = client.next_value();
    if may_time_jump {
        keep_jobs_for_ever(&hub).await?;
    }
    let devices =
        (0..FLEET_SIZE).map(|index| Device::new(client.shared.hub, &format!("j{fleet}-{index}")));
    let devices = devices.collect::<anyhow::Result<Vec<_>>>()?;
    for device in &devices {
        hub.create_identity(device.draft()).await?;
    }
    client.shared.fleets.lock().insert(
        fleet,
        Fleet {
            devices,
            jobs: Vec::new(),
        },
    );
    while !client.is_stopping() {
        let number = client.next_value();
        let waves = vec![Wave::Count(1), Wave::Share(10_000)];
        let draft = JobDraft {
            targets: JobTargets::Condition(format!("STARTSWITH(deviceId, 'j{fleet}-')")),
            action: JobAction::UpdateTwin {
                tags: None,
                desired: Some(format!(r#"{{"j{number}":1}}"#)),
            },
            start_at: None,
            max_duration: None,
            rollout: client.random.chance(50).then(|| Rollout {
                waves,
                ..Rollout::default()
            }),
        };
        let requested_at = client.history.time().now();
        let note = |is_acknowledged| {
            let mut fleets = client.shared.fleets.lock();
            let jobs = &mut fleets.entry(fleet).or_default().jobs;
            jobs.retain(|known| known.number != number);
            jobs.push(RequestedJob {
                number,
                requested_at,
                is_acknowledged,
            });
        };
        note(false);
        note(hub.create_job(id(number)?, draft).await.is_ok());
        call_method(client, &hub).await?;
        client.idle(2_000).await;
    }
    Ok(())
}

/// Schedules a job that calls a method. The `methods` invariant reports the call if it runs twice.
async fn call_method(client: &mut Client, hub: &HubClient) -> anyhow::Result<()> {
    let device = client.pick_device();
    let number = client.next_value();
    let open = client.begin(Call::Invoke {
        device: device.name,
        number,
    });
    let draft = JobDraft {
        targets: JobTargets::Devices(vec![device.identity.device]),
        action: JobAction::InvokeMethod {
            name: number.to_string(),
            payload: String::new(),
            response_timeout: METHOD_TIMEOUT,
        },
        start_at: None,
        max_duration: Some(METHOD_TIMEOUT * 2),
        rollout: None,
    };
    let _ = hub.create_job(id(number)?, draft).await;
    open.end(Outcome::Unknown);
    Ok(())
}

fn id(number: u64) -> anyhow::Result<JobId> {
    Ok(JobId::parse(&number.to_string())?)
}

/// Cross-checks counters, records and twins. Fails until every twin job has ended.
pub(super) async fn audit(
    hub: &HubClient,
    shared: &Shared,
    timing: &Timing,
) -> anyhow::Result<Vec<String>> {
    let fleets = shared.fleets.lock().clone();
    let mut violations = Vec::new();
    for (number, fleet) in fleets {
        let mut completed = Vec::new();
        let mut removed = Vec::new();
        for requested in fleet.jobs {
            let job = requested.number;
            let Some(view) = hub.job(&id(job)?).await? else {
                if timing.may_have_removed(requested.requested_at) {
                    removed.push(job);
                } else if requested.is_acknowledged {
                    violations.push(format!("job {job} is gone"));
                }
                continue;
            };
            ensure!(view.job.has_ended(), "{:?} has not ended", view.job);
            let done = format!(
                "SELECT deviceId FROM devices.jobs WHERE jobId = '{job}' AND status = 'completed'"
            );
            let done = rows(hub, &done).await?;
            let counts = view.job.counts;
            let time_limit = view.spec.end_at().since(view.spec.start_at);
            let expired_early = view.job.phase == JobPhase::Ended(JobEnd::Expired)
                && view.job.ended_at.is_some_and(|at| {
                    timing.may_have_expired(requested.requested_at, at, time_limit)
                });
            let is_complete = counts.succeeded == fleet.devices.len() as u64
                || view.job.ended_at >= Some(view.spec.end_at())
                || expired_early;
            if counts.succeeded != done.len() as u64 || !is_complete {
                violations.push(format!(
                    "job {job} has {counts:?}, and the completed records {done:?}"
                ));
            }
            completed.extend(done.into_iter().map(|record| (job, record)));
        }
        let twins = format!("SELECT * FROM devices WHERE STARTSWITH(deviceId, 'j{number}-')");
        for twin in rows(hub, &twins).await? {
            let own = completed
                .iter()
                .filter(|(_, record)| record["deviceId"] == twin["deviceId"]);
            let own = Vec::from_iter(own.map(|(job, _)| job));
            let desired = &twin["properties"]["desired"];
            // The records of a removed job are gone, so only the twin tells whether the job reached it.
            let unrecorded = removed
                .iter()
                .filter(|job| desired[format!("j{job}")] == 1)
                .count();
            if desired["$version"] != own.len() + unrecorded + 1
                || own.iter().any(|job| desired[format!("j{job}")] != 1)
            {
                violations.push(format!("the jobs {own:?} have completed for {twin}"));
            }
        }
    }
    Ok(violations)
}

async fn rows(hub: &HubClient, query: &str) -> anyhow::Result<Vec<Value>> {
    let page = hub.query(query, 100, None).await?;
    ensure!(page.continuation.is_none(), "{query} has a second page");
    let rows = page
        .rows
        .iter()
        .map(|row| serde_json::from_slice(row).context("a row is not JSON"));
    rows.collect()
}

#[cfg(test)]
mod tests {
    use roost_cluster::FIRST_HUB;
    use roost_cluster::blocking::InPlace;
    use roost_model::NodeId;

    use super::*;
    use crate::stories::{LIMIT, done, formed};
    use crate::workload::Workload;

    /// Runs job `number` to its end. It applies the patch of job 1, whatever its own number is.
    async fn apply_first_patch(hub: &HubClient, number: u64) {
        let draft = JobDraft {
            targets: JobTargets::Condition("STARTSWITH(deviceId, 'j0-')".into()),
            action: JobAction::UpdateTwin {
                tags: None,
                desired: Some(r#"{"j1":1}"#.into()),
            },
            start_at: None,
            max_duration: None,
            rollout: None,
        };
        let id = id(number).unwrap();
        hub.create_job(id.clone(), draft).await.unwrap();
        while !hub.job(&id).await.unwrap().unwrap().job.has_ended() {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    }

    #[test]
    fn only_a_large_error_while_a_job_ran_excuses_its_expiry() {
        const HOUR: u64 = 3_600_000;
        let is_excused = |period, error, ended_at| {
            let timing = Timing {
                uncertain_periods: UncertainPeriods::one(period, error),
                keeps_ended_jobs: false,
            };
            timing.may_have_expired(5_000, ended_at, Duration::from_millis(HOUR))
        };
        assert!(is_excused(6_000..7_000, HOUR, date(9_000)));
        assert!(!is_excused(6_000..7_000, HOUR / 4, date(9_000)));
        assert!(!is_excused(1_000..4_000, HOUR, date(9_000)));
        assert!(!is_excused(12_000..13_000, HOUR, date(9_000)));
        assert!(is_excused(12_000..13_000, HOUR, Timestamp(7)));
    }

    #[test]
    fn the_audit_finds_a_lost_job_a_repeated_patch_and_a_missed_target_despite_a_wrong_time() {
        let _in_place = InPlace::enter();
        let mut world = formed(1, "job-audit");
        assert!(
            world
                .run_until(LIMIT, |world| world.is_at_newest_level())
                .unwrap()
        );
        let shared = Workload::new(1, FIRST_HUB, world.history().clone(), false).shared;
        let node = &world.nodes[&NodeId(1)];
        let hub = node.services().unwrap().system.hub();
        let audits = done(node, async move {
            let device = Device::new(FIRST_HUB, "j0-0").unwrap();
            hub.create_identity(device.draft()).await.unwrap();
            // Job 2 counts as acknowledged, but the hub does not have it.
            let fleet = Fleet {
                devices: vec![device],
                jobs: Vec::from([1, 2].map(|number| RequestedJob {
                    number,
                    requested_at: 0,
                    is_acknowledged: true,
                })),
            };
            shared.fleets.lock().insert(0, fleet);
            apply_first_patch(&hub, 1).await;
            let wrong_time = Timing {
                uncertain_periods: UncertainPeriods::one(0..u64::MAX, u64::MAX),
                keeps_ended_jobs: false,
            };
            let lost = audit(&hub, &shared, &Timing::default()).await;
            let expired = audit(&hub, &shared, &wrong_time).await;
            apply_first_patch(&hub, 3).await;
            let repeated = audit(&hub, &shared, &wrong_time).await;
            // The fleet gains a device that job 1 has not reached.
            let other = Device::new(FIRST_HUB, "j0-1").unwrap();
            shared
                .fleets
                .lock()
                .entry(0)
                .or_default()
                .devices
                .push(other);
            let missed = audit(&hub, &shared, &wrong_time).await;
            [lost, expired, repeated, missed].map(Result::unwrap)
        });
        assert!(world.run_until(LIMIT, |_| audits.lock().is_some()).unwrap());
        let [lost, expired, repeated, missed] = audits.lock().take().unwrap();
        assert_eq!(lost, ["job 2 is gone"]);
        assert_eq!(expired, [""; 0]);
        assert_eq!(repeated.len(), 1);
        assert!(
            repeated[0].starts_with("the jobs [1] have completed"),
            "{repeated:?}"
        );
        assert!(missed[0].starts_with("job 1 has"), "{missed:?}");
    }
}
