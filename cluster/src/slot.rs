//! Slots, which retain a hub's logs for subscribers such as `roost backup --follow`.
//!
//! A slot is a row in every partition. A change goes to each leader, is not atomic, and can be repeated.

pub(crate) mod backlog;
pub(crate) mod leader;
pub(crate) mod log;
pub(crate) mod missing;
pub(crate) mod move_wait;
pub(crate) mod status;

use std::time::Duration;

use bincode::{Decode, Encode};
use futures::future::join_all;
use roost_model::document::{BackupSettings, Ceilings, Document, DocumentKey, SiteRecord};
use roost_model::{PartitionId, Timestamp};
use roost_partition::{SlotChange, SlotRefusal, Slots};
use tokio::time::{Instant, sleep};

use self::leader::PartitionSlots;
use self::status::{SlotStatus, is_being_created, summarize};
use crate::hub::Hub;

const MAX_NAME_BYTES: usize = 64;
const MAX_HOLDER_BYTES: usize = 128;
/// How long an acquisition waits for a concurrent one that starts the hub's timeline.
const CONTENTION_TIMEOUT: Duration = Duration::from_secs(3);
const CONTENTION_DELAY: Duration = Duration::from_millis(50);

/// Why an operation on a slot failed. The order of variants is the encoding: append only.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, thiserror::Error)]
pub enum SlotError {
    #[error(transparent)]
    Refused(#[from] SlotRefusal),
    #[error("{0}")]
    Invalid(String),
    #[error("partition {0} has no leader with a quorum at the moment")]
    NoLeader(PartitionId),
    #[error("no reachable replica of partition {0} can serve the entries at the moment")]
    NoReplica(PartitionId),
    #[error("the meta group has no leader with a quorum at the moment")]
    NoMetaLeader,
    /// The site is not the hub's primary. Holds the reason for clients.
    #[error("{0}")]
    NotPrimary(String),
}

impl Hub {
    /// Returns the hub's slots, ordered by name.
    ///
    /// # Errors
    /// Fails if a partition has no leader.
    pub async fn slots(&self) -> Result<Vec<SlotStatus>, SlotError> {
        let slots = self.read_slots().await?;
        Ok(summarize(&slots, self.cluster().clock().now()))
    }

    /// Returns one slot.
    ///
    /// # Errors
    /// Fails if it does not exist, or a partition has no leader.
    pub async fn slot(&self, name: &str) -> Result<SlotStatus, SlotError> {
        self.find_slot(name, &self.read_slots().await?)
    }

    /// Creates a slot at the end of the logs, or takes over an existing one and keeps its positions. A lost slot (one
    /// whose entries are no longer retained) starts over.
    ///
    /// # Errors
    /// [`SlotError`], for example if the slot is in use or the hub has too many.
    pub async fn acquire_slot(&self, name: &str, holder: &str) -> Result<SlotStatus, SlotError> {
        check_names(name, holder)?;
        if name == SiteRecord::SLOT && holder != SiteRecord::SLOT_HOLDER {
            return Err(SlotError::Invalid(format!(
                "the slot {name} is reserved for the hub's standby site: choose another name"
            )));
        }
        let deadline = Instant::now() + CONTENTION_TIMEOUT;
        loop {
            self.require_primary()?;
            let before = self.read_slots().await?;
            let may_retry = Instant::now() < deadline;
            // A timeline that has reached only some partitions would be replaced, along with its slot.
            if !(may_retry && is_being_created(&before, self.cluster().clock().now())) {
                let timeline = common_timeline(&before).unwrap_or_else(rand::random);
                match self.try_acquire_slot(name, holder, timeline, &before).await {
                    Err(SlotError::Refused(SlotRefusal::OtherTimeline)) if may_retry => {}
                    result => return result,
                }
            }
            sleep(CONTENTION_DELAY).await;
        }
    }

    /// Replaces `timeline` with a new one, whose only slot is `name`. Fails if another call has replaced it.
    async fn end_timeline(&self, name: &str, timeline: u128) -> Result<(), SlotError> {
        let before = self.read_slots().await?;
        if common_timeline(&before) != Some(timeline) {
            return Err(SlotRefusal::OtherTimeline.into());
        }
        let holder = self.find_slot(name, &before)?.holder;
        let acquired = self.try_acquire_slot(name, &holder, rand::random(), &before);
        acquired.await.map(drop)
    }

    async fn try_acquire_slot(
        &self,
        name: &str,
        holder: &str,
        timeline: u128,
        before: &[PartitionSlots],
    ) -> Result<SlotStatus, SlotError> {
        let restart = before
            .iter()
            .any(|state| state.slots.live(name, timeline).is_err());
        let max_slots = self.backup_settings().max_slots;
        let mut changes = Vec::new();
        for state in before {
            let change = SlotChange::Acquire {
                holder: holder.to_owned(),
                timeline,
                previous: state.slots.timeline,
                restart,
                max_slots: slot_limit(name, &state.slots, max_slots),
            };
            changes.push((state.partition, change));
        }
        // Change the first partition before the others, so that only one of several competing subscribers succeeds.
        let others = changes.split_off(changes.len().min(1));
        let mut after = match self.change_slot(name, changes).await {
            // Name the setting's value, which excludes the standby's slot.
            Err(SlotError::Refused(SlotRefusal::TooMany(_))) => {
                return Err(SlotRefusal::TooMany(max_slots).into());
            }
            result => result?,
        };
        after.extend(self.change_slot(name, others).await?);
        tracing::info!(
            hub = self.label(),
            slot = name,
            holder,
            restart,
            "a slot was acquired"
        );
        self.try_expect_slot(name).await;
        self.find_slot(name, &after)
    }

