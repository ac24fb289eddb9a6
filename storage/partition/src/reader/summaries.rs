//! Reads the summaries of kept measurements. All methods block on the disk, and fail on a database error or a corrupt row.

use std::ops::Range;

use roost_model::kv::{Key, Keyspace};
use roost_model::telemetry::SummaryRow;
use roost_model::{DeviceId, Timestamp};

use super::Reader;
use crate::error::PartitionError;
use crate::table::summary::{self, Series};
use crate::table::{PARTITION, entry};

/// The number of rows that are read at once.
const PAGE_ROWS: usize = 256;

impl Reader {
    /// Returns the size on disk of the summaries with this id, or of all. The newest ones may not count yet.
    pub fn summary_bytes(&self, id: Option<Timestamp>) -> Result<u64, PartitionError> {
        let prefix = id.map_or_else(|| Key::new(Keyspace::Summary, ""), summary::prefix);
        self.read(|rows, _| {
            let [from, to] = [entry::suffix(&prefix), entry::end_of_prefix(&prefix)]
                .map(|it| rows.key(PARTITION, &it));
            Ok(rows.store.approximate_size(PARTITION, &from, &to)?)
        })
    }

    /// Returns the first row with `prefix` that follows `after`.
    pub(crate) fn next_summary(
        &self,
        prefix: &Key,
        after: Option<&Key>,
    ) -> Result<Option<(Series, u32)>, PartitionError> {
        let first = self
            .entries(prefix, after.map(|it| &it.bytes[..]), 1)?
            .pop();
        first.map(|it| Series::parse(&it.key.bytes)).transpose()
    }

    /// Returns the series of all generations of a device.
    pub(crate) fn series_of(
        &self,
        id: Timestamp,
        device: &DeviceId,
    ) -> Result<Vec<Series>, PartitionError> {
        let (prefix, mut all) = (summary::device_prefix(id, device), Vec::new());
        while let Some((series, _)) =
            self.next_summary(&prefix, all.last().map(Series::end).as_ref())?
        {
            all.push(series);
        }
        Ok(all)
    }

    /// Returns the number of the first or the last row of a series within `range`.
    pub(crate) fn outermost_row(
        &self,
        series: &Series,
        range: Range<u32>,
        is_last: bool,
    ) -> Result<Option<u32>, PartitionError> {
        let [from, to] = suffixes(series, range);
        let found = self.read(|rows, _| match is_last {
            true => Ok(rows.last_before(PARTITION, &from, &to)?),
            false => rows.scan(PARTITION, &from, &to).next().transpose(),
        })?;
        found
            .map(|(suffix, _)| Ok(Series::parse(entry::key_bytes(&suffix))?.1))
            .transpose()
    }

    /// Returns the first rows of a series within `range`, and removes them from it.
    pub(crate) fn summary_page(
        &self,
        series: &Series,
        range: &mut Range<u32>,
    ) -> Result<Vec<(u32, SummaryRow)>, PartitionError> {
        self.map_summary_page(series, range, summary::decode)
    }

    /// Like [`Self::summary_page`], with each row's bytes passed to `read`.
    pub(crate) fn map_summary_page<T>(
        &self,
        series: &Series,
        range: &mut Range<u32>,
        read: impl Fn(&[u8]) -> Result<T, PartitionError>,
    ) -> Result<Vec<(u32, T)>, PartitionError> {
        let [from, to] = suffixes(series, range.clone());
        let page: Vec<_> = self.read(|rows, _| {
            let page = rows.scan(PARTITION, &from, &to).take(PAGE_ROWS).map(|row| {
                let (suffix, value) = row?;
                let stored = entry::decode(entry::parse_suffix(&suffix)?, &value)?;
                Ok((Series::parse(&stored.key.bytes)?.1, read(&stored.value)?))
            });
            page.collect()
        })?;
        range.start = page
            .get(PAGE_ROWS - 1)
            .map_or(range.end, |(last, _)| last + 1);
        Ok(page)
    }
}

fn suffixes(series: &Series, range: Range<u32>) -> [Vec<u8>; 2] {
    [range.start, range.end.max(range.start)].map(|row| entry::suffix(&series.key(row)))
}
