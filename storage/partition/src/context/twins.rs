//! Reads and writes twins while log entries are applied.

use roost_model::kv::ForkPoint;
use roost_model::routing::TwinUse;
use roost_model::{Identity, Twin, TwinRef, identity_key};

use super::Context;
use crate::change_feed::Change;
use crate::desired_change::DesiredChange;
use crate::desired_change_buffer::BufferedChange;
use crate::error::PartitionError;
use crate::table::routes::{self, RoutesHead};
use crate::table::{self, TWIN, entry};

impl Context<'_> {
    /// Returns an identity's twin, or the default if none is stored.
    pub(crate) fn twin(&self, identity: &Identity) -> Result<Twin, PartitionError> {
        let row = self.tx.get(TWIN, &identity_key(identity))?;
        row.map_or_else(|| Ok(Twin::default()), table::twin::decode)
    }

    /// Decodes the result of a back end's update. After a forced failover, a new twin's entity tag jumps with its first
    /// change, because the former primary may have created and changed a twin of the same name.
    pub(crate) fn updated_twin(&self, bytes: Vec<u8>) -> Result<Twin, PartitionError> {
        let twin = table::twin::decode(bytes.into())?;
        if self.rules.records_forks
            && twin.view().etag == TwinRef::NEW.etag.next()
            && let Some(fork) = self.entry::<ForkPoint>(&ForkPoint::key())?
        {
            return Ok(twin.with_etag(fork.etag));
        }
        Ok(twin)
    }

    pub(crate) fn put_twin(
        &mut self,
        identity: &Identity,
        twin: &Twin,
    ) -> Result<(), PartitionError> {
        self.put_twin_as(identity, twin, Change::Document)
    }

    /// Keeps an identity's twin for the routes of earlier events, before it is replaced by `new`. Call this before the
    /// change is announced, so that its own event is routed by the new twin.
    pub(crate) fn keep_past_twin(
        &mut self,
        identity: &Identity,
        new: &TwinRef<'_>,
    ) -> Result<(), PartitionError> {
        let head: RoutesHead = self.entry(&RoutesHead::key())?.unwrap_or_default();
        if head.twin_use == TwinUse::Nothing {
            return Ok(());
        }
        let (old, next) = (self.twin(identity)?, self.next_event());
        let identity = identity_key(identity);
        let key = routes::past_twin_key(&identity, next);
        // If there is one already, no event has arrived while `old` applied.
        if head.twin_use.sees_change(&old.view(), new) && self.entry::<Vec<u8>>(&key)?.is_none() {
            self.put_entry(&key, &old.bytes().map_or(&[][..], |bytes| bytes));
            self.put_entry(&routes::index_key(next, &identity), &entry::suffix(&key));
        }
        Ok(())
    }

    /// Stores a twin, and records `change` for the change feeds. [`Self::keep_past_twin`] must have been called.
    pub(crate) fn put_twin_as(
        &mut self,
        identity: &Identity,
        twin: &Twin,
        change: Change,
    ) -> Result<(), PartitionError> {
        if let Some(bytes) = twin.bytes() {
            let key = identity_key(identity);
            self.announce_digital_twin(identity, &twin.view())?;
            self.reindex(&key, &twin.view())?;
            self.tx.put(TWIN, &key, bytes.clone());
            self.changes.push((identity.clone(), change));
        }
        Ok(())
    }

    /// Buffers a change of desired properties if the device has subscribed to them.
    pub(crate) fn buffer_desired_change(
        &mut self,
        identity: &Identity,
        from: u64,
        change: &DesiredChange,
    ) {
        let key = identity_key(identity);
        if self
            .sessions
            .write()
            .set_desired_version(&key, change.version)
        {
            self.desired_changes.push(BufferedChange {
                key: key[..].into(),
                from,
                change: change.clone(),
            });
        }
    }

    pub(crate) fn delete_twin(&mut self, identity: &Identity) -> Result<(), PartitionError> {
        let key = identity_key(identity);
        self.keep_past_twin(identity, &TwinRef::NEW)?;
        self.reindex(&key, &TwinRef::NEW)?;
        self.tx.delete(TWIN, &key);
        Ok(())
    }
}
