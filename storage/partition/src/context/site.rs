//! The rows that belong to one site, and the fork of an open replica.

use std::sync::Arc;

use roost_model::kv::ForkPoint;

use super::Context;
use crate::error::PartitionError;
use crate::fork::ForkStep;
use crate::log_entry::EntryDigest;
use crate::table::PARTITION;
use crate::table::site::{self, ForkProgress, ForkStage, SiteMode};
use crate::table::slot::{self, Slots};
use crate::table::tail::{Tail, TailWriter};
use crate::table::window::OpenWindow;

impl Context<'_> {
    pub(crate) fn set_site_mode(&mut self, mode: SiteMode) {
        self.tx
            .put_unread(PARTITION, &site::KEY_SUFFIX, &mode.to_row());
        self.site = mode;
    }

    pub(crate) fn set_last_replayed(&mut self, digest: Option<EntryDigest>) {
        let suffix = &site::REPLAYED_SUFFIX;
        match digest {
            Some(digest) => self.tx.put_unread(PARTITION, suffix, &digest.to_row()),
            None => self.tx.delete_unread(PARTITION, suffix),
        }
    }

    pub(crate) fn slots(&self) -> Result<Slots, PartitionError> {
        Slots::from_row(self.tx.get(PARTITION, &slot::KEY_SUFFIX)?.as_deref())
    }

    /// Stores the slots. They have a row only if they have a timeline.
    pub(crate) fn put_slots(&mut self, slots: &Slots) {
        if slots.timeline.is_some() {
            self.tx.put(PARTITION, &slot::KEY_SUFFIX, slots.to_row());
        } else {
            self.tx.delete(PARTITION, &slot::KEY_SUFFIX);
        }
    }

    /// Deletes the slots, and keeps their timeline.
    pub(crate) fn delete_slots(&mut self) -> Result<(), PartitionError> {
        let mut slots = self.slots()?;
        slots.by_name.clear();
        self.put_slots(&slots);
        Ok(())
    }

    /// Runs a step of a fork, and brings the state in memory in line with it. Returns where the next step begins.
    ///
    /// The step bypasses the transaction's view of pending writes, so its entry must be the only one in the
    /// transaction.
    pub(crate) fn run_fork_step(
        &mut self,
        progress: &ForkProgress,
    ) -> Result<Option<ForkProgress>, PartitionError> {
        let rows = self.tx.stored();
        let mut step = ForkStep::new(
            rows,
            &mut self.row,
            self.tx.batch_mut(),
            self.at,
            self.rules,
        );
        let next = step.run(progress)?;
        for key in step.into_ended_sessions() {
            let ended = self.sessions.write().remove(&key);
            if let Some(session) = ended {
                self.save_last_message(&key, &session)?;
            }
        }
        match progress.stage {
            ForkStage::Indexes => self.catalog = Arc::default(),
            ForkStage::Counters => {
                *self.open_window.write() = OpenWindow::new(self.row.next);
                self.tail = TailWriter::new(rows, Tail::default());
            }
            _ => {}
        }
        if next.is_none() && self.rules.records_forks {
            let fork = ForkPoint {
                epoch: self.row.last_epoch,
                etag: self.row.last_etag,
            };
            self.put_entry(&ForkPoint::key(), &fork);
        }
        Ok(next)
    }
}
