//! The devices that a query selects. A scan of the registry is reused, and follows the changes of devices and twins.

use std::collections::BTreeMap;
use std::time::Duration;

use roost_model::customer::Customers;
use roost_model::query::Program;
use roost_model::telemetry::FleetQuery;
use roost_model::{DeviceId, Generation, Identity, Timestamp};

use crate::change_feed::ChangeFeed;
use crate::error::PartitionError;
use crate::query::TwinRow;
use crate::reader::Reader;
use crate::table::identity::Creation;

/// A scan is reused for this long for each 1,000 devices, so its share of a core does not grow with them. Until then,
/// connection states and the times of last messages are not read again.
const LIFETIME: Duration = Duration::from_secs(1);
const MAX_LIFETIME: Duration = Duration::from_secs(120);
const SCAN_ROWS: usize = 32_768;

#[derive(Debug)]
pub(super) struct Selection {
    pub(super) condition: String,
    program: Option<Program>,
    customers: Option<Customers>,
    handovers_since: Timestamp,
    scanned_at: Timestamp,
    feed: ChangeFeed,
    pub(super) members: BTreeMap<DeviceId, Member>,
    /// The version of a cache, whether it has measurements, and the columns for which no member needs a lookup.
    pub(super) complete_for: Option<(u64, bool, Vec<usize>)>,
}

#[derive(Debug)]
pub(super) struct Member {
    pub(super) id: DeviceId,
    pub(super) created: Creation,
    pub(super) visible_since: Timestamp,
    pub(super) last_message_at: Timestamp,
}

impl Member {
    /// Returns `false` for a message of a deleted device with the same id, and for a former customer's.
    pub(super) fn shows(&self, generation: Generation, arrived_at: Timestamp) -> bool {
        self.created.precedes(generation, arrived_at) && arrived_at >= self.visible_since
    }
}

impl Selection {
    /// Returns whether a query's selection needs a scan, which the queries with its condition share.
    pub(super) fn is_shared(query: &FleetQuery) -> bool {
        query.devices.is_empty() && query.customers.is_empty()
    }

    pub(super) fn new(
        reader: &Reader,
        query: &FleetQuery,
        now: Timestamp,
    ) -> Result<Self, PartitionError> {
        let mut selection = Self {
            condition: query.condition.clone(),
            program: query
                .compile()
                .map_err(|error| PartitionError::row("query", error))?,
            customers: query.customers.get().cloned(),
            handovers_since: reader.handovers_since()?,
            scanned_at: now,
            feed: reader.follow_changes(false),
            members: BTreeMap::new(),
            complete_for: None,
        };
        let mut members = Vec::new();
        let mut cursor = Self::is_shared(query).then(Vec::new);
        while let Some(after) = cursor {
            let found;
            (found, cursor) = reader.scan_twins(&after, SCAN_ROWS, |row| selection.member(row))?;
            members.extend(found);
        }
        selection.members = members.into_iter().map(|it| (it.id.clone(), it)).collect();
        selection.read(
            reader,
            reader.named_or_own(query.customers.get(), &query.devices)?,
        )?;
        Ok(selection)
    }

    /// Returns whether the selection must be discarded.
    pub(super) fn has_expired(&self, reader: &Reader, now: Timestamp) -> bool {
        let lifetime = MAX_LIFETIME.min(LIFETIME * (reader.statistics().total / 1000) as u32);
        now < self.scanned_at || now.since(self.scanned_at) >= lifetime || self.feed.take_overflow()
    }

    /// Reads the devices that have changed.
    pub(super) fn refresh(mut self, reader: &Reader) -> Result<Self, PartitionError> {
        self.read(reader, self.feed.take(usize::MAX))?;
        Ok(self)
    }

    fn read(
        &mut self,
        reader: &Reader,
        mut identities: Vec<Identity>,
    ) -> Result<(), PartitionError> {
        identities.retain(|identity| !identity.is_module());
        let found = reader.map_twins(&identities, |_, row| self.member(row?))?;
        for (identity, member) in identities.into_iter().zip(found) {
            if self.members.remove(&identity.device).is_none() && member.is_some() {
                self.complete_for = None;
            }
            self.members
                .extend(member.map(|member| (identity.device, member)));
        }
        Ok(())
    }

    fn member(&self, row: &TwinRow<'_>) -> Option<Member> {
        let is_selected =
            !row.identity().is_module() && self.program.as_ref().is_none_or(|it| row.matches(it));
        let visible_since = row.visible_since(self.customers.as_ref(), self.handovers_since)?;
        is_selected.then(|| Member {
            visible_since,
            id: row.identity().device.clone(),
            created: row.creation(),
            last_message_at: row.last_message_at(),
        })
    }

    /// Returns up to `count` of the [senders](Self::senders), evenly spread.
    pub(super) fn sample(&self, count: usize) -> impl Iterator<Item = &Member> {
        self.senders()
            .step_by(self.senders().count().div_ceil(count).max(1))
    }

    /// Returns the members that have ever sent telemetry.
    pub(super) fn senders(&self) -> impl Iterator<Item = &Member> {
        self.members
            .values()
            .filter(|member| !member.last_message_at.is_never())
    }
}
