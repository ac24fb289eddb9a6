use std::time::Duration;

use serde_json::json;

use super::*;
use crate::file::{FileContent, FileName, UploadId};
use crate::id::{Generation, HubName, PartitionId};
use crate::key::SymmetricKey;
use crate::limits::MAX_JOB_ANSWER_BYTES;
use crate::query::Source;
use crate::time::Timestamp;

const TICK: Duration = Duration::from_millis(200);

fn key(seed: u8) -> SymmetricKey {
    SymmetricKey::from_bytes(vec![seed; 32]).unwrap()
}

fn rollout(value: serde_json::Value) -> Result<Rollout, String> {
    let rollout: Rollout = serde_json::from_value(value).map_err(|error| error.to_string())?;
    rollout.validate(Source::Devices).map_err(|error| error.0)?;
    Ok(rollout)
}

/// A coordinator, and partitions that immediately use their whole allowance.
struct Fleet {
    job: Job,
    spec: JobSpec,
    shares: Vec<ShareReport>,
    now: Timestamp,
    targets_fail: bool,
    check: SoakEndCheck,
}

impl Fleet {
    fn new(rules: serde_json::Value, pending: &[u64]) -> Self {
        let now = Timestamp::from_secs(1_800_000_000);
        let share = |pending: &u64| ShareReport {
            is_selected: true,
            demand: *pending,
            counts: JobCounts {
                pending: *pending,
                ..JobCounts::default()
            },
            ..ShareReport::default()
        };
        Self {
            job: Job::new(
                JobId::parse("j").unwrap(),
                1,
                JobKind::UpdateTwin,
                now,
                Some(pending.len() as u16),
            ),
            spec: JobSpec {
                targets: JobTargets::Condition("*".into()),
                source: Source::Devices,
                action: JobAction::UpdateTwin {
                    tags: None,
                    desired: None,
                },
                start_at: now,
                max_duration: Some(Duration::from_secs(3600)),
                rollout: Some(rollout(rules).unwrap()),
                files: Vec::new(),
                link_key: key(1),
            },
            shares: pending.iter().map(share).collect(),
            now,
            targets_fail: false,
            check: SoakEndCheck::NotNeeded,
        }
    }

    /// Runs for `seconds` and returns the number of targets started.
    fn run(&mut self, seconds: u64) -> u64 {
        for _ in 0..seconds * 5 {
            for (number, share) in (0..).zip(&mut self.shares) {
                let Some(directive) = self.job.directive(PartitionId(number)) else {
                    continue;
                };
                share.directive = directive;
                let available = directive.allowance.saturating_sub(share.counts.started);
                let starts = if directive.mode == ShareMode::Run {
                    available.min(share.demand)
                } else {
                    0
                };
                share.demand -= starts;
                share.counts.pending -= starts;
                share.counts.started += starts;
                *(if self.targets_fail {
                    &mut share.counts.failed
                } else {
                    &mut share.counts.succeeded
                }) += starts;
            }
            let reports = if self.job.phase == JobPhase::Queued {
                &[]
            } else {
                &self.shares[..]
            };
            self.job = self
                .job
                .advance_after_check(&self.spec, reports, self.check, self.now)
                .unwrap_or(self.job.clone());
            self.now = self.now.saturating_add(TICK);
        }
        self.counts().started
    }

    fn counts(&self) -> JobCounts {
        self.shares.iter().map(|share| share.counts).sum()
    }
}

#[test]
fn a_failed_first_wave_pauses_the_rollout_until_resumed() {
    let rules =
        json!({"waves": [10, "10%", "100%"], "abort": {"failedPercent": 5, "minDevices": 50}});
    let mut fleet = Fleet::new(rules, &[250, 250, 499, 1]);
    fleet.targets_fail = true;
    assert_eq!(fleet.run(60), 10);
    assert_eq!(fleet.job.rollout_state(), RolloutState::Paused);
    assert_eq!(
        fleet.job.reason.as_deref(),
        Some("10 of 10 devices have failed, more than 5%")
    );
    let counts = fleet.counts();
    fleet.job.resume(counts).unwrap();
    assert_eq!(fleet.run(60), 100);
    fleet.targets_fail = false;
    let counts = fleet.counts();
    fleet.job.resume(counts).unwrap();
    assert_eq!((fleet.run(60), fleet.job.status()), (1000, "completed"));
    assert!(fleet.job.pause("late").is_err());
}

#[test]
fn a_wave_and_the_job_wait_for_the_check_at_the_end_of_the_soak() {
    let mut fleet = Fleet::new(json!({"waves": [1, "100%"], "soakSeconds": 5}), &[3]);
    fleet.check = SoakEndCheck::Pending;
    assert_eq!(fleet.run(60), 1);
    fleet.check = SoakEndCheck::Complete;
    fleet.run(1);
    assert_eq!(fleet.job.status(), "completed");

    let mut fleet = Fleet::new(json!({}), &[3]);
    fleet.check = SoakEndCheck::Pending;
    assert_eq!(fleet.run(60), 3);
    assert_eq!(fleet.job.rollout_state(), RolloutState::Soaking);
    fleet.run(3600);
    assert_eq!(fleet.job.phase, JobPhase::Ended(JobEnd::Completed));
}

