//! Checks a rollout's successful targets at the end of their soak, for the fields that change without a write, such as
//! `connectionState` and `lastMessageTime`.
//!
//! A wave's targets are checked together, when the coordinator asks. In the last wave each target's soak ends at its
//! own time. A target that may be rebooting stays undecided for a grace period, and the wave waits for it.
//!
//! A stored session outlives a crash of its edge, so a connected target passes only once that edge confirms the session.
//!
//! Only failures are stored, so a new leader repeats the check.

use std::collections::BTreeMap;
use std::time::Duration;

use roost_model::job::{FieldKind, JobShare, TargetError, TargetRecord, TargetState};
use roost_model::{Identity, Timestamp};
use roost_partition::{DetachReason, EndedSession, PartitionError, Reader, TargetStep, TwinRow};

use super::failures::{FailureCheck, fail_completed};

const SCAN_RECORDS: usize = 8192;
/// The scan pauses while this many targets are undecided.
const MAX_UNDECIDED: usize = 65_536;
const RECHECKS_PER_STEP: usize = 2048;
/// The minimum time between the starts of two scans of the last wave.
const SCAN_INTERVAL: Duration = Duration::from_secs(2);
/// Scans of the last wave overlap by this time, because a record's time precedes its commit.
const SCAN_OVERLAP: Duration = Duration::from_secs(10);
/// A new leader checks the targets of the last wave whose soaks have ended within this time.
const LOOKBACK: Duration = Duration::from_secs(900);

/// The inputs of one step of the check.
pub(super) struct Inputs<'a> {
    pub(super) reader: &'a Reader,
    pub(super) check: &'a FailureCheck,
    pub(super) share: &'a JobShare,
    pub(super) now: Timestamp,
    /// Since when this leader has watched the rollout without interruption.
    pub(super) watched_since: Timestamp,
}

/// The results of one step of the check.
#[derive(Default)]
pub(super) struct Findings {
    pub(super) failures: Vec<TargetStep>,
    /// The sessions of the targets that [pass](WaveCheck::pass) if their edges confirm them.
    pub(super) sessions: Vec<EndedSession>,
}

/// The check of one wave's targets in one partition.
#[derive(Debug, Default)]
pub(super) struct WaveCheck {
    scan: Option<Scan>,
    /// The targets in their grace period or with an unconfirmed session, each with the end of its soak.
    undecided: BTreeMap<Identity, Timestamp>,
    /// The last undecided target that was rechecked, if there are more than fit in one step.
    recheck_after: Option<Identity>,
}

/// A scan of the job's records for the soaks that have ended between `from` and its start.
#[derive(Debug)]
struct Scan {
    from: Timestamp,
    started_at: Timestamp,
    /// `None` once the scan is complete.
    cursor: Option<Vec<u8>>,
    /// The number of targets with an outcome at the start.
    finished: u64,
    /// The earliest end of a soak after the start.
    next_end: Option<Timestamp>,
}

enum Verdict {
    Passed,
    PassedIfHeld(EndedSession),
    Undecided,
    Failed(TargetError),
}

impl WaveCheck {
    /// Checks a page of targets. Performs blocking I/O.
    pub(super) fn step(&mut self, inputs: &Inputs<'_>) -> Result<Findings, PartitionError> {
        self.start_scan_if_due(inputs);
        let mut soak_ends = self.next_rechecks();
        for (identity, soak_end) in self.scan_page(inputs)? {
            soak_ends.entry(identity).or_insert(soak_end);
        }
        let identities = Vec::from_iter(soak_ends.keys().cloned());
        let verdicts = inputs.reader.map_twins(&identities, |index, twin| {
            let identity = &identities[index];
            let was_undecided = self.undecided.contains_key(identity);
            inputs.examine(identity, twin, soak_ends[identity], was_undecided)
        })?;
        let mut findings = Findings::default();
        for ((identity, soak_end), found) in soak_ends.into_iter().zip(verdicts) {
            match found? {
                (_, Verdict::Passed) => {
                    self.undecided.remove(&identity);
                }
                // A failed target stays undecided until a recheck finds the failure in its record.
                (version, verdict) => {
                    self.undecided.entry(identity.clone()).or_insert(soak_end);
                    match verdict {
                        Verdict::Failed(error) => findings.failures.push(TargetStep {
                            identity,
                            version,
                            action: fail_completed(error),
                        }),
                        Verdict::PassedIfHeld(session) => findings.sessions.push(session),
                        Verdict::Passed | Verdict::Undecided => {}
                    }
                }
            }
        }
        Ok(findings)
    }

