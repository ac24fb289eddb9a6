//! Decides which operations a partition applies at its site, and changes its [`SiteMode`].
//!
//! ```text
//!  planned   Active ── Seal ─► Following ── Promote ─► Promoting ── FinishPromotion ─► Active
//!  forced    any mode ── Promote ─► Forking ── Fork, Fork, … ─► Active
//!  demoted   any mode ── Stop ─► Stopped
//! ```
//!
//! The mode at the start of an entry decides for all of its operations. So both sites apply the whole entry that holds a
//! seal, and neither applies the one that holds a promotion: the former primary replays from the entry after it. The
//! sites then have the same rows, apart from the log position, the membership, the slots and the mode.

mod replay;

use roost_engine::SeededSiteBug;
use roost_model::document::SiteRecord;

pub use self::replay::FileWrite;
use crate::context::Context;
use crate::error::PartitionError;
use crate::op::{ChangeSite, SlotChange};
use crate::operation::{Operation, OperationBatch, OperationError, OperationResult, Output};
use crate::table::site::{ForkProgress, SiteMode};
use crate::table::slot::{Slot, Slots};

/// The entry of this site's log that is being applied.
struct CurrentEntry {
    index: u64,
    /// The mode before the entry's first operation.
    mode: SiteMode,
}

/// Applies the entry `index` of this site's log. An operation that the mode does not admit is skipped.
pub(crate) fn apply_entry(
    batch: OperationBatch,
    index: u64,
    context: &mut Context<'_>,
) -> Result<Vec<OperationResult>, PartitionError> {
    let entry = CurrentEntry {
        index,
        mode: context.site.clone(),
    };
    let is_admitted = entry.mode.accepts_writes();
    apply_each(
        batch,
        is_admitted,
        context,
        |operation, context| match operation {
            Operation::ChangeSite(change) => {
                let is_applied = entry.apply(&change, context)?;
                // The rows may now be those of another site.
                context.has_handovers_since = false;
                Ok(is_applied
                    .then_some(Output::ChangeSite(()))
                    .ok_or(OperationError::WrongSiteMode))
            }
            _ if entry.admits(&operation, &context.site) => operation.apply(context),
            _ => Ok(Err(OperationError::Skipped)),
        },
    )
}

