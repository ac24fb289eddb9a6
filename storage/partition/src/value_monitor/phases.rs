//! Which alarms on values are pending or raised, and their timers. A device without any takes no memory.

use std::collections::{BTreeSet, HashMap};
use std::time::Duration;

use roost_model::alarm::{AlarmProgress, AlarmRecord};
use roost_model::telemetry::MAX_SENSOR_LEAD;
use roost_model::{DeviceId, Timestamp};

use super::rule_set::RuleIndex;
use super::rules::Rule;
use crate::alarm_monitor::MAX_GRACE;
use crate::table::identity::device_key;

/// How often the time of the last true message is stored, for a rule with a [timeout](Rule::timeout).
pub(super) const SEEN_INTERVAL: Duration = Duration::from_secs(3600);
const WRONG_CLOCK_LIFETIME: Duration = Duration::from_secs(3600);

/// Identifies an alarm within its device.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Slot {
    pub(super) rule: RuleIndex,
    pub(super) sensor: String,
}

impl Slot {
    pub(super) fn new(rule: RuleIndex, sensor: &str) -> Self {
        Self {
            rule,
            sensor: sensor.to_owned(),
        }
    }
}

/// The phase of each alarm. Those of a device are sorted.
#[derive(Debug, Default)]
pub(super) struct Phases {
    devices: HashMap<Box<[u8]>, Vec<(Slot, Phase)>>,
    timers: BTreeSet<(Timestamp, DeviceId, Slot)>,
}

/// A pending or raised alarm.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Phase {
    pub(super) is_raised: bool,
    /// Whether it rests only on values from before a handover.
    pub(super) is_buffered: bool,
    /// When the phase began.
    pub(super) since: Timestamp,
    /// As it is stored.
    pub(super) progress: AlarmProgress,
    /// The last true message, for a rule with a timeout.
    pub(super) seen_at: Timestamp,
    /// The timeout ends no earlier than this.
    grace_until: Timestamp,
    /// The sensor's own time at the start.
    pub(super) first_time: Option<Timestamp>,
    /// The sensor's own time of the newest true reading.
    pub(super) last_time: Option<Timestamp>,
    /// When the timer fires. It is not moved when the deadline is postponed, which every message can do.
    timer: Option<Timestamp>,
}

impl Phase {
    /// Returns whether `time` precedes the last reading that met the condition. If that reading's time is far ahead of
    /// the arrival time `at`, it is ignored after [`WRONG_CLOCK_LIFETIME`], because the clock may have been corrected.
    pub(super) fn is_late(&self, time: Timestamp, at: Timestamp) -> bool {
        self.last_time.is_some_and(|last| {
            time < last
                && (last.since(at) <= MAX_SENSOR_LEAD
                    || at.since(self.seen_at.max(self.since)) < WRONG_CLOCK_LIFETIME)
        })
    }

    pub(super) fn of(record: &AlarmRecord, is_raised: bool) -> Self {
        let details = &record.details;
        Self {
            is_raised,
            is_buffered: details.is_buffered(),
            since: if is_raised {
                record.since
            } else {
                record.message_at()
            },
            progress: details.progress,
            seen_at: details.progress.seen_at,
            first_time: details.sensor_time,
            last_time: details.sensor_time,
            ..Self::default()
        }
    }

    /// Continues the timeout of the same alarm under earlier rules. Without that, allows for the messages before `now`
    /// whose time was not stored, and for devices that have to reconnect.
    pub(super) fn resume(mut self, earlier: Option<Self>, rule: &Rule, now: Timestamp) -> Self {
        for time in [&mut self.since, &mut self.seen_at] {
            // The clock has been set back.
            if time.is_ahead_of(now) {
                *time = now;
            }
        }
        if let Some(earlier) = earlier {
            (self.seen_at, self.grace_until) = (earlier.seen_at, earlier.grace_until);
            return self;
        }
        let latest = if self.seen_at.is_never() {
            now
        } else {
            now.min(self.seen_at.saturating_add(SEEN_INTERVAL))
        };
        let reconnected = now.saturating_add(rule.timeout().min(MAX_GRACE));
        self.grace_until = latest.saturating_add(rule.timeout()).max(reconnected);
        self
    }

    /// Returns when the phase ends without a further message.
    pub(super) fn deadline(&self, rule: &Rule) -> Option<Timestamp> {
        let timed_out = self
            .seen_at
            .max(self.since)
            .saturating_add(rule.timeout())
            .max(self.grace_until);
        let kept_until = self.since.saturating_add(rule.options.keep_for);
        if rule.is_on_silence() {
            (!self.is_raised).then_some(timed_out)
        } else if !self.is_raised {
            Some(self.since.saturating_add(rule.hold_for))
        } else if self.progress.has_ended {
            Some(kept_until)
        } else {
            (!rule.timeout().is_zero()).then_some(timed_out.max(kept_until))
        }
    }
}

impl Phases {
    pub(super) fn of_device(&self, key: &[u8]) -> &[(Slot, Phase)] {
        self.devices.get(key).map_or(&[], Vec::as_slice)
    }

    pub(super) fn get(&self, key: &[u8], rule: RuleIndex, sensor: &str) -> Option<Phase> {
        let all = self.of_device(key);
        Some(all[search(all, rule, sensor).ok()?].1)
    }

    /// Stores a phase, and starts its timer. `None` ends the alarm.
    pub(super) fn set(&mut self, id: &DeviceId, slot: &Slot, rule: &Rule, phase: Option<Phase>) {
        let all = self.devices.entry(device_key(id).into()).or_default();
        let found = search(all, slot.rule, &slot.sensor);
        let before = found.ok().and_then(|index| all[index].1.timer);
        let deadline = phase.and_then(|phase| phase.deadline(rule));
        let timer = deadline.map(|due| before.map_or(due, |before| before.min(due)));
        match (found, phase.map(|phase| Phase { timer, ..phase })) {
            (Ok(index), Some(phase)) => all[index].1 = phase,
            (Ok(index), None) => drop(all.remove(index)),
            (Err(index), Some(phase)) => {
                all.reserve_exact(1);
                all.insert(index, (slot.clone(), phase));
            }
            (Err(_), None) => {}
        }
        if all.is_empty() {
            self.devices.remove(device_key(id));
        }
        if timer != before {
            let entry = |due| (due, id.clone(), slot.clone());
            if let Some(due) = before {
                self.timers.remove(&entry(due));
            }
            self.timers.extend(timer.map(entry));
        }
    }

    /// Returns the earliest timer, if it is due at `now`.
    pub(super) fn first_due(&self, now: Timestamp) -> Option<(Timestamp, DeviceId, Slot)> {
        self.timers.first().filter(|timer| timer.0 <= now).cloned()
    }
}

fn search(all: &[(Slot, Phase)], rule: RuleIndex, sensor: &str) -> Result<usize, usize> {
    all.binary_search_by(|(slot, _)| (slot.rule, slot.sensor.as_str()).cmp(&(rule, sensor)))
}