    /// Passes the targets whose sessions have been confirmed.
    pub(super) fn pass(&mut self, identities: &[Identity]) {
        for identity in identities {
            self.undecided.remove(identity);
        }
    }

    /// Returns whether every target that the scan has found has a verdict.
    pub(super) fn is_decided(&self) -> bool {
        self.undecided.is_empty()
    }

    /// Returns whether the scan has found every target that has succeeded so far.
    pub(super) fn is_scanned(&self, inputs: &Inputs<'_>) -> bool {
        self.scan.as_ref().is_some_and(|scan| {
            scan.cursor.is_none() && scan.next_end.is_none() && scan.finished == inputs.finished()
        })
    }

    fn start_scan_if_due(&mut self, inputs: &Inputs<'_>) {
        let now = inputs.now;
        let from = match &self.scan {
            None => now.saturating_sub(LOOKBACK),
            Some(last) => {
                let has_work = last.finished != inputs.finished()
                    || last.next_end.is_some_and(|end| end <= now);
                let is_recent =
                    last.started_at <= now && now.since(last.started_at) < SCAN_INTERVAL;
                if last.cursor.is_some() || is_recent || !has_work {
                    return;
                }
                last.started_at.min(now).saturating_sub(SCAN_OVERLAP)
            }
        };
        self.scan = Some(Scan {
            from,
            started_at: now,
            cursor: Some(Vec::new()),
            finished: inputs.finished(),
            next_end: None,
        });
    }

    /// Returns the targets on the scan's next page whose soaks have ended, each with that time.
    fn scan_page(
        &mut self,
        inputs: &Inputs<'_>,
    ) -> Result<Vec<(Identity, Timestamp)>, PartitionError> {
        let has_room = self.undecided.len() < MAX_UNDECIDED;
        let Some(scan) = self.scan.as_mut().filter(|_| has_room) else {
            return Ok(Vec::new());
        };
        let Some(after) = scan.cursor.take() else {
            return Ok(Vec::new());
        };
        let (from, started_at) = (scan.from, scan.started_at);
        let next_end = std::cell::Cell::new(scan.next_end);
        let has_ended = |record: &TargetRecord| match inputs.soak_end(record, started_at) {
            Some(end) if end > started_at => {
                next_end.set(Some(next_end.get().map_or(end, |next| next.min(end))));
                false
            }
            end => end.is_some_and(|end| end >= from),
        };
        let (reader, id) = (inputs.reader, &inputs.share.id);
        let (identities, cursor) = reader.filter_targets(id, &after, SCAN_RECORDS, has_ended)?;
        scan.cursor = cursor;
        scan.next_end = next_end.get();
        let mut page = Vec::new();
        for identity in identities {
            let record = reader.target_record(id, &identity)?;
            let end = record.and_then(|record| inputs.soak_end(&record, started_at));
            page.extend(end.map(|end| (identity, end)));
        }
        Ok(page)
    }

    /// Returns the next undecided targets, in rotation.
    fn next_rechecks(&mut self) -> BTreeMap<Identity, Timestamp> {
        let after = self.recheck_after.take();
        let remaining = self
            .undecided
            .iter()
            .skip_while(|(identity, _)| Some(*identity) <= after.as_ref());
        let page: BTreeMap<_, _> = remaining
            .take(RECHECKS_PER_STEP)
            .map(|(identity, end)| (identity.clone(), *end))
            .collect();
        if page.len() == RECHECKS_PER_STEP {
            self.recheck_after = page.keys().next_back().cloned();
        }
        page
    }
}

