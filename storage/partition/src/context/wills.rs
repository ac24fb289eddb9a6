//! Publishes wills, and holds those of plain MQTT sessions during their delay (MQTT 5, 3.1.3.2.2).

use bytes::BytesMut;
use roost_model::kv::{Key, Keyspace};
use roost_model::plain::{
    Login, Publish, PublishRules, Retained, will_to_publish, will_to_publish_at,
};
use roost_model::{
    AuthMethod, ConnectionEpoch, DetachReason, DeviceId, Event, Generation, Identity,
    MessageSource, Origin, Record, SequenceNumber, Timestamp, encode_record,
};

use super::Context;
use crate::error::PartitionError;
use crate::session::SessionState;
use crate::table::pending_will::{self, PendingWill};
use crate::table::{PARTITION, entry};

/// The maximum number of due wills that one operation publishes.
const BATCH_WILLS: usize = 128;

impl Context<'_> {
    /// Publishes the will of a plain MQTT session that has ended, or holds it until its delay has passed.
    pub(crate) fn trigger_will(
        &mut self,
        identity: &Identity,
        state: &SessionState,
        reason: DetachReason,
    ) -> Result<(), PartitionError> {
        let last_seen_at = match reason {
            DetachReason::Clean => return Ok(()),
            DetachReason::Revoked | DetachReason::Expired => {
                return self.publish_will(identity, state);
            }
            DetachReason::Lost => self.enqueue_time(),
            DetachReason::NodeLost | DetachReason::GraceExpired => state.last_activity_at,
        };
        let Some(will) = PendingWill::of(identity, state, last_seen_at, self.at) else {
            return Ok(());
        };
        if !self.rules.delays_wills || will.due_at <= self.at {
            return self.publish_pending_will(&will);
        }
        self.put_entry(&pending_will::key(identity), &will);
        self.put_entry(&will.due_key(), identity);
        Ok(())
    }

    /// Publishes a plain MQTT session's will, if any, regardless of its delay.
    pub(crate) fn publish_will(
        &mut self,
        identity: &Identity,
        state: &SessionState,
    ) -> Result<(), PartitionError> {
        match PendingWill::of(identity, state, self.enqueue_time(), self.at) {
            Some(will) => self.publish_pending_will(&will),
            None => Ok(()),
        }
    }

    /// Removes an identity's pending will, and publishes it unless the session is resumed within the delay.
    pub(crate) fn resolve_pending_will(
        &mut self,
        identity: &Identity,
        is_resumed: bool,
    ) -> Result<(), PartitionError> {
        if !self.rules.delays_wills {
            return Ok(());
        }
        let key = pending_will::key(identity);
        let Some(will) = self.entry::<PendingWill>(&key)? else {
            return Ok(());
        };
        self.delete_entry(&key);
        self.delete_entry(&will.due_key());
        if is_resumed && self.at < will.due_at {
            return Ok(());
        }
        self.publish_pending_will(&will)
    }

    /// Publishes the next batch of wills whose delay has passed.
    pub(crate) fn publish_due_wills(&mut self) -> Result<(), PartitionError> {
        let (from, to) = entry::due_wills(Timestamp::NEVER, self.at);
        let due = self
            .tx
            .rows(PARTITION, &from, &to)
            .take(BATCH_WILLS)
            .collect::<Result<Vec<_>, _>>()?;
        for (suffix, row) in due {
            self.tx.delete(PARTITION, &suffix);
            self.resolve_pending_will(&entry::decode_internal::<Identity>(&row)?, false)?;
        }
        Ok(())
    }

    /// Publishes the pending wills of a device and its clients, so that none is published after its access is revoked.
    pub(crate) fn flush_pending_wills(&mut self, device: &DeviceId) -> Result<(), PartitionError> {
        if !self.rules.delays_wills {
            return Ok(());
        }
        let prefix = pending_will::key(&Identity::device(device.clone()));
        let rows = self.tx.collect(
            PARTITION,
            &entry::suffix(&prefix),
            &entry::end_of_prefix(&prefix),
        )?;
        for row in rows {
            let will: PendingWill = entry::decode_internal(&row)?;
            self.resolve_pending_will(&will.identity, false)?;
        }
        Ok(())
    }

    /// Stores a will unless it is outdated or no longer permitted. It is retained only if the limits allow.
    fn publish_pending_will(&mut self, will: &PendingWill) -> Result<(), PartitionError> {
        let event = if !self.rules.delays_wills {
            will_to_publish(&will.event)
        } else if self.is_will_outdated(will)? || !self.is_will_permitted(will)? {
            return Ok(());
        } else {
            will_to_publish_at(&will.event, self.enqueue_time())
        };
        let (sequence, record) =
            self.store_will(&will.identity, will.generation, will.auth, &event)?;
        if Publish::is_retained(&record) {
            self.retain(&record, sequence)?;
        }
        Ok(())
    }

    /// Checks a will against its device's current profile. Without stored rules, the check at CONNECT still holds.
    fn is_will_permitted(&self, will: &PendingWill) -> Result<bool, PartitionError> {
        let device = &will.identity.device;
        let Some(login) = self.entry::<Login>(&entry::key_of_device(Keyspace::Login, device))?
        else {
            return Ok(true);
        };
        let Some(profile) = login.profile else {
            return Ok(false);
        };
        let rules = self.entry::<PublishRules>(&PublishRules::key(&profile))?;
        Ok(rules.is_none_or(|rules| rules.allows_will(device, &will.event)))
    }

    /// Returns whether a retained will would overwrite a message that its client retained after reconnecting under
    /// another id.
    fn is_will_outdated(&self, will: &PendingWill) -> Result<bool, PartitionError> {
        let Some(topic) = retained_topic(&will.event) else {
            return Ok(false);
        };
        let row: Option<Retained> = self.entry(&Key::new(Keyspace::Retained, topic.as_str()))?;
        let Some(row) =
            row.filter(|row| row.device == will.identity.device && row.record.epoch() > will.epoch)
        else {
            return Ok(false);
        };
        if row.enqueued_at > will.last_seen_at {
            return Ok(true);
        }
        // A half-open connection ends long after its client has reconnected. The new session is recognized by having a
        // will on the same topic.
        let sessions = self.sessions.read();
        let successor = sessions.get(row.record.identity_key());
        let other_will = successor.and_then(|state| state.will.as_ref());
        Ok(other_will.and_then(|other| retained_topic(&other.0)) == Some(topic))
    }

    /// Stores an event on behalf of an ended session.
    pub(crate) fn store_will(
        &mut self,
        identity: &Identity,
        generation: Generation,
        auth: AuthMethod,
        event: &Event,
    ) -> Result<(SequenceNumber, Record), PartitionError> {
        let origin = Origin {
            identity,
            generation,
            auth,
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

fn retained_topic(will: &Event) -> Option<String> {
    let publish = Publish::of_event(will.clone())?;
    publish.retain.then_some(publish.topic)
}
