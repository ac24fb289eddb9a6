//! Raises and clears alarms. An alarm's row and its event are written atomically, so its raise and clear events always
//! alternate.

use bincode::{Decode, Encode};
use roost_model::Identity;
use roost_model::alarm::{Alarm, ClearReason};

use crate::context::Context;
use crate::error::PartitionError;

/// A leader's decision about an alarm. It has no effect if it is outdated when it is applied.
///
/// Variants are encoded by position: append only.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub enum AlarmChange {
    /// Opens the alarm, unless it is open, or its device is gone, disabled or has sent a later message.
    Raise(Alarm),
    /// Closes the alarm if it is open. [`ClearReason::MessageReceived`] also requires a later message.
    Clear(Alarm, ClearReason),
}

impl AlarmChange {
    /// An upper bound on the encoded size.
    pub(super) const MAX_BYTES: usize = 256;

    pub(super) fn apply(self, hub: &str, context: &mut Context<'_>) -> Result<(), PartitionError> {
        match self {
            Self::Raise(alarm) => raise(alarm, hub, context),
            Self::Clear(alarm, reason) => clear(alarm, reason, hub, context),
        }
    }
}

fn raise(mut alarm: Alarm, hub: &str, context: &mut Context<'_>) -> Result<(), PartitionError> {
    let key = alarm.key();
    let device = context.identity(&Identity::device(alarm.device.clone()))?;
    let is_current =
        device.is_some_and(|device| device.generation == alarm.generation && device.is_enabled());
    if !is_current
        || context.last_message_at(&alarm.device)? != alarm.last_message_at
        || context.entry::<Alarm>(&key)?.is_some()
    {
        return Ok(());
    }
    alarm.since = context.at;
    context.put_entry(&key, &alarm);
    context.announce_alarm(hub, &alarm, None)
}

fn clear(
    mut alarm: Alarm,
    reason: ClearReason,
    hub: &str,
    context: &mut Context<'_>,
) -> Result<(), PartitionError> {
    let key = alarm.key();
    if context.entry::<Alarm>(&key)?.as_ref() != Some(&alarm) {
        return Ok(());
    }
    if reason == ClearReason::MessageReceived {
        let last = context.last_message_at(&alarm.device)?;
        if last <= alarm.last_message_at {
            return Ok(());
        }
        alarm.last_message_at = last;
    }
    context.delete_entry(&key);
    context.announce_alarm(hub, &alarm, Some(reason))
}