impl Inputs<'_> {
    /// Returns the number of targets with an outcome. A failure after a success does not change it.
    fn finished(&self) -> u64 {
        self.share.counts.succeeded + self.share.counts.failed
    }

    /// Returns when the target's soak ends, or `None` unless it has succeeded in the current wave.
    fn soak_end(&self, record: &TargetRecord, wave_end: Timestamp) -> Option<Timestamp> {
        let rollout = &self.check.rules.rollout;
        let wave = self.share.directive.wave;
        let has_succeeded =
            record.state == TargetState::Completed && record.attempts > 0 && record.wave == wave;
        has_succeeded.then(|| {
            if rollout.is_last_wave(wave) {
                record.updated_at.saturating_add(rollout.soak())
            } else {
                wave_end
            }
        })
    }

    /// Returns the version of the target's record, and the verdict on it.
    fn examine(
        &self,
        identity: &Identity,
        twin: Option<&TwinRow<'_>>,
        soak_end: Timestamp,
        was_undecided: bool,
    ) -> Result<(u32, Verdict), PartitionError> {
        let record = self.reader.target_record(&self.share.id, identity)?;
        let Some(record) = record.filter(|record| record.state == TargetState::Completed) else {
            return Ok((0, Verdict::Passed));
        };
        let verdict = match twin.filter(|twin| twin.generation() == record.generation) {
            Some(twin) if self.check.is_superseded(self.reader, twin)? => Verdict::Passed,
            Some(twin) => self.verdict(&record, twin, soak_end, was_undecided)?,
            None if was_undecided => Verdict::Failed(TargetError::not_found()),
            // The soak watcher fails a target that is deleted before its soak ends.
            None => Verdict::Passed,
        };
        Ok((record.version, verdict))
    }

    fn verdict(
        &self,
        record: &TargetRecord,
        twin: &TwinRow<'_>,
        soak_end: Timestamp,
        was_undecided: bool,
    ) -> Result<Verdict, PartitionError> {
        let conditions = &self.check.rules.conditions;
        let regression = |fields| conditions.regression(record, twin, fields);
        let grace = self.check.rules.rollout.reconnect_grace();
        let Some(mut error) = regression(FieldKind::Connection) else {
            let session = self.reader.session(twin.identity());
            return Ok(match session {
                _ if !conditions.reads(FieldKind::Connection) => Verdict::Passed,
                Some(session) => Verdict::PassedIfHeld(EndedSession {
                    identity: twin.identity().clone(),
                    epoch: session.epoch,
                    node: session.node,
                    incarnation: session.incarnation,
                }),
                // The session has ended since the twin was read.
                None if twin.connection().0 => Verdict::Undecided,
                None => Verdict::Passed,
            });
        };
        let (is_connected, changed_at) = twin.connection();
        // Ignore what the soak watcher checks, and a connection that has changed only after the soak.
        let is_out_of_scope = regression(FieldKind::Written).is_some()
            || changed_at > soak_end
                && regression(FieldKind::Activity).is_none()
                && (is_connected || !self.was_lost_with_node(twin.identity())?);
        if is_out_of_scope && !was_undecided {
            return Ok(Verdict::Passed);
        }
        // The bound keeps a device that reboots again and again from delaying the verdict for ever.
        let interrupted_at = changed_at
            .min(soak_end.saturating_add(grace))
            .max(self.watched_since);
        let was_interrupted = Some(interrupted_at) > record.started_at || !is_connected;
        if was_interrupted && self.now < interrupted_at.saturating_add(grace) {
            return Ok(Verdict::Undecided);
        }
        if !twin.is_enabled() {
            error.description += "; disabled";
        }
        let state = if is_connected {
            "connected"
        } else {
            "disconnected"
        };
        error.description += &format!("; {state} since {}", changed_at.to_iso());
        if conditions.reads(FieldKind::Activity) {
            error.description += &match twin.last_message_at() {
                at if at.is_never() => ", no message yet".to_owned(),
                at => format!(", last message at {}", at.to_iso()),
            };
        }
        Ok(Verdict::Failed(error))
    }

    /// Returns whether the last session was lost with its node. Such a session ended earlier than its record says.
    fn was_lost_with_node(&self, identity: &Identity) -> Result<bool, PartitionError> {
        let record = self.reader.identity(identity)?;
        let reason = record.and_then(|record| Some(record.last_ending?.reason));
        Ok(matches!(
            reason,
            Some(DetachReason::NodeLost | DetachReason::GraceExpired)
        ))
    }
}
