//! Reads alarms. All methods here block on the disk, and fail on a database error or a corrupt row.

use std::collections::VecDeque;

use bytes::BytesMut;
use roost_model::alarm::{AlarmRecord, HistoryPosition, PastAlarm};
use roost_model::kv::{Key, Keyspace};
use roost_model::routing::Message;
use roost_model::{DeviceId, Level, Record, SequenceNumber};

use super::Reader;
use crate::announcement::{Emission, encode_alarm};
use crate::change_feed::{Change, ChangeFeed};
use crate::error::PartitionError;
use crate::table::alarm::{self, AlarmCursor, HistoryHead};
use crate::table::{PARTITION, entry, identity};

impl Reader {
    /// Returns a page of open alarms, ordered by device and rule. `after` is the key of the previous page's last alarm.
    /// Only an empty page marks the end.
    #[doc(hidden)]
    pub fn open_alarms(
        &self,
        after: Option<&[u8]>,
        limit: usize,
    ) -> Result<Vec<AlarmRecord>, PartitionError> {
        self.alarms(&Key::new(Keyspace::Alarm, ""), after, limit)
    }

    /// Rebuilds the event that raised an open alarm, except for its sequence number. `hub` is the hub's short name.
    #[doc(hidden)]
    pub fn raised_event(&self, hub: &str, alarm: &AlarmRecord) -> Result<Message, PartitionError> {
        let sequence = SequenceNumber::FIRST;
        let emission = Emission {
            hub,
            at: alarm.since,
            sequence: sequence.get(),
        };
        let mut bytes = BytesMut::new();
        encode_alarm(&mut bytes, emission, Level::NEWEST, alarm, None)?;
        Record::try_from(bytes.freeze())
            .and_then(|record| Message::decode(self.partition(), sequence, alarm.since, &record))
            .map_err(|error| PartitionError::row("alarm", error))
    }

    /// Returns the newest past alarms that precede `before`, newest first. Scans the keys of the whole history.
    #[doc(hidden)]
    pub fn past_alarms(
        &self,
        rule: Option<&str>,
        device: Option<&DeviceId>,
        before: Option<HistoryPosition>,
        limit: usize,
    ) -> Result<Vec<(HistoryPosition, PastAlarm)>, PartitionError> {
        let Some(head) = self.internal_entry::<HistoryHead>(&alarm::history_head_key())? else {
            return Ok(Vec::new());
        };
        let from = entry::suffix(&alarm::past_key(&head.first, &[]));
        let to = entry::end_of_prefix(&Key::new(Keyspace::PastAlarm, ""));
        let is_selected = |index: &[u8]| {
            let mut parts = index.split(|byte| *byte == 0);
            let (its_device, its_rule) = (parts.next(), parts.next());
            device.is_none_or(|device| its_device == Some(identity::device_key(device)))
                && rule.is_none_or(|rule| its_rule == Some(rule.as_bytes()))
        };
        self.read(|rows, _| {
            let mut newest = VecDeque::new();
            for row in rows.scan(PARTITION, &from, &to) {
                let (suffix, value) = row?;
                let (position, index) = alarm::split_past_key(entry::key_bytes(&suffix))?;
                let position = alarm::history_position(position, self.partition());
                if before.is_some_and(|before| position >= before) {
                    break;
                }
                if is_selected(index) {
                    newest.push_front((position, value));
                    newest.truncate(limit);
                }
            }
            newest
                .into_iter()
                .map(|(position, value)| entry::decode_internal(&value).map(|it| (position, it)))
                .collect()
        })
    }

    /// Returns a page of the open or pending alarms whose keys begin with `prefix`.
    pub(crate) fn alarms(
        &self,
        prefix: &Key,
        after: Option<&[u8]>,
        limit: usize,
    ) -> Result<Vec<AlarmRecord>, PartitionError> {
        let entries = self.entries(prefix, after, limit)?;
        entries.iter().map(alarm::decode).collect()
    }

    pub(crate) fn alarm_cursor(&self) -> Result<Option<AlarmCursor>, PartitionError> {
        self.internal_entry(&alarm::cursor_key())
    }

    /// Like [`Reader::follow_changes`], with one kind of change to alarms instead of those to sessions.
    pub(crate) fn follow_alarm_changes(&self, change: Change) -> ChangeFeed {
        self.shared.change_feeds.open(Some(change))
    }
}
