//! Creates, advances and deletes slots. A slot records how far a continuous backup has read the log, so that later
//! entries are retained. These operations change no other row and no counter.

use bincode::{Decode, Encode};
use roost_model::Timestamp;

use crate::context::{Context, Stop};
use crate::table::slot::{Slot, Slots};

/// Changes the slot of this name. Its output is the refusal, if there is one.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct ChangeSlot {
    pub name: String,
    pub change: SlotChange,
}

/// An idempotent change to one slot. Variants are encoded by position: append only.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum SlotChange {
    /// Creates the slot at the end of the log, or takes it over. A timeline identifies one history of the hub, so a new
    /// timeline deletes all other slots.
    Acquire {
        holder: String,
        timeline: u128,
        /// The timeline that the proposer has read.
        previous: Option<u128>,
        /// Whether an existing slot moves to the end of the log.
        restart: bool,
        max_slots: u32,
    },
    /// Renews the slot, and raises its index and time.
    Advance {
        holder: String,
        timeline: u128,
        index: u64,
        replicated_at: Option<Timestamp>,
    },
    /// Marks the slot as lost, unless it has passed `index`.
    Lose {
        index: u64,
        cause: String,
    },
    Delete,
}

/// Why a slot cannot be used. Variants are encoded by position: append only.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, thiserror::Error)]
pub enum SlotRefusal {
    #[error("the hub has no slot of this name")]
    NotFound,
    #[error("the slot is in use by {0}: stop that subscriber, or use another slot")]
    InUse(String),
    #[error("the slot is lost: {0}")]
    Lost(String),
    #[error("the hub has another timeline: it was restored, rescued, rolled back or created again")]
    OtherTimeline,
    #[error("the hub may have {0} slots (backup.max_slots): see `roost backup slot list`")]
    TooMany(u32),
    #[error("the position is past the end of the log, which is entry {0}")]
    PastEnd(u64),
}

impl ChangeSlot {
    pub(crate) fn apply(self, context: &mut Context<'_>) -> Result<Result<(), SlotRefusal>, Stop> {
        let slots = context.slots()?;
        let applied = context.row.position.map_or(0, |last| last.index);
        let changed = slots.changed(&self.name, self.change, applied, context.at);
        Ok(changed.map(|slots| context.put_slots(&slots)))
    }
}

impl Slots {
    /// Returns a slot whose log is retained.
    ///
    /// # Errors
    /// Fails if the slot is missing, lost, or of another timeline.
    pub fn live(&self, name: &str, timeline: u128) -> Result<&Slot, SlotRefusal> {
        if self.timeline != Some(timeline) {
            return Err(SlotRefusal::OtherTimeline);
        }
        let slot = self.by_name.get(name).ok_or(SlotRefusal::NotFound)?;
        match &slot.lost {
            Some(cause) => Err(SlotRefusal::Lost(cause.clone())),
            None => Ok(slot),
        }
    }

    /// Returns the slots after a change, in a partition that has applied the entry `applied`.
    ///
    /// # Errors
    /// Returns why the change is refused.
    pub fn changed(
        mut self,
        name: &str,
        change: SlotChange,
        applied: u64,
        now: Timestamp,
    ) -> Result<Self, SlotRefusal> {
        match change {
            SlotChange::Acquire {
                holder,
                timeline,
                previous,
                restart,
                max_slots,
            } => {
                if self.timeline != Some(timeline) {
                    if self.timeline != previous {
                        return Err(SlotRefusal::OtherTimeline);
                    }
                    self.timeline = Some(timeline);
                    self.by_name.clear();
                }
                let is_new = !self.by_name.contains_key(name);
                if is_new && self.by_name.len() >= max_slots as usize {
                    return Err(SlotRefusal::TooMany(max_slots));
                }
                let slot = self.by_name.entry(name.to_owned()).or_default();
                if slot.holder != holder {
                    if !is_new && slot.is_in_use(now) {
                        return Err(SlotRefusal::InUse(slot.holder.clone()));
                    }
                    slot.holder = holder;
                    slot.created_at = now;
                    slot.replicated_at = None;
                }
                if is_new || restart || slot.lost.is_some() {
                    slot.index = applied;
                    slot.lost = None;
                }
                slot.renewed_at = now;
            }
            SlotChange::Advance {
                holder,
                timeline,
                index,
                replicated_at,
            } => {
                let mut slot = self.live(name, timeline)?.clone();
                if slot.holder != holder {
                    return Err(SlotRefusal::InUse(slot.holder));
                }
                if index > applied {
                    return Err(SlotRefusal::PastEnd(applied));
                }
                slot.index = slot.index.max(index);
                slot.replicated_at = slot.replicated_at.max(replicated_at.min(Some(now)));
                slot.renewed_at = now;
                self.by_name.insert(name.to_owned(), slot);
            }
            SlotChange::Lose { index, cause } => {
                if let Some(slot) = self
                    .by_name
                    .get_mut(name)
                    .filter(|slot| slot.index <= index)
                {
                    slot.lost.get_or_insert(cause);
                }
            }
            SlotChange::Delete => {
                self.by_name.remove(name);
            }
        }
        Ok(self)
    }
}
