//! Applies the handover of a device from one [customer](roost_model::customer) to another.

use roost_model::customer::{CUSTOMER_TAG, SINCE_TAG};
use roost_model::{Generation, Identity, Timestamp, TwinRef, TwinSection, TwinUpdate};

use super::Context;
use crate::error::PartitionError;
use crate::table::entry;

impl Context<'_> {
    /// Returns the update to apply in place of `update`, if a [handover](TwinUpdate::with_handover) needs another.
    pub(crate) fn with_handover(
        &self,
        identity: &Identity,
        (update, old): (&TwinUpdate, &TwinRef<'_>),
        may_backdate: bool,
    ) -> Option<TwinUpdate> {
        if !self.rules.records_handovers || identity.is_module() {
            return None;
        }
        update.with_handover(
            old.section(TwinSection::Tags),
            self.handover_time(),
            may_backdate,
        )
    }

    /// Returns a time that follows all events so far, also those of this millisecond.
    pub(crate) fn handover_time(&self) -> Timestamp {
        Timestamp(self.at.max(self.row.last_enqueued_at).0 + 1)
    }

    /// Records that the partition has history of a customer whom no twin names any more, if this twin had one.
    pub(crate) fn record_deleted_twin(&mut self, identity: &Identity, twin: &TwinRef<'_>) {
        let has_tag = |name| twin.section(TwinSection::Tags).get(name).is_some();
        if self.rules.records_handovers
            && !identity.is_module()
            && (has_tag(CUSTOMER_TAG) || has_tag(SINCE_TAG))
        {
            self.put_entry(&entry::deleted_customer_key(), &());
        }
    }

    /// Makes the messages for a device and its modules expire, if a change of its twin takes it from a customer.
    pub(crate) fn expire_former_messages(
        &mut self,
        identity: &Identity,
        twins: [&TwinRef<'_>; 2],
    ) -> Result<(), PartitionError> {
        let [old, new] = twins.map(|it| it.section(TwinSection::Tags).get(CUSTOMER_TAG));
        if !self.rules.records_handovers || identity.is_module() || old.is_none() || old == new {
            return Ok(());
        }
        for module in self.modules(&identity.device)? {
            self.expire_queue(&module.identity)?;
        }
        self.expire_queue(identity)
    }

    /// Stores [since when](entry::handovers_since_key) the partition records handovers, unless it has done so.
    pub(crate) fn start_recording_handovers(&mut self) -> Result<(), PartitionError> {
        if self.has_handovers_since || !self.rules.records_handovers {
            return Ok(());
        }
        self.has_handovers_since = true;
        let key = entry::handovers_since_key();
        if self.entry::<Timestamp>(&key)?.is_none() {
            let has_had_devices = self.row.last_generation != Generation(0);
            let since = has_had_devices.then(|| self.at.max(self.row.last_enqueued_at));
            self.put_entry(&key, &since.unwrap_or(Timestamp::NEVER));
        }
        Ok(())
    }
}
