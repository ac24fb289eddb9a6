//! Acknowledges, clears and annotates open alarms at a person's request.

use bincode::{Decode, Encode};
use roost_model::Timestamp;
use roost_model::alarm::{
    Acknowledgement, AlarmAction, AlarmId, AlarmNote, AlarmRefusal, ClearReason,
};
use roost_model::kv::Keyspace;

use crate::change_feed::Change;
use crate::context::{Context, Stop};
use crate::error::PartitionError;

/// Applies an action to some alarms. Returns, for each, why it was left unchanged.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct HandleAlarms {
    /// The hub's short name, for the alarms' events.
    pub hub: String,
    /// Each alarm, and when it must have been raised.
    pub alarms: Vec<(AlarmId, Option<Timestamp>)>,
    pub action: AlarmAction,
    pub by: String,
    /// Empty for none.
    pub note: String,
}

impl HandleAlarms {
    pub(crate) fn size_hint(&self) -> usize {
        (self.alarms.len() + 2) * 512
    }

    pub(crate) fn apply(
        self,
        context: &mut Context<'_>,
    ) -> Result<Vec<Option<AlarmRefusal>>, Stop> {
        let results = self
            .alarms
            .iter()
            .map(|(id, since)| Ok(self.handle(id, *since, context)?));
        results.collect()
    }

    fn handle(
        &self,
        id: &AlarmId,
        since: Option<Timestamp>,
        context: &mut Context<'_>,
    ) -> Result<Option<AlarmRefusal>, PartitionError> {
        let key = id.key(Keyspace::Alarm);
        let Some(mut record) = context.alarm(&key)?.filter(|record| record.id() == *id) else {
            return Ok(Some(AlarmRefusal::NotOpen));
        };
        if since.is_some_and(|since| since != record.since) {
            return Ok(Some(AlarmRefusal::RaisedAgain));
        }
        if self.action == AlarmAction::Clear && record.revision().is_none() {
            return Ok(Some(AlarmRefusal::StillSilent));
        }
        let author = Acknowledgement::new(&self.by, context.at);
        let notes = &mut record.details.notes;
        // A repeated request adds no second note.
        let is_repeated = notes
            .last()
            .is_some_and(|last| last.text == self.note && last.author.by == author.by);
        if !self.note.is_empty() && !is_repeated {
            if notes.len() >= AlarmNote::MAX_PER_ALARM && self.action != AlarmAction::Clear {
                return Ok(Some(AlarmRefusal::TooManyNotes));
            }
            notes.push(AlarmNote {
                author: author.clone(),
                text: self.note.clone(),
            });
        }
        if self.action == AlarmAction::Clear {
            record.details.cleared_by = Some(author.by);
            context.record_alarm_change(&id.device, Change::AlarmCleared);
            context.record_alarm_change(&id.device, Change::AlarmEvaluated);
            context.close_alarm(&self.hub, record, ClearReason::ClearedManually, author.at)?;
        } else {
            if self.action == AlarmAction::Acknowledge {
                record.acknowledgement.get_or_insert(author);
            }
            context.put_alarm(&key, &record);
        }
        Ok(None)
    }
}
