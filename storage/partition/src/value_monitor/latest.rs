//! Finds what the rules say about a device's last messages, whenever those were sent.

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use roost_model::alarm::{Fault, ValueCause, Verdict};
use roost_model::document::RuleOptions;
use roost_model::{DeviceId, Record, Timestamp};
use serde_json::Value as Json;

use super::evaluator::Evaluator;
use super::phases::Slot;
use crate::error::PartitionError;
use crate::table::identity;

/// The maximum number of sensors that one search remembers.
const MAX_SLOTS: usize = 16 * RuleOptions::MAX_SENSORS;

/// The last messages of one sensor, under one rule.
#[derive(Debug)]
pub(super) struct Latest {
    /// The values in the newest message with the rule's fields.
    pub(super) newest: ValueCause,
    /// The fault of that message.
    pub(super) fault: Option<Fault>,
    /// The newest message that is true, unless later ones contradict it. The verdict has all branches that still hold.
    pub(super) raising: Option<(Verdict, ValueCause)>,
    /// The bit set of the branches that a message has decided.
    pub(super) decided: u64,
}

/// The result of [`Evaluator::latest`].
#[derive(Debug, Default)]
pub(super) struct LastMessages {
    pub(super) slots: BTreeMap<Slot, Latest>,
    pub(super) count: u64,
}

impl Evaluator {
    /// Judges a device's messages until a time by the rules in `set`, newest first, until older ones cannot matter or the
    /// [depth](crate::Reader::recent_depth) is reached. Each of `sensors` allows for a few more messages.
    pub(super) fn latest(
        &mut self,
        id: &DeviceId,
        set: u128,
        until: Timestamp,
        sensors: usize,
    ) -> Result<LastMessages, PartitionError> {
        let device = self.senders.device(identity::device_key(id))?;
        let mut found = LastMessages::default();
        let mut undecided = set & device.rules;
        let mut judge = |at, record: &Record| {
            found.count += 1;
            let reading = self.messages.read(record, at);
            let twin = self.senders.twin_for(record, &reading, undecided)?;
            let twin = twin.as_deref().unwrap_or(&Json::Null);
            for (index, rule) in self.rules.select(undecided) {
                let conditions = &rule.conditions;
                let mut items = Vec::new();
                conditions.judge(&reading, twin, &mut |item, verdict| {
                    items.push((verdict, conditions.cause(item, twin)))
                });
                for (verdict, cause) in items.into_iter().rev() {
                    if found.add(index, verdict, cause) == conditions.all_branches()
                        && !rule.has_sensors()
                    {
                        undecided &= !(1 << index);
                    }
                }
            }
            Ok(undecided != 0)
        };
        let mut needs_more: Result<bool, PartitionError> = Ok(true);
        let depth = self.reader.recent_depth() + 8 * sensors as u64;
        self.reader
            .recent_messages(id, until, depth, &mut |_, at, record| {
                needs_more = if device.has_sent(record, at) {
                    judge(at, record)
                } else {
                    Ok(false)
                };
                if matches!(needs_more, Ok(true)) {
                    ControlFlow::Continue(())
                } else {
                    ControlFlow::Break(())
                }
            })?;
        needs_more.map(|_| found)
    }
}

impl LastMessages {
    /// Adds an item that is older than all before it, and returns the branches that are decided for its sensor.
    fn add(&mut self, rule: usize, mut verdict: Verdict, cause: ValueCause) -> u64 {
        if self.slots.len() >= MAX_SLOTS {
            return 0;
        }
        let latest = self
            .slots
            .entry((rule, verdict.sensor.clone()))
            .or_insert_with(|| Latest {
                newest: cause.clone(),
                fault: verdict.fault.take(),
                raising: None,
                decided: 0,
            });
        verdict.true_branches &= !latest.decided;
        latest.decided |= verdict.true_branches | verdict.false_branches;
        match &mut latest.raising {
            Some((newer, _)) => newer.true_branches |= verdict.true_branches,
            None if verdict.true_branches != 0 => latest.raising = Some((verdict, cause)),
            None => {}
        }
        latest.decided
    }
}