#[test]
fn a_wave_is_filled_from_other_partitions_when_its_devices_go_offline() {
    let mut fleet = Fleet::new(
        json!({"waves": [10, "100%"], "manual": true, "soakSeconds": 30}),
        &[100, 100],
    );
    fleet.job.phase = JobPhase::Running;
    fleet.job.allowances = vec![10, 0];
    fleet.shares[0].demand = 0;
    assert_eq!(
        (fleet.run(5), fleet.job.rollout_state()),
        (10, RolloutState::Soaking)
    );
    assert_eq!(
        (fleet.run(30), fleet.job.rollout_state()),
        (10, RolloutState::Paused)
    );
}

#[test]
fn targets_start_at_the_configured_rate_within_one_second() {
    for per_minute in [1_u64, 30, 90, 600, 60_000] {
        let mut fleet = Fleet::new(json!({"ratePerMinute": per_minute}), &[100_000; 3]);
        for second in 1..=130 {
            let started = fleet.run(1);
            assert!(
                started <= ((second + 1) * per_minute).div_ceil(60),
                "{per_minute}: {started} in {second} s"
            );
            assert!(
                started >= (second - 1) * per_minute / 60,
                "{per_minute}: {started} in {second} s"
            );
        }
    }
}

#[test]
fn an_invalid_rollout_is_refused_with_its_cause() {
    for (value, cause) in [
        (
            json!({"waves": [10, 10, "100%"]}),
            "larger than the one before",
        ),
        (
            json!({"waves": ["50%", "10%", "100%"]}),
            "larger than the one before",
        ),
        (json!({"waves": [10, "50%"]}), "must be 100%"),
        (json!({"waves": ["ten"]}), "invalid wave ten"),
        (
            json!({"waves": ["1%", "100%"], "continuous": true}),
            "must be counts",
        ),
        (json!({"rate": 5}), "unknown field `rate`"),
        (json!({"retries": 11}), "0 to 10"),
        (
            json!({"succeedWhen": "properties.reported.v = "}),
            "succeedWhen: line 1, column 25",
        ),
        (json!({"window": {"from": "22:00", "to": "4"}}), "window.to"),
        (
            json!({"window": {"from": "22:00", "to": "04:00", "timeZone": "Mars/Base"}}),
            "IANA",
        ),
    ] {
        let error = rollout(value).unwrap_err();
        assert!(error.contains(cause), "{error}");
    }
    let waves = rollout(json!({"waves": ["10", "0.5%", "10%", "100%"]})).unwrap();
    assert_eq!(waves.wave_sizes(1001), [10, 101, 1001]);
    assert_eq!(
        serde_json::to_value(&waves.waves).unwrap(),
        json!(["10", "0.5%", "10%", "100%"])
    );
}

#[test]
fn a_window_crosses_midnight_and_follows_daylight_saving() {
    let value =
        json!({"days": ["Sat"], "from": "22:00", "to": "04:00", "timeZone": "Europe/Berlin"});
    let window: Window = serde_json::from_value(value).unwrap();
    let is_open = |time, zone| window.is_open(Timestamp::parse_iso(time).unwrap(), zone);
    // Clocks go forward in the night after Saturday, 28 March 2026.
    for (time, expected) in [
        ("2026-03-28T02:00:00Z", false),
        ("2026-03-28T20:59:59Z", false),
        ("2026-03-28T21:00:00Z", true),
        ("2026-03-29T01:59:59Z", true),
        ("2026-03-29T02:00:00Z", false),
        ("2026-03-29T21:00:00Z", false),
    ] {
        assert_eq!(is_open(time, None), Some(expected), "{time}");
    }
    assert_eq!(
        is_open("2026-03-28T13:00:00Z", Some("Asia/Tokyo")),
        Some(true)
    );
    assert_eq!(is_open("2026-03-28T13:00:00Z", Some("CEST?")), None);
}

#[test]
fn placeholders_become_signed_links_and_other_json_is_unchanged() {
    let json = r#"{"${file:key}": 12345678901234567890, "a": "${file:fw\/2.1}", "b": "see \"${file:x}\""}"#;
    assert_eq!(named_files(json), ["fw/2.1"]);
    let file = JobFile {
        name: FileName::parse("fw/2.1").unwrap(),
        content: FileContent {
            upload: UploadId::from_bytes([1; 16]),
            manifest: [2; 32],
            size: 7,
        },
        sha256: [0xab; 32],
    };
    let token = LinkToken::new(
        &key(1),
        (PartitionId(3), 4, Generation(5)),
        0,
        Timestamp(6000),
    );
    let link = token.link(&HubName::parse("hub").unwrap(), &file);
    let expected = json.replace(
        r#""${file:fw\/2.1}""#,
        &serde_json::to_string(&link).unwrap(),
    );
    assert_eq!(with_links(json, |_| Some(link.clone())), expected);

    let read: LinkToken = link
        .url
        .strip_prefix("https://hub/files/d/")
        .unwrap()
        .parse()
        .unwrap();
    assert!(read.is_signed_by(&key(1)) && !read.is_signed_by(&key(2)));
    let mut later = read;
    later.expires_at = Timestamp::MAX;
    assert!(!later.is_signed_by(&key(1)));
}

