//! Reads alarms. All methods here block on the disk, and fail on a database error or a corrupt row.

use std::collections::VecDeque;

use bytes::BytesMut;
use roost_model::alarm::{AlarmFilter, AlarmId, AlarmRecord, HistoryPosition, PastAlarm};
use roost_model::customer::Customers;
use roost_model::document::RuleGroup;
use roost_model::kv::{Key, Keyspace};
use roost_model::page::{PageRange, SortedPage};
use roost_model::routing::Message;
use roost_model::{DeviceId, Record, SequenceNumber, Timestamp};

use super::Reader;
use crate::announcement::{Emission, encode_alarm};
use crate::change_feed::{Change, ChangeFeed};
use crate::error::PartitionError;
use crate::rules::ApplyRules;
use crate::table::alarm::{self, AlarmCursor, HistoryHead};
use crate::table::{PARTITION, entry, identity};

impl Reader {
    /// Returns a page of open alarms, ordered by device and rule. `after` is the key of the previous page's last alarm.
    /// Only an empty page marks the end.
    pub fn open_alarms(
        &self,
        after: Option<&[u8]>,
        limit: usize,
    ) -> Result<Vec<AlarmRecord>, PartitionError> {
        self.alarms(&Key::new(Keyspace::Alarm, ""), after, limit)
    }

    /// Rebuilds the event that raised an open alarm, except for its sequence number. `hub` is the hub's short name.
    pub fn raised_event(&self, hub: &str, alarm: &AlarmRecord) -> Result<Message, PartitionError> {
        let sequence = SequenceNumber::FIRST;
        let emission = Emission {
            hub,
            at: alarm.since,
            sequence: sequence.get(),
        };
        let mut bytes = BytesMut::new();
        encode_alarm(&mut bytes, emission, ApplyRules::FLOOR, alarm, None)?;
        Record::try_from(bytes.freeze())
            .and_then(|record| Message::decode(self.partition(), sequence, alarm.since, &record))
            .map_err(|error| PartitionError::row("alarm", error))
    }