/// Calls `apply` for each operation at the batch's time, and stores the hub's own events. `is_admitted` tells whether
/// the batch may change the hub's data.
fn apply_each(
    batch: OperationBatch,
    is_admitted: bool,
    context: &mut Context<'_>,
    apply: impl Fn(Operation, &mut Context<'_>) -> Result<OperationResult, PartitionError>,
) -> Result<Vec<OperationResult>, PartitionError> {
    context.at = batch.at;
    context.hub = batch.hub;
    if is_admitted && batch.operations.iter().any(Operation::changes_hub) {
        context.follow_clock()?;
        context.start_recording_handovers()?;
    }
    let results = batch
        .operations
        .into_iter()
        .map(|operation| apply(operation, context))
        .collect::<Result<_, _>>()?;
    context.store_announcements()?;
    Ok(results)
}

impl CurrentEntry {
    fn admits(&self, operation: &Operation, current: &SiteMode) -> bool {
        match operation {
            Operation::ChangeSlot(op) if matches!(op.change, SlotChange::Acquire { .. }) => {
                self.mode.accepts_writes() && current.accepts_writes()
            }
            Operation::ChangeSlot(_) => true,
            _ => {
                let has_just_sealed =
                    matches!(self.mode, SiteMode::Following { applied: None, .. });
                self.mode.accepts_writes()
                    || (has_just_sealed && SeededSiteBug::UnsealedFailover.is_in())
            }
        }
    }

    /// Returns whether the operation has succeeded, now or before.
    fn apply(
        &self,
        operation: &ChangeSite,
        context: &mut Context<'_>,
    ) -> Result<bool, PartitionError> {
        match *operation {
            ChangeSite::Seal { epoch, timeline } => self.seal(epoch, timeline, context),
            ChangeSite::Stop { epoch } => stop(epoch, context),
            // The other site's entries must not get between this entry's own writes.
            ChangeSite::Replay { .. } if self.mode.accepts_writes() => Ok(false),
            ChangeSite::Replay {
                epoch,
                first_index,
                ref entries,
                replicated_at,
            } => replay::apply(epoch, first_index, entries, replicated_at, context),
            ChangeSite::Promote {
                epoch,
                timeline,
                is_forced: false,
            } => Ok(self.promote(epoch, timeline, context)),
            ChangeSite::Promote { epoch, .. } => Ok(begin_fork(epoch, context)),
            ChangeSite::FinishPromotion { epoch } => Ok(finish_promotion(epoch, context)),
            ChangeSite::Fork { epoch } => self.fork(epoch, context),
        }
    }

    fn seal(
        &self,
        epoch: u64,
        timeline: u128,
        context: &mut Context<'_>,
    ) -> Result<bool, PartitionError> {
        if matches!(
            context.site,
            SiteMode::Following { .. } | SiteMode::Stopped { .. }
        ) {
            return Ok(context.site.epoch() == epoch);
        }
        // The other site would not see a seal in the entry of a promotion.
        if !self.mode.accepts_writes() || context.site.is_forking() || context.site.epoch() >= epoch
        {
            return Ok(false);
        }
        let mut slots = context.slots()?;
        if slots.timeline != Some(timeline) {
            return stop(epoch, context);
        }
        slots.by_name.retain(|name, _| name == SiteRecord::SLOT);
        context.put_slots(&slots);
        context.set_site_mode(SiteMode::Following {
            epoch,
            applied: None,
            replicated_at: context.at,
            is_sealed: false,
            is_base: false,
        });
        Ok(true)
    }

    fn promote(&self, epoch: u64, timeline: u128, context: &mut Context<'_>) -> bool {
        if !matches!(
            context.site,
            SiteMode::Following {
                is_sealed: true,
                ..
            }
        ) {
            return context.site.accepts_writes() && context.site.epoch() == epoch;
        }
        if context.site.epoch().checked_add(1) != Some(epoch) {
            return false;
        }
        let slot = Slot {
            index: self.index,
            holder: SiteRecord::SLOT_HOLDER.to_owned(),
            created_at: context.at,
            renewed_at: context.at,
            replicated_at: None,
            lost: None,
        };
        context.put_slots(&Slots {
            timeline: Some(timeline),
            by_name: [(SiteRecord::SLOT.to_owned(), slot)].into(),
        });
        context.set_site_mode(SiteMode::Promoting {
            epoch,
            start: self.index,
        });
        true
    }

    fn fork(&self, epoch: u64, context: &mut Context<'_>) -> Result<bool, PartitionError> {
        if context.site.epoch() != epoch {
            return Ok(false);
        }
        match &self.mode {
            // After any change of the mode, this entry may have pending writes, which a step would not see.
            SiteMode::Forking { progress, .. } if self.mode == context.site => {
                let mode = match context.run_fork_step(progress)? {
                    Some(progress) => SiteMode::Forking { epoch, progress },
                    None => SiteMode::Active { epoch, start: None },
                };
                context.set_site_mode(mode);
                Ok(true)
            }
            _ => Ok(is_forking_or_active(&context.site)),
        }
    }
}

fn stop(epoch: u64, context: &mut Context<'_>) -> Result<bool, PartitionError> {
    if context.site.epoch() > epoch {
        return Ok(false);
    }
    context.delete_slots()?;
    context.set_site_mode(context.site.stopped(epoch));
    Ok(true)
}

fn finish_promotion(epoch: u64, context: &mut Context<'_>) -> bool {
    if context.site.epoch() != epoch {
        return false;
    }
    if let SiteMode::Promoting { start, .. } = context.site {
        context.set_site_mode(SiteMode::Active {
            epoch,
            start: Some(start),
        });
    }
    context.site.accepts_writes()
}

fn begin_fork(epoch: u64, context: &mut Context<'_>) -> bool {
    if context.site.epoch() < epoch {
        // Subscribers must not mistake the new history for a continuation of the old one.
        context.put_slots(&Slots::default());
        context.set_site_mode(SiteMode::Forking {
            epoch,
            progress: ForkProgress::default(),
        });
    }
    context.site.epoch() == epoch && is_forking_or_active(&context.site)
}

fn is_forking_or_active(mode: &SiteMode) -> bool {
    matches!(mode, SiteMode::Forking { .. } | SiteMode::Active { .. })
}