#[test]
fn a_truncated_response_is_flagged() {
    assert!(!MethodResponse::new(200, &[b'1'; MAX_JOB_ANSWER_BYTES]).is_cut);
    let truncated = MethodResponse::new(200, &[b'1'; MAX_JOB_ANSWER_BYTES + 1]);
    assert_eq!(
        (truncated.is_cut, truncated.payload.len()),
        (true, MAX_JOB_ANSWER_BYTES)
    );
}

#[test]
fn a_long_response_is_truncated() {
    let limit = crate::limits::MAX_JOB_ANSWER_BYTES;
    assert!(!super::MethodResponse::new(200, &vec![b'1'; limit]).is_cut);
    let truncated = super::MethodResponse::new(200, &vec![b'1'; limit + 1]);
    assert_eq!((truncated.is_cut, truncated.payload.len()), (true, limit));
}

#[test]
fn a_job_that_was_due_starts_although_the_clock_was_set_back() {
    let Fleet {
        job, mut spec, now, ..
    } = Fleet::new(json!({"waves": ["100%"]}), &[1]);
    let earlier = now.saturating_sub(Duration::from_secs(3600));
    assert_eq!(
        job.advance(&spec, &[], earlier).unwrap().phase,
        JobPhase::Running
    );
    spec.start_at = now.saturating_add(TICK);
    assert_eq!(job.advance(&spec, &[], now), None);
}

#[test]
fn a_target_that_never_started_does_not_count_towards_abort() {
    let rules = json!({"waves": [1, "100%"], "abort": {"failedPercent": 5}});
    let mut fleet = Fleet::new(rules, &[2]);
    fleet.shares[0].counts.failed = 1;
    assert_eq!((fleet.run(5), fleet.job.status()), (2, "completed"));
}

#[test]
fn a_time_zone_may_be_an_offset_and_a_blank_one_is_absent() {
    let window: Window = serde_json::from_value(json!({"from": "03:00", "to": "04:00"})).unwrap();
    let is_open = |zone| window.is_open(Timestamp::from_secs(24 * 3600), Some(zone));
    assert_eq!(["+03:00", "UTC+0330", "-21"].map(is_open), [Some(true); 3]);
    assert_eq!(["", " ", "-03:00"].map(is_open), [Some(false); 3]);
    assert_eq!(is_open("W. Europe Standard Time"), None);
}

#[test]
fn a_window_skipped_by_daylight_saving_opens_a_week_later_with_a_warning() {
    let window =
        json!({"days": ["sun"], "from": "02:07", "to": "03:00", "timeZone": "Europe/Berlin"});
    let Fleet { mut spec, now, .. } = Fleet::new(json!({"window": window}), &[]);
    spec.start_at = "2027-03-28T00:30:10Z".parse().unwrap();
    let opening: Timestamp = "2027-04-04T00:07Z".parse().unwrap();
    assert_eq!(spec.next_window(now), Some(opening));
    assert_eq!(spec.next_window(opening), None);
    assert!(spec.warnings(now).concat().contains("no device can start"));
    spec.max_duration = None;
    assert!(!spec.warnings(now).concat().contains("window"));
}

#[test]
fn an_update_that_is_empty_nested_or_has_a_misplaced_link_gets_a_warning() {
    let Fleet { mut spec, now, .. } = Fleet::new(json!({}), &[]);
    for (desired, expected) in [
        (json!({"$version": 1}), "changes nothing"),
        (json!({"properties": {"desired": {}}}), "inner object"),
        (json!({"run": ["wget ${file:fw}"]}), "wget ${file:fw}"),
        (json!({"image": "${FILE:fw}"}), "whole value"),
        (json!({"image": "${file:fw}"}), ""),
    ] {
        spec.action = JobAction::UpdateTwin {
            tags: None,
            desired: Some(desired.to_string()),
        };
        let warnings = spec.warnings(now).concat();
        assert!(warnings.contains(expected), "{warnings}");
        assert_eq!(warnings.is_empty(), expected.is_empty());
    }
}

#[test]
fn an_update_with_too_many_objects_is_refused_before_it_is_parsed() {
    let unfinished = format!(r#"{{"a":[{}"#, r#"{"a":0},"#.repeat(100_000));
    let error = JobAction::patch(Some(&unfinished), &crate::Limits::default()).unwrap_err();
    assert!(error.to_string().contains("100001 objects"), "{error}");
}
