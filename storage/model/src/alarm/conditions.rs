//! Decides what one message does to one alarm on values.
//!
//! ```text
//!          raiseWhen is true          `for` has passed
//!  Normal ───────────────────► Pending ────────────────► Raised
//!    ▲ ▲     raiseWhen is false    │                        │
//!    │ └───────────────────────────┘                        │
//!    └──────────────────────────────────────────────────────┘
//!       clearWhen is true and raiseWhen is not; without clearWhen, raiseWhen is false
//! ```

use serde_json::Value as Json;

use super::dry_run::DryRun;
use super::reading::{MessageReader, Reading};
use super::record::{AlarmValues, MAX_TEXT_BYTES, ValueCause, truncated};
use crate::document::{InvalidDocument, ValueRule};
use crate::id::ModuleId;
use crate::routing::{AlarmCondition, Input, Truth};
use crate::time::Timestamp;

/// The number of a dry run's undefined messages whose fields are noted, to suggest a name for a mistyped one.
const SAMPLED_MESSAGES: u64 = 256;

/// The state of one rule for one device.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AlarmPhase {
    Normal,
    /// The condition is true, but has not held long enough.
    Pending,
    Raised,
}

/// The compiled conditions of a rule on values.
#[derive(Debug)]
pub struct ValueConditions {
    raise: AlarmCondition,
    clear: Option<AlarmCondition>,
    raise_when: String,
    revision: Timestamp,
}

impl ValueConditions {
    /// # Errors
    /// Fails if a condition is invalid.
    pub fn new(rule: &ValueRule) -> Result<Self, InvalidDocument> {
        let (raise, clear) = rule.trigger.compile()?;
        Ok(Self {
            raise,
            clear,
            raise_when: truncated(&rule.trigger.raise_when, MAX_TEXT_BYTES),
            revision: rule.revision,
        })
    }

    /// Returns a reader of messages for these rules, and no others.
    pub fn message_reader<'c>(all: impl Iterator<Item = &'c Self>) -> MessageReader {
        MessageReader::of_inputs(all.flat_map(Self::inputs))
    }

    /// Returns the part of a [twin](crate::routing::twin_for_conditions) that these rules read.
    pub fn prune_twin<'c>(all: impl Iterator<Item = &'c Self>, twin: &Json) -> Json {
        Input::prune_twin(all.flat_map(Self::inputs), twin)
    }

    /// Returns whether the other methods need the sender's twin for this message. If not, pass null.
    pub fn needs_twin(&self, reading: &Reading<'_>) -> bool {
        let needs_twin = |condition: &AlarmCondition| condition.needs_twin(reading);
        needs_twin(&self.raise) || self.clear.as_ref().is_some_and(needs_twin)
    }

    /// Returns whether the message ends `phase`: it starts an alarm if that is normal, and otherwise stops it.
    pub fn ends(&self, phase: AlarmPhase, reading: &Reading<'_>, twin: &Json) -> bool {
        match (phase, &self.clear) {
            (AlarmPhase::Normal, _) => self.raise.is_true(reading, twin),
            (AlarmPhase::Raised, Some(clear)) => {
                clear.is_true(reading, twin) && !self.raise.is_true(reading, twin)
            }
            (AlarmPhase::Pending, Some(clear)) => match self.raise.evaluate(reading, twin) {
                Truth::True => false,
                Truth::False => true,
                Truth::Undefined => clear.is_true(reading, twin),
            },
            (_, None) => self.raise.evaluate(reading, twin) == Truth::False,
        }
    }

    /// Records the message that has started an alarm.
    pub fn cause(
        &self,
        reading: &Reading<'_>,
        twin: &Json,
        module: Option<ModuleId>,
    ) -> ValueCause {
        let mut values = AlarmValues::default();
        for input in &self.raise.inputs {
            if let Some(value) = input.value(reading, twin) {
                values.push(&input.name, &value);
            }
        }
        ValueCause {
            revision: self.revision,
            raise_when: self.raise_when.clone(),
            message_at: reading.enqueued_at,
            module,
            values,
        }
    }

    /// Adds a message to the counts of a dry run.
    pub fn count(&self, reading: &Reading<'_>, twin: &Json, run: &mut DryRun) {
        run.messages += 1;
        let truth = self.raise.evaluate(reading, twin);
        run.evaluated += u64::from(truth != Truth::Undefined);
        if truth == Truth::True {
            let clears = |clear: &AlarmCondition| clear.is_true(reading, twin);
            run.matched += 1;
            run.overlapping += u64::from(self.clear.as_ref().is_some_and(clears));
        }
        if truth == Truth::Undefined && run.messages - run.evaluated <= SAMPLED_MESSAGES {
            run.add_fields(reading.field_names());
        }
        for (index, input) in self.inputs().enumerate() {
            let mut earlier = self.inputs().take(index);
            if input.is_optional || earlier.any(|it| !it.is_optional && it.name == input.name) {
                continue;
            }
            let count = u64::from(input.value(reading, twin).is_some());
            if let Some(sum) = run.inputs.get_mut(&input.name) {
                *sum += count;
            } else {
                run.inputs.insert(input.name.clone(), count);
            }
        }
    }

    fn inputs(&self) -> impl Iterator<Item = &Input> {
        let of_clear = self.clear.iter().flat_map(|clear| &clear.inputs);
        self.raise.inputs.iter().chain(of_clear)
    }
}