    /// Returns the newest past alarms that precede `before`, newest first. Scans the keys of the whole history.
    pub fn past_alarms(
        &self,
        rule: Option<&str>,
        (device, device_prefix): (Option<&DeviceId>, &str),
        customers: Option<&Customers>,
        before: Option<HistoryPosition>,
        limit: usize,
    ) -> Result<Vec<(HistoryPosition, PastAlarm)>, PartitionError> {
        let Some(head) = self.internal_entry::<HistoryHead>(&alarm::history_head_key())? else {
            return Ok(Vec::new());
        };
        let from = entry::suffix(&alarm::past_key(&head.first, &[]));
        let to = entry::end_of_prefix(&Key::new(Keyspace::PastAlarm, ""));
        let own = customers
            .map(|it| self.own_devices(it, device.cloned().as_slice()))
            .transpose()?;
        let shown = |value: &[u8]| -> Result<Option<PastAlarm>, PartitionError> {
            let past = entry::decode_internal::<PastAlarm>(value)?;
            let Some(own) = &own else {
                return Ok(Some(past));
            };
            Ok(own.get(&past.alarm.device).and_then(|it| past.shown_to(it)))
        };
        let is_visible = |index: &[u8], value: &[u8]| -> Result<bool, PartitionError> {
            let Some(own) = &own else { return Ok(true) };
            let id = identity::parse_key(identity::device_part(index))?.device;
            Ok(own.contains_key(&id) && shown(value)?.is_some())
        };
        let is_selected = |index: &[u8]| {
            let mut parts = index.split(|byte| *byte == 0);
            let (its_device, its_rule) = (parts.next(), parts.next());
            device.is_none_or(|device| its_device == Some(identity::device_key(device)))
                && index.starts_with(device_prefix.as_bytes())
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
                if is_selected(index) && is_visible(index, &value)? {
                    newest.push_front((position, value));
                    newest.truncate(limit);
                }
            }
            newest
                .into_iter()
                .filter_map(|(position, value)| {
                    Some(shown(&value).transpose()?.map(|it| (position, it)))
                })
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

    /// Returns all open or pending alarms of a device.
    pub(crate) fn alarms_of(
        &self,
        keyspace: Keyspace,
        device: &DeviceId,
    ) -> Result<Vec<AlarmRecord>, PartitionError> {
        let mut all = Vec::new();
        self.for_each_alarm(&Key::of_device(keyspace, device, &[]), &mut |alarm| {
            all.push(alarm)
        })?;
        Ok(all)
    }

    /// Returns a page of open alarms, by [urgency](AlarmRecord::urgency). Scans all of them, or those of the device.
    pub fn urgent_alarms(
        &self,
        filter: &AlarmFilter,
        device_prefix: &str,
        range: &PageRange,
    ) -> Result<SortedPage<AlarmRecord>, PartitionError> {
        let mut page = SortedPage::new(range);
        self.for_each_open_alarm(
            filter.customers.get(),
            filter.device.as_slice(),
            &mut |alarm| {
                if filter.matches(&alarm) && alarm.device.as_str().starts_with(device_prefix) {
                    page.push(alarm.urgency(), alarm);
                }
            },
        )?;
        Ok(page)
    }

    /// Visits the open alarms of `devices`, or of all if that is empty. With `customers`, only those that they may see.
    pub(crate) fn for_each_open_alarm(
        &self,
        customers: Option<&Customers>,
        devices: &[DeviceId],
        visit: &mut dyn FnMut(AlarmRecord),
    ) -> Result<(), PartitionError> {
        let prefix = |device: &DeviceId| Key::of_device(Keyspace::Alarm, device, &[]);
        match customers {
            Some(customers) => {
                self.own_devices(customers, devices)?
                    .iter()
                    .try_for_each(|(id, own)| {
                        self.for_each_alarm(&prefix(id), &mut |alarm| {
                            if let Some(alarm) = alarm.open_for(own) {
                                visit(alarm);
                            }
                        })
                    })
            }
            None if devices.is_empty() => {
                self.for_each_alarm(&Key::new(Keyspace::Alarm, ""), visit)
            }
            None => devices
                .iter()
                .try_for_each(|id| self.for_each_alarm(&prefix(id), visit)),
        }
    }

    fn for_each_alarm(
        &self,
        prefix: &Key,
        visit: &mut dyn FnMut(AlarmRecord),
    ) -> Result<(), PartitionError> {
        let mut page = self.alarms(prefix, None, usize::MAX)?;
        while let Some(last) = page.last().map(AlarmRecord::key) {
            page.into_iter().for_each(&mut *visit);
            page = self.alarms(prefix, Some(&last.bytes), usize::MAX)?;
        }
        Ok(())
    }

    /// Returns whether an alarm is pending or open, or was cleared at or after a time.
    pub(crate) fn has_alarm_since(
        &self,
        id: &AlarmId,
        time: Timestamp,
    ) -> Result<bool, PartitionError> {
        let past =
            self.internal_entry::<Vec<alarm::Position>>(&id.key(Keyspace::PastAlarmIndex))?;
        Ok(
            past.unwrap_or_default().last() >= Some(&alarm::position(time, 0))
                || self.entry(&id.key(Keyspace::Alarm))?.is_some()
                || self.entry(&id.key(Keyspace::PendingAlarm))?.is_some(),
        )
    }

    pub(crate) fn alarm_cursor(
        &self,
        group: RuleGroup,
    ) -> Result<Option<AlarmCursor>, PartitionError> {
        self.internal_entry(&alarm::cursor_key(group))
    }

    /// Like [`Reader::follow_changes`], with one kind of change to alarms instead of those to sessions.
    pub(crate) fn follow_alarm_changes(&self, change: Change) -> ChangeFeed {
        self.shared.change_feeds.open(Some(change))
    }
}
