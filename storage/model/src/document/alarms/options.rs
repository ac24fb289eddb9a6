//! The optional settings of alarm rules.

use std::time::Duration;

use bincode::{Decode, Encode};

use super::invalid;
use super::trigger::ValueTrigger;
use crate::condition::{AlarmOperand, Input};
use crate::document::InvalidDocument;
use crate::duration;

const MAX_DURATION: Duration = Duration::from_secs(30 * 24 * 3600);
const MAX_FIELD_BYTES: usize = 512;

/// An empty string or a duration of zero is not set.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct RuleOptions {
    /// Restricts a rule on silence to a field: a `$body` path, `measurement('NAME')`, `field('NAME')`, or just that
    /// name.
    pub field: String,
    /// The expression that tells a device's sensors apart.
    pub per: String,
    /// The expression for the time of a reading.
    pub time_from: String,
    /// Whether each item that `field()` selects is tested even before the upgrade to 0.8 is finished.
    pub tests_every_item: bool,
    /// Clears an alarm once no message has met its condition for this long.
    pub clear_after: Duration,
    /// Keeps an alarm open for at least this long.
    pub keep_for: Duration,
}

impl RuleOptions {
    /// The maximum number of one device's sensors that have an alarm or a timer of one rule.
    pub const MAX_SENSORS: usize = 256;

    /// Compiles `per` and `time_from`.
    pub(crate) fn compile(&self) -> Result<[Option<AlarmOperand>; 2], InvalidDocument> {
        Ok([
            compile("per", &self.per)?,
            compile("timeFrom", &self.time_from)?,
        ])
    }

    /// Returns the condition that `field` has a value, if that is set.
    pub(crate) fn presence_trigger(&self) -> Result<Option<ValueTrigger>, InvalidDocument> {
        let mut field = self.field.trim().to_owned();
        if field.is_empty() {
            return Ok(None);
        }
        // A key such as `measurement(mm)` is the name of a field.
        let is_measurement =
            field.starts_with("measurement(") && AlarmOperand::parse(&field).is_ok();
        if !field.starts_with('$') && !field.starts_with("field(") && !is_measurement {
            field = Input::name_of_field(&field);
        }
        if self.field.len() > MAX_FIELD_BYTES
            || !compile("field", &field)?.is_some_and(|it| it.is_field())
        {
            return invalid(format!(
                "invalid field: write one field of at most {MAX_FIELD_BYTES} bytes, such as `$body.temperature`"
            ));
        }
        Ok(Some(ValueTrigger {
            raise_when: format!("{field} != null"),
            ..ValueTrigger::default()
        }))
    }

    /// Returns whether a rule with this trigger, or on silence, reads a field that can select several items of an array.
    pub fn selects_items(&self, trigger: Option<&ValueTrigger>) -> bool {
        let presence = self.presence_trigger().ok().flatten();
        let compiled = presence.as_ref().or(trigger).map(ValueTrigger::compile);
        compiled.and_then(Result::ok).is_some_and(|(raise, clear)| {
            raise.selects_items() || clear.is_some_and(|it| it.selects_items())
        })
    }

    /// Returns whether both read the same values as those of the same sensors.
    pub(super) fn select_alike(&self, other: &Self) -> bool {
        self.field.trim() == other.field.trim() && self.per.trim() == other.per.trim()
    }

    /// Checks the options of a rule with this trigger, or of a rule on silence.
    pub(super) fn check(&self, trigger: Option<&ValueTrigger>) -> Result<(), InvalidDocument> {
        let presence = self.presence_trigger()?;
        let has_times =
            !(self.time_from.is_empty() && self.clear_after.is_zero() && self.keep_for.is_zero());
        let reads_items = |it: &ValueTrigger| it.raise_when.to_ascii_lowercase().contains("field");
        match (trigger, presence.as_ref()) {
            (Some(_), Some(_)) => {
                invalid("field needs silentFor; a rule with raiseWhen cannot have it")
            }
            (None, _) if has_times => invalid("timeFrom, clearAfter and keepFor need raiseWhen"),
            (None, None) if *self != Self::default() => {
                invalid("per and everyItem need raiseWhen, or silentFor with field")
            }
            (Some(it), _) | (_, Some(it)) if self.tests_every_item && !reads_items(it) => invalid(
                "everyItem needs a field that selects items, such as `field('readings[*].t')`",
            ),
            _ if self.clear_after.max(self.keep_for) > MAX_DURATION => invalid(format!(
                "clearAfter and keepFor must be at most {}",
                duration::to_text(MAX_DURATION)
            )),
            _ if self
                .compile()?
                .iter()
                .flatten()
                .flat_map(|it| &it.inputs)
                .any(|it| it.any_measurement().is_some()) =>
            {
                invalid("per and timeFrom cannot read a measurement")
            }
            _ => Ok(()),
        }
    }
}

fn compile(name: &str, text: &str) -> Result<Option<AlarmOperand>, InvalidDocument> {
    if text.is_empty() {
        return Ok(None);
    }
    let operand =
        AlarmOperand::parse(text).or_else(|error| invalid(format!("invalid {name}: {error}")))?;
    // A shell leaves `.id` of "$body.id".
    let is_in_message =
        |input: &Input| !input.name.starts_with("$twin") && !input.name.starts_with('.');
    if operand.is_condition
        || operand.inputs.is_empty()
        || !operand.inputs.iter().all(is_in_message)
    {
        return invalid(format!(
            "invalid {name}: it must be a part of the message, such as a path that begins with `$body`, not {text:.64}"
        ));
    }
    Ok(Some(operand))
}
