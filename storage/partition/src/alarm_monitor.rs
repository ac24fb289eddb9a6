//! Finds the alarms for silence that a partition's leader has to raise and clear. It also counts the alarms on values,
//! clears those whose device or rule has changed, and announces those whose mute has ended.
//!
//! ```text
//!  a scan of open alarms, then of devices ─┐
//!  changed devices and twins ──────────────┤
//!  deadlines that have passed ─────────────┼─► examine the device ─► changes, and its next deadline
//!  new events of devices with an alarm ────┘
//! ```
//!
//! Messages do not update deadlines. When a deadline passes, the time of the last message is read again.

mod rules;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::Duration;

use roost_model::alarm::{AlarmCounts, AlarmMutes};
use roost_model::document::AlarmRules;
use roost_model::kv::Keyspace;
use roost_model::{DeviceId, Identity, Level, MessageSource, SequenceNumber, Timestamp};

pub(crate) use self::rules::MAX_GRACE;
use self::rules::{CompiledRules, DeviceState};
use crate::change_feed::{Change, ChangeFeed};
use crate::error::PartitionError;
use crate::op::AlarmChange;
use crate::reader::Reader;
use crate::table::{identity, window};

/// The maximum number of devices that one step takes from each input.
const STEP_DEVICES: usize = 512;
const STEP_BYTES: usize = 8 << 20;
/// A session's last message is invisible while the session's end is being written. So a device is read once more, this
/// long after its alarm was first seen.
const RECHECK_DELAY: Duration = Duration::from_secs(2);

/// The deadlines of one partition's devices under one version of the rules. Nothing in it is persisted.
#[derive(Debug)]
pub struct AlarmMonitor {
    reader: Reader,
    rules: CompiledRules,
    feed: ChangeFeed,
    scan: Scan,
    needs_rescan: bool,
    has_scanned: bool,
    has_backlog: bool,
    next_event: SequenceNumber,
    devices: BTreeMap<DeviceId, DeviceState>,
    deadlines: BTreeSet<(Timestamp, DeviceId)>,
    /// The devices with an open alarm for silence, keyed by the hash that the event index uses for them.
    silent: HashMap<u32, Vec<DeviceId>>,
    counts: Vec<AlarmCounts>,
    withheld: Vec<u64>,
}

/// The phase of the scan, with the last key that it has read.
#[derive(Debug, PartialEq, Eq)]
enum Scan {
    Alarms(Vec<u8>),
    Devices(Vec<u8>),
    Done,
}

impl AlarmMonitor {
    /// Creates a monitor for a partition that has been able to receive messages since `available_since`.
    ///
    /// # Errors
    /// Fails if a condition does not compile.
    pub fn new(
        reader: &Reader,
        rules: &AlarmRules,
        available_since: Timestamp,
    ) -> Result<Self, PartitionError> {
        Ok(Self {
            reader: reader.clone(),
            rules: CompiledRules::new(rules, available_since)?,
            feed: reader.follow_alarm_changes(Change::AlarmEvaluated),
            scan: Scan::Alarms(Vec::new()),
            needs_rescan: false,
            has_scanned: false,
            has_backlog: false,
            next_event: reader.bounds().next,
            devices: BTreeMap::new(),
            deadlines: BTreeSet::new(),
            silent: HashMap::new(),
            counts: vec![AlarmCounts::default(); rules.by_name.len()],
            withheld: vec![0; rules.by_name.len()],
        })
    }

    /// Sets the hub's mutes and the cluster's level for the following steps.
    pub fn configure(&mut self, mutes: AlarmMutes, level: Level, now: Timestamp) {
        self.rules.level = level;
        if self.rules.mutes == mutes {
            return;
        }
        self.rules.mutes = mutes;
        let muted = self
            .devices
            .iter()
            .filter(|(_, state)| state.alarms.iter().any(|alarm| alarm.1));
        for (device, mut state) in
            Vec::from_iter(muted.map(|(id, state)| (id.clone(), state.clone())))
        {
            state.schedule(now);
            self.track(device, state, now);
        }
    }

    /// Returns the number of each rule's open alarms that a mute withholds, in the order of [`AlarmMonitor::counts`].
    pub fn withheld(&self) -> &[u64] {
        &self.withheld
    }

    /// Returns each rule's device counts, ordered by rule name, or `None` until all devices have been examined.
    pub fn counts(&self) -> Option<&[AlarmCounts]> {
        self.has_scanned.then_some(self.counts.as_slice())
    }

    /// Returns whether the last step left work for the next.
    pub fn has_backlog(&self) -> bool {
        self.has_backlog || self.scan != Scan::Done
    }

    /// Returns whether there are neither rules nor alarms.
    pub fn is_finished(&self) -> bool {
        self.rules.is_empty() && self.has_scanned && self.devices.is_empty()
    }

