//! Removes and limits retained messages.

use bincode::{Decode, Encode};
use roost_model::SequenceNumber;
use roost_model::kv::{Key, Keyspace};
use roost_model::plain::{Retained, RetainedLimits};

use crate::context::{Context, Stop};
use crate::table::entry;

/// Removes the retained messages of these topics that still have these sequence numbers.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct RemoveRetained(pub Vec<(String, SequenceNumber)>);

/// Sets the limits for later retained messages.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct SetRetainedLimits(pub RetainedLimits);

impl RemoveRetained {
    pub(crate) fn size_hint(&self) -> usize {
        self.0.iter().map(|(topic, _)| topic.len()).sum()
    }

    pub(crate) fn apply(self, context: &mut Context<'_>) -> Result<(), Stop> {
        for (topic, sequence) in self.0 {
            let row: Option<Retained> = context.entry(&Key::new(Keyspace::Retained, topic))?;
            if let Some(row) = row.filter(|row| row.sequence == sequence) {
                context.delete_retained(&row)?;
            }
        }
        Ok(())
    }
}

impl SetRetainedLimits {
    pub(crate) fn apply(self, context: &mut Context<'_>) -> Result<(), Stop> {
        context.put_entry(&entry::retained_limits_key(), &self.0);
        Ok(())
    }
}