    /// Renews a slot, and records the last durable entry of each partition unless `positions` is empty.
    ///
    /// # Errors
    /// [`SlotError`], for example if the slot is lost or has another holder.
    pub async fn advance_slot(
        &self,
        name: &str,
        holder: &str,
        timeline: u128,
        positions: &[u64],
        replicated_at: Option<Timestamp>,
    ) -> Result<SlotStatus, SlotError> {
        check_names(name, holder)?;
        let before = self.read_slots().await?;
        if !positions.is_empty() && positions.len() != before.len() {
            return Err(SlotError::Invalid(format!(
                "positions has {} items, but the hub has {} partitions",
                positions.len(),
                before.len()
            )));
        }
        let now = self.cluster().clock().now();
        let mut changes = Vec::new();
        for (number, state) in before.into_iter().enumerate() {
            let change = SlotChange::Advance {
                holder: holder.to_owned(),
                timeline,
                index: positions.get(number).copied().unwrap_or(0),
                replicated_at,
            };
            // A request that one partition refuses must not change the others.
            state
                .slots
                .changed(name, change.clone(), state.applied, now)?;
            changes.push((state.partition, change));
        }
        let after = self.change_slot(name, changes).await?;
        self.try_expect_slot(name).await;
        self.find_slot(name, &after)
    }

    /// Deletes a slot, which frees the entries and files that it retains.
    ///
    /// # Errors
    /// Fails if it does not exist, or a partition has no leader.
    pub async fn delete_slot(&self, name: &str) -> Result<(), SlotError> {
        let before = self.read_slots().await?;
        self.find_slot(name, &before)?;
        let changes = Vec::from_iter(
            before
                .iter()
                .map(|state| (state.partition, SlotChange::Delete)),
        );
        self.change_slot(name, changes).await.map(drop)
    }

    fn require_primary(&self) -> Result<(), SlotError> {
        match self.site_role().refusal() {
            Some(reason) => Err(SlotError::NotPrimary(reason.to_owned())),
            None => Ok(()),
        }
    }

    async fn read_slots(&self) -> Result<Vec<PartitionSlots>, SlotError> {
        let meta = self.shared().meta_state();
        let count = meta
            .hubs
            .get(&self.id())
            .map_or(0, |hub| hub.placement.len());
        let mut calls = Vec::new();
        for partition in (0..).map(PartitionId).take(count) {
            calls.push(leader::send(self, partition, None));
        }
        join_all(calls).await.into_iter().collect()
    }

    async fn change_slot(
        &self,
        name: &str,
        changes: Vec<(PartitionId, SlotChange)>,
    ) -> Result<Vec<PartitionSlots>, SlotError> {
        let mut calls = Vec::new();
        for (partition, change) in changes {
            calls.push(leader::send(
                self,
                partition,
                Some((name.to_owned(), change)),
            ));
        }
        join_all(calls).await.into_iter().collect()
    }

    fn find_slot(
        &self,
        name: &str,
        partitions: &[PartitionSlots],
    ) -> Result<SlotStatus, SlotError> {
        let all = summarize(partitions, self.cluster().clock().now());
        let found = all.into_iter().find(|slot| slot.name == name);
        found.ok_or(SlotError::Refused(SlotRefusal::NotFound))
    }

    fn backup_settings(&self) -> BackupSettings {
        let settings: BackupSettings = self.stored_document();
        self.stored_document::<Ceilings>()
            .lower(settings)
            .unwrap_or(settings)
    }

    fn stored_document<D: Document + Default>(&self) -> D {
        let meta = self.shared().meta_state();
        let stored = meta.document(self.id(), &DocumentKey::of::<D>(""));
        stored
            .and_then(|stored| stored.read().ok())
            .unwrap_or_default()
    }
}

/// Returns the timeline (the id of the logs' history) if all partitions agree on it. Rescuing even one partition
/// therefore ends the hub's timeline.
fn common_timeline(partitions: &[PartitionSlots]) -> Option<u128> {
    let first = partitions.first()?.slots.timeline?;
    partitions
        .iter()
        .all(|state| state.slots.timeline == Some(first))
        .then_some(first)
}

/// Returns how many slots a partition may have with the slot `name`. The standby's does not count against `max_slots`.
fn slot_limit(name: &str, slots: &Slots, max_slots: u32) -> u32 {
    if name == SiteRecord::SLOT {
        return u32::MAX;
    }
    max_slots.saturating_add(u32::from(slots.by_name.contains_key(SiteRecord::SLOT)))
}

fn check_names(name: &str, holder: &str) -> Result<(), SlotError> {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-._".contains(&byte);
    if !(1..=MAX_NAME_BYTES).contains(&name.len()) || !name.bytes().all(is_allowed) {
        return Err(SlotError::Invalid(format!(
            "the name of a slot must be 1 to {MAX_NAME_BYTES} characters of A-Z, a-z, 0-9 and -._"
        )));
    }
    if !(1..=MAX_HOLDER_BYTES).contains(&holder.len()) || holder.contains(char::is_control) {
        return Err(SlotError::Invalid(format!(
            "holder must be 1 to {MAX_HOLDER_BYTES} bytes without control characters"
        )));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use roost_partition::Slot;

    use super::*;

    #[test]
    fn the_slot_of_the_standby_does_not_count_against_the_limit() {
        let mut slots = Slots::default();
        assert_eq!(slot_limit("archive", &slots, 4), 4);
        assert_eq!(slot_limit(SiteRecord::SLOT, &slots, 0), u32::MAX);
        let name = SiteRecord::SLOT.to_owned();
        slots.by_name.insert(name, Slot::default());
        assert_eq!(slot_limit("archive", &slots, 4), 5);
    }
}
