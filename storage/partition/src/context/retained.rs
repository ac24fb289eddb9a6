//! Retained messages and wills of the plain MQTT dialect.

use bytes::BytesMut;
use roost_model::document::MqttSettings;
use roost_model::kv::{Key, Keyspace};
use roost_model::plain::{Publish, Retained, RetainedLimits, will_to_publish};
use roost_model::{
    ConnectionEpoch, DeviceId, Event, Identity, MessageSource, Origin, Record, SequenceNumber,
    encode_record,
};

use super::Context;
use crate::error::PartitionError;
use crate::session::SessionState;
use crate::table::entry::{self, RefusedRecords};

const NOTHING: RetainedLimits = RetainedLimits {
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
        let before: Option<Retained> = self.entry(&key)?;
        let own = before.as_ref().filter(|before| before.device == device);
        let used = self.retained_usage(&device)?;
        let size = record.raw().len() as u64;
        let freed = own.map_or(0, size_of_row);
        let limits = self.entry(&entry::retained_limits_key())?;
        let limits: RetainedLimits =
            limits.unwrap_or_else(|| MqttSettings::default().retained_limits());
        if own.is_none() && used.topics >= limits.topics
            || size > freed && used.bytes.saturating_add(size - freed) > limits.bytes
        {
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
        self.delete_entry(&Key::new(Keyspace::Retained, row.topic.as_str()));
        Ok(())
    }

    pub(crate) fn delete_retained_of(&mut self, device: &DeviceId) -> Result<(), PartitionError> {
        if self.retained_usage(device)?.topics > 0 {
            for topic in
                self.delete_entries(&Key::of_device(Keyspace::RetainedTopic, device, &[]))?
            {
                self.delete_entry(&Key::new(Keyspace::Retained, topic));
            }
        }
        self.delete_entry(&entry::key_of_device(Keyspace::RetainedUsage, device));
        Ok(())
    }

    fn retained_usage(&self, device: &DeviceId) -> Result<RetainedLimits, PartitionError> {
        let usage = self.entry(&entry::key_of_device(Keyspace::RetainedUsage, device))?;
        Ok(usage.unwrap_or(NOTHING))
    }

    /// Records the refusal, so that a resend is not acknowledged as a duplicate.
    pub(crate) fn note_refused(&mut self, record: &Record) -> Result<(), PartitionError> {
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

    /// Publishes a plain MQTT session's will, if any. It is retained only if the limits allow.
    pub(crate) fn publish_will(
        &mut self,
        identity: &Identity,
        state: &SessionState,
    ) -> Result<(), PartitionError> {
        if let Some(will) = &state.will {
            let (sequence, record) = self.store_will(identity, state, &will_to_publish(&will.0))?;
            if Publish::is_retained(&record) {
                self.retain(&record, sequence)?;
            }
        }
        Ok(())
    }

    /// Stores an event on behalf of an ended session.
    pub(crate) fn store_will(
        &mut self,
        identity: &Identity,
        state: &SessionState,
        event: &Event,
    ) -> Result<(SequenceNumber, Record), PartitionError> {
        let origin = Origin {
            identity,
            generation: state.generation,
            auth: state.auth,
            source: MessageSource::Telemetry,
            // The will is not one of the session's numbered events.
            epoch: ConnectionEpoch(0),
            sequence: 0,
        };
        let mut record = BytesMut::new();
        self.store_announcements()?;
        encode_record(&mut record, &origin, event);
        Ok((
            self.store_events(1, &record)?,
            Record::try_from(record.freeze())?,
        ))
    }
}

fn size_of_row(row: &Retained) -> u64 {
    row.record.raw().len() as u64
}