    /// Examines a bounded number of devices, and returns the changes to apply before the next step. Blocks on the disk.
    ///
    /// # Errors
    /// Fails on a database error or a corrupt row. The monitor must then be discarded.
    pub fn step(&mut self, now: Timestamp) -> Result<Vec<AlarmChange>, PartitionError> {
        self.has_backlog = false;
        let senders = self.read_senders()?;
        let mut devices = BTreeSet::from_iter(self.scan_page()?);
        devices.extend(senders.keys().cloned());
        let due = self.deadlines.iter().take_while(|(due, _)| *due <= now);
        devices.extend(due.take(STEP_DEVICES).map(|(_, device)| device.clone()));
        let changed = self.feed.take_classified(STEP_DEVICES);
        self.has_backlog |= changed.len().max(devices.len()) >= STEP_DEVICES;
        let with_reports = self.rules.depend_on_reported();
        for (identity, is_report) in changed {
            if !identity.is_module() && (with_reports || !is_report) {
                devices.insert(identity.device);
            }
        }

        let identities = Vec::from_iter(devices.into_iter().map(Identity::device));
        let open = identities
            .iter()
            .map(|identity| self.reader.alarms_of(Keyspace::Alarm, &identity.device));
        let open = open.collect::<Result<Vec<_>, _>>()?;
        let decisions = self.reader.map_twins(&identities, |index, row| {
            let event_at = senders.get(&identities[index].device).copied();
            self.rules
                .decide(row, &open[index], event_at.unwrap_or(Timestamp::NEVER), now)
        })?;
        let mut all = Vec::new();
        for (identity, (mut state, changes)) in identities.into_iter().zip(decisions) {
            if !changes.is_empty() {
                // The state machine may skip a change, so examine the device again to see the result.
                state.schedule(now);
            }
            self.track(identity.device, state, now);
            all.extend(changes);
        }
        Ok(all)
    }

    /// Returns the devices with an open alarm that have new events, and the time of each device's last event.
    fn read_senders(&mut self) -> Result<BTreeMap<DeviceId, Timestamp>, PartitionError> {
        let mut senders = BTreeMap::new();
        let bounds = self.reader.bounds();
        let from = std::mem::replace(&mut self.next_event, bounds.next);
        if self.silent.is_empty() || from >= bounds.next {
            return Ok(senders);
        }
        self.needs_rescan |= from < bounds.begin;
        let is_silent = |hash: u32| self.silent.contains_key(&hash);
        let from = self.reader.skip_to_match(from..bounds.next, &is_silent)?;
        if from == bounds.next {
            return Ok(senders);
        }
        // Whole batches are read, because the index cannot resume within one.
        for batch in self.reader.events(from, usize::MAX, STEP_BYTES)? {
            for record in &batch {
                let (_, record) = record.map_err(|error| PartitionError::row("event", error))?;
                let key = identity::device_part(record.identity_key());
                if record.source() == MessageSource::Telemetry
                    && let Some(devices) = self.silent.get(&window::hash(key))
                    && let Some(device) = devices.iter().find(|id| identity::device_key(id) == key)
                {
                    senders.insert(device.clone(), batch.header.enqueued_at);
                }
            }
            self.next_event = batch.header.next_sequence();
            if senders.len() >= STEP_DEVICES {
                break;
            }
        }
        self.has_backlog |= self.next_event < bounds.next;
        Ok(senders)
    }

    /// Returns the next devices of the scan, which restarts if changes were missed.
    fn scan_page(&mut self) -> Result<Vec<DeviceId>, PartitionError> {
        self.needs_rescan |= self.feed.take_overflow();
        let mut devices = Vec::new();
        self.scan = match &self.scan {
            Scan::Alarms(after) => {
                let alarms = self
                    .reader
                    .open_alarms(Some(after.as_slice()), STEP_DEVICES)?;
                devices.extend(alarms.iter().map(|alarm| alarm.device.clone()));
                match alarms.last() {
                    Some(last) => Scan::Alarms(last.key().bytes),
                    None if self.rules.is_empty() => Scan::Done,
                    None => Scan::Devices(Vec::new()),
                }
            }
            Scan::Devices(after) => {
                let (found, next) = self.reader.scan_twins(after, STEP_DEVICES, |row| {
                    (!row.identity().is_module()).then(|| row.identity().device.clone())
                })?;
                devices = found;
                next.map_or(Scan::Done, Scan::Devices)
            }
            Scan::Done if self.needs_rescan => {
                self.needs_rescan = false;
                Scan::Alarms(Vec::new())
            }
            Scan::Done => Scan::Done,
        };
        self.has_scanned |= self.scan == Scan::Done;
        Ok(devices)
    }

    /// Replaces a device's state, and updates the deadlines and counts.
    fn track(&mut self, device: DeviceId, mut state: DeviceState, now: Timestamp) {
        let before = self.devices.remove(&device).unwrap_or_default();
        let hash = window::hash(identity::device_key(&device));
        let on_silence = self.rules.on_silence;
        if state.open & on_silence == 0 {
            if let Some(devices) = self.silent.get_mut(&hash) {
                devices.retain(|id| *id != device);
                if devices.is_empty() {
                    self.silent.remove(&hash);
                }
            }
        } else if before.open & on_silence == 0 {
            self.silent.entry(hash).or_default().push(device.clone());
            state.schedule(now.saturating_add(RECHECK_DELAY));
        }
        for (index, counts) in self.counts.iter_mut().enumerate() {
            let bit = |set: u128| u64::from(set & (1 << index) != 0);
            counts.matched = counts.matched + bit(state.matched) - bit(before.matched);
        }
        for (index, is_withheld) in &state.alarms {
            self.counts[*index].open += 1;
            self.withheld[*index] += u64::from(*is_withheld);
        }
        for (index, is_withheld) in &before.alarms {
            self.counts[*index].open -= 1;
            self.withheld[*index] -= u64::from(*is_withheld);
        }
        if let Some(due) = before.due {
            self.deadlines.remove(&(due, device.clone()));
        }
        if let Some(due) = state.due {
            self.deadlines.insert((due, device.clone()));
        }
        if state != DeviceState::default() {
            self.devices.insert(device, state);
        }
    }
}
