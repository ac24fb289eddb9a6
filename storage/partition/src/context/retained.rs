//! Retained messages of the plain MQTT dialect.

use bytes::BytesMut;
use roost_model::document::MqttSettings;
use roost_model::kv::{Key, Keyspace};
use roost_model::plain::{Publish, Retained, RetainedLimits};
use roost_model::{
    ConnectionEpoch, DeviceId, Identity, MessageSource, Origin, Record, SequenceNumber,
    encode_record,
};

use super::Context;
use crate::error::PartitionError;
use crate::table::entry::{self, RefusedRecords};

const ZERO_USAGE: RetainedLimits = RetainedLimits {
    topics: 0,
    bytes: 0,
};

impl Context<'_> {
    /// Makes `record`, to be stored at `sequence`, its topic's retained message. Returns `false`, changing nothing, if
    /// its device would exceed a limit.
    pub(crate) fn retain(
        &mut self,
        record: &Record,
        sequence: SequenceNumber,
    ) -> Result<bool, PartitionError> {
        let (Some(Publish { topic, .. }), Ok(Identity { device, .. })) =
            (Publish::of(record), record.identity())
        else {
            return Ok(false);
        };
        let key = Key::new(Keyspace::Retained, topic.as_str());
        let before = match self.entry::<Retained>(&key)? {
            Some(row) if self.is_orphaned(&row)? => None,
            before => before,
        };
        let own = before.as_ref().filter(|before| before.device == device);
        let used = self.retained_usage(&device)?;
        let size = record.raw().len() as u64;
        let freed = own.map_or(0, size_of_row);
        let limits = self.entry(&entry::retained_limits_key())?;
        let limits: RetainedLimits =
            limits.unwrap_or_else(|| MqttSettings::default().retained_limits());
        if !limits.admits(used, own.map(size_of_row), size) {
            return Ok(false);
        }
        if own.is_none() {
            before
                .iter()
                .try_for_each(|before| self.delete_retained(before))?;
            self.put_entry(
                &Key::of_device(Keyspace::RetainedTopic, &device, topic.as_bytes()),
                &(),
            );
        }
        let usage = RetainedLimits {
            topics: used.topics + u64::from(own.is_none()),
            bytes: used.bytes.saturating_add(size).saturating_sub(freed),
        };
        self.put_entry(
            &entry::key_of_device(Keyspace::RetainedUsage, &device),
            &usage,
        );
        let enqueued_at = self.enqueue_time();
        let record = record.clone();
        self.put_entry(
            &key,
            &Retained {
                topic,
                device,
                sequence,
                enqueued_at,
                record,
            },
        );
        Ok(true)
    }

    pub(crate) fn delete_retained(&mut self, row: &Retained) -> Result<(), PartitionError> {
        self.delete_entry(&Key::new(Keyspace::Retained, row.topic.as_str()));
        if self.is_orphaned(row)? {
            return Ok(());
        }
        let used = self.retained_usage(&row.device)?;
        let usage = RetainedLimits {
            topics: used.topics.saturating_sub(1),
            bytes: used.bytes.saturating_sub(size_of_row(row)),
        };
        self.put_entry(
            &entry::key_of_device(Keyspace::RetainedUsage, &row.device),
            &usage,
        );
        self.delete_entry(&Key::of_device(
            Keyspace::RetainedTopic,
            &row.device,
            row.topic.as_bytes(),
        ));
        Ok(())
    }

    /// Returns whether a row is the tombstone of a deleted device, which counts against no quota.
    fn is_orphaned(&self, row: &Retained) -> Result<bool, PartitionError> {
        if !self.rules.keeps_retained_tombstones || row.record.epoch() != ConnectionEpoch(0) {
            return Ok(false);
        }
        let key = Key::of_device(Keyspace::RetainedTopic, &row.device, row.topic.as_bytes());
        Ok(self.entry::<()>(&key)?.is_none())
    }

    /// Clears the retained messages of a device that is being deleted.
    pub(crate) fn delete_retained_of(&mut self, device: &DeviceId) -> Result<(), PartitionError> {
        if self.retained_usage(device)?.topics > 0 {
            for topic in
                self.delete_entries(&Key::of_device(Keyspace::RetainedTopic, device, &[]))?
            {
                let key = Key::new(Keyspace::Retained, topic);
                if !self.rules.keeps_retained_tombstones {
                    self.delete_entry(&key);
                } else if let Some(row) = self.entry::<Retained>(&key)? {
                    self.put_entry(&key, &tombstone(row)?);
                }
            }
        }
        self.delete_entry(&entry::key_of_device(Keyspace::RetainedUsage, device));
        Ok(())
    }

    fn retained_usage(&self, device: &DeviceId) -> Result<RetainedLimits, PartitionError> {
        let usage = self.entry(&entry::key_of_device(Keyspace::RetainedUsage, device))?;
        Ok(usage.unwrap_or(ZERO_USAGE))
    }

    /// Records the refusal, so that a resend is not acknowledged as a duplicate.
    pub(crate) fn record_refusal(&mut self, record: &Record) -> Result<(), PartitionError> {
        let epoch = record.epoch();
        let last = record.sequence();
        let first = self
            .refused_records(record)?
            .map_or(last, |refused| refused.first);
        let key = Key::new(Keyspace::RetainedRefusal, record.identity_key());
        self.put_entry(&key, &RefusedRecords { epoch, first, last });
        Ok(())
    }

    /// Returns whether a resent record falls within its session's range of refused records.
    pub(crate) fn may_have_been_refused(&self, record: &Record) -> Result<bool, PartitionError> {
        let refused = self.refused_records(record)?;
        Ok(refused
            .is_some_and(|refused| (refused.first..=refused.last).contains(&record.sequence())))
    }

    fn refused_records(&self, record: &Record) -> Result<Option<RefusedRecords>, PartitionError> {
        let refused = self.entry(&Key::new(Keyspace::RetainedRefusal, record.identity_key()))?;
        Ok(refused.filter(|refused: &RefusedRecords| refused.epoch == record.epoch()))
    }
}

/// Converts a row to a tombstone with the same time, which hides the topic's older rows in other partitions until the
/// sweep has removed them.
fn tombstone(row: Retained) -> Result<Retained, PartitionError> {
    let identity = Identity::device(row.device.clone());
    let origin = Origin {
        identity: &identity,
        generation: row.record.generation(),
        auth: row.record.auth(),
        source: MessageSource::Telemetry,
        epoch: ConnectionEpoch(0),
        sequence: 0,
    };
    let empty = Publish {
        topic: row.topic.clone(),
        retain: true,
        ..Publish::default()
    };
    let mut record = BytesMut::new();
    encode_record(&mut record, &origin, &empty.into_event());
    let record = Record::try_from(record.freeze())?;
    Ok(Retained { record, ..row })
}

fn size_of_row(row: &Retained) -> u64 {
    row.record.raw().len() as u64
}
