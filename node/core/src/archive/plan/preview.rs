//! Tells what a plan would restore, without replaying it.

use std::path::Path;

use roost_cluster::HubRecord;

use super::{LogItem, RestorePlan};
use crate::archive::object::{self, LOG, Object, decode};
use crate::archive::store::Archive;
use crate::backup::first_record;

impl RestorePlan {
    pub fn archive(&self) -> &Archive {
        &self.archive
    }

    /// Returns the stored size of the base and its ranges, which are compressed.
    pub fn base_bytes(&self) -> u64 {
        let ranges = self.base.footer.ranges.iter();
        self.base.size
            + ranges
                .filter_map(|range| self.range_sizes.get(range))
                .sum::<u64>()
    }

    /// Checks `key`, and reads the hub's record at the start of the base. Returns `None` if only that base is
    /// unreadable, because the replay can use an older one. Blocks.
    ///
    /// # Errors
    /// `key` cannot decrypt the base or the last segment.
    pub fn first_record(&self, key: Option<&Path>) -> anyhow::Result<Option<HubRecord>> {
        let record = match first_record(|visit| self.read_base(key, drop, visit)) {
            Ok(record) => record,
            Err(_) if self.can_read_last_segment(key) => return Ok(None),
            Err(error) => return Err(error),
        };
        // The archive's key may have been changed after the base. The replay reports a damaged segment.
        if let Some(&(number, size)) = self.segments.last()
            && let name = object::key(&self.timeline, LOG, number)
            && let Ok(segment) = Object::open(&self.archive, &name, size)
            && segment.footer.recipients_sha256 != self.base.footer.recipients_sha256
            && let Err(error) = decode(&segment, key)
        {
            return Err(error.context(format!("cannot use {name}")));
        }
        Ok(Some(record))
    }

    /// Reads the whole log, and returns the hub's record at the planned time if it has changed since the base. Blocks.
    ///
    /// # Errors
    /// As [`RestorePlan::read_log`].
    pub fn changed_record(
        &self,
        key: Option<&Path>,
        progress: impl Fn(u64),
    ) -> anyhow::Result<Option<HubRecord>> {
        let mut record = None;
        self.read_log(key, progress, |item| {
            if let LogItem::Hub(hub) = item {
                record = Some(*hub);
            }
            Ok(())
        })?;
        Ok(record)
    }
}
