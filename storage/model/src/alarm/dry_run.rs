//! The result of trying a rule on values on past events.

use std::collections::{BTreeMap, BTreeSet};

use bincode::{Decode, Encode};

use super::fault::{CoverageCounts, FaultKind};
use super::record::AlarmRecord;
use crate::nearest::{Reach, nearest};
use crate::time::Timestamp;

const MAX_FIELDS: usize = 256;

/// The alarms that a rule would have raised, and what its conditions found in the messages.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct DryRun {
    /// The first [`DryRun::MAX_ALARMS`] alarms, oldest first.
    pub alarms: Vec<DryRunAlarm>,
    /// The number of all alarms.
    pub raised: u64,
    /// The number of devices with an alarm.
    pub devices: u64,
    /// The number of telemetry messages from the targeted devices.
    pub messages: u64,
    /// The messages for which `raiseWhen` was true or false.
    pub evaluated: u64,
    /// The messages for which `raiseWhen` was true.
    pub matched: u64,
    /// The messages for which both conditions were true.
    pub overlapping: u64,
    /// The time from which all partitions were read.
    pub from: Timestamp,
    /// Whether a limit has left out events before `from`.
    pub is_truncated: bool,
    /// The number of messages in which each input of the conditions had a value.
    pub inputs: BTreeMap<String, u64>,
    /// Some fields of the messages for which `raiseWhen` was undefined.
    pub fields: BTreeSet<String>,
}

/// An alarm that a rule would have raised.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct DryRunAlarm {
    pub alarm: AlarmRecord,
    /// `None` if it would still be open.
    pub cleared_at: Option<Timestamp>,
}

/// What a dry run has found about single devices.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct DryRunFindings {
    /// Counts the devices that have sent a message. Those that `meeting` counts have an alarm or a timer at the end.
    pub coverage: CoverageCounts,
    /// The first fault of each kind, as a warning that names its device.
    pub warnings: BTreeMap<FaultKind, String>,
}

impl DryRun {
    pub const MAX_ALARMS: usize = 1000;

    /// Adds the result of another partition.
    pub fn merge(&mut self, other: Self) {
        self.alarms.extend(other.alarms);
        self.alarms.sort_by_key(|found| found.alarm.since);
        self.alarms.truncate(Self::MAX_ALARMS);
        self.raised += other.raised;
        self.devices += other.devices;
        self.messages += other.messages;
        self.evaluated += other.evaluated;
        self.matched += other.matched;
        self.overlapping += other.overlapping;
        self.from = self.from.max(other.from);
        self.is_truncated |= other.is_truncated;
        for (name, count) in other.inputs {
            *self.inputs.entry(name).or_default() += count;
        }
        self.add_fields(other.fields);
    }

    /// Describes why the rule may not do what was intended. Returns nothing if there were no messages.
    pub fn warnings(&self) -> Vec<String> {
        let missing = self.inputs.iter().filter(|(_, count)| **count == 0);
        let mut warnings = Vec::from_iter(missing.map(|(name, _)| self.describe_missing(name)));
        if warnings.is_empty() && self.messages > 0 && self.evaluated == 0 {
            warnings.push(
                "raiseWhen is neither true nor false for any recent message: check the types of the values that it compares"
                    .to_owned(),
            );
        }
        if self.overlapping > 0 {
            warnings.push(format!(
                "raiseWhen and clearWhen are both true for {} of the recent messages, and such a message does not clear an alarm",
                self.overlapping
            ));
        }
        warnings
    }

    pub(super) fn add_fields(&mut self, names: impl IntoIterator<Item = String>) {
        for name in names {
            if self.fields.len() < MAX_FIELDS {
                self.fields.insert(name);
            }
        }
    }

    fn describe_missing(&self, name: &str) -> String {
        if name.starts_with("$twin") {
            return format!("no device that has recently sent a message has {name:.128}");
        }
        let known = self.fields.iter().map(String::as_str);
        let known = known.filter(|known| *known != name);
        // A bare name is a property, but is often meant as a field of the body.
        let in_body = format!("$body.{name}");
        let suggestion = known.clone().find(|known| *known == in_body);
        match suggestion.or_else(|| nearest(name, known, Reach::Mistyped)) {
            Some(field) => format!("no recent message has {name:.128}, did you mean {field}?"),
            None => format!("no recent message has {name:.128}"),
        }
    }
}
