//! Queries with `ORDER BY`.

use std::cmp::Ordering;
use std::sync::Arc;

use futures::{StreamExt as _, stream};
use roost_model::PartitionId;
use roost_partition::{QueryPart, QueryRow, QuerySlice};

use super::continuation::{Position, invalid_continuation};
use super::slices::{MAX_CONCURRENT_PARTITIONS, plan_mismatch};
use super::{ResultPage, RunningQuery};
use crate::node::offload;
use crate::wire::error::HubError;

/// The byte budget of a page over all partitions. A single leader may have to send all of it.
const TOTAL_PAGE_BYTES: u32 = 8 << 20;

impl RunningQuery<'_> {
    /// Fetches each partition's first rows after `from` and merges them into one page.
    pub(super) async fn ordered(&self, from: Option<Position>) -> Result<ResultPage, HubError> {
        let beyond = match from {
            Some(Position::Sorted(place)) => Some(place),
            Some(Position::Key { .. }) => return Err(invalid_continuation()),
            None => None,
        };
        let share = TOTAL_PAGE_BYTES / u32::try_from(self.partitions.len().max(1)).unwrap_or(1);
        let slice = QuerySlice {
            after: None,
            beyond,
            limit: u32::try_from(self.limit + 1).unwrap_or(u32::MAX),
            bytes: share,
        };
        let bounds = Bounds {
            descending: self
                .program
                .order
                .iter()
                .map(|one| one.descending)
                .collect(),
            rows: self.limit,
            bytes: TOTAL_PAGE_BYTES as usize,
        };
        let mut parts = stream::iter(self.partitions.clone())
            .map(|partition| self.first_rows(partition, slice.clone(), &bounds))
            .buffer_unordered(MAX_CONCURRENT_PARTITIONS);
        let mut first = SortedRows::default();
        while let Some(part) = parts.next().await {
            first = bounds.merge_offloaded(first, part?).await?;
        }
        Ok(first.into())
    }

    /// Returns a partition's first rows in sort order, merged over all its slices.
    async fn first_rows(
        &self,
        partition: PartitionId,
        mut slice: QuerySlice,
        bounds: &Bounds,
    ) -> Result<SortedRows, HubError> {
        let bounds = Bounds {
            bytes: slice.bytes as usize,
            ..bounds.clone()
        };
        let mut first = SortedRows::default();
        loop {
            let response = self.slice(partition, slice.clone()).await?;
            let QueryPart::Rows { rows, more } = response.part else {
                return Err(plan_mismatch());
            };
            first = bounds
                .merge_offloaded(first, SortedRows { rows, more })
                .await?;
            match response.next {
                None => return Ok(first),
                after => slice.after = after,
            }
        }
    }
}

/// A sorted prefix of a set of rows.
#[derive(Debug, Default)]
struct SortedRows {
    rows: Vec<QueryRow>,
    /// Whether more rows follow the last one.
    more: bool,
}

/// The limits on the rows that are kept while merging.
#[derive(Debug, Clone)]
struct Bounds {
    descending: Arc<[bool]>,
    rows: usize,
    /// The maximum size of the rows' JSON. At least one row is always kept.
    bytes: usize,
}

// === impl Bounds ===

impl Bounds {
    async fn merge_offloaded(
        &self,
        one: SortedRows,
        other: SortedRows,
    ) -> Result<SortedRows, HubError> {
        let bounds = self.clone();
        let count = one.rows.len() + other.rows.len();
        offload::run(count, move || bounds.merge(one, other)).await
    }

    /// Merges two sorted parts. The result never goes past the last row of a truncated part,
    /// because the rows after it are unknown.
    fn merge(&self, one: SortedRows, other: SortedRows) -> SortedRows {
        let ends = [&one, &other].into_iter().filter(|part| part.more);
        let ends = ends.filter_map(|part| part.rows.last());
        let end = ends.min_by(|one, other| self.order(one, other));
        let end = end.map(|row| row.place.clone());
        let mut rows = one.rows;
        rows.extend(other.rows);
        // The stable sort detects the two sorted runs and only merges them.
        rows.sort_by(|one, other| self.order(one, other));
        let complete_len = end.as_ref().map_or(rows.len(), |end| {
            rows.partition_point(|row| row.place.compare(end, &self.descending).is_le())
        });
        let mut bytes = 0;
        let fitting = rows.iter().take_while(|row| {
            let fits = bytes < self.bytes;
            bytes += row.json.len();
            fits
        });
        let kept = fitting.count().min(complete_len).min(self.rows);
        let more = end.is_some() || kept < rows.len();
        rows.truncate(kept);
        SortedRows { rows, more }
    }

    fn order(&self, one: &QueryRow, other: &QueryRow) -> Ordering {
        one.place.compare(&other.place, &self.descending)
    }
}

// === impl ResultPage ===

impl From<SortedRows> for ResultPage {
    fn from(part: SortedRows) -> ResultPage {
        let last = part.rows.last().filter(|_| part.more);
        ResultPage {
            next: last.map(|row| Position::Sorted(row.place.clone())),
            rows: part.rows.into_iter().map(|row| row.json).collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use roost_model::query::{Number, SortValue};
    use roost_partition::SortPlace;

    use super::*;

    fn part(values: &[i64], more: bool) -> SortedRows {
        let row = |value: &i64| QueryRow {
            place: SortPlace {
                values: vec![SortValue::Number(Number::Int(*value))],
                key: value.to_string().into_bytes(),
            },
            json: value.to_string().into_bytes(),
        };
        SortedRows {
            rows: values.iter().map(row).collect(),
            more,
        }
    }

    fn bounds(rows: usize, bytes: usize) -> Bounds {
        Bounds {
            descending: [true].into(),
            rows,
            bytes,
        }
    }

    fn merged(parts: Vec<SortedRows>, bounds: &Bounds) -> (Vec<String>, bool) {
        let merge = |one, other| bounds.merge(one, other);
        let result = ResultPage::from(parts.into_iter().fold(SortedRows::default(), merge));
        let text = |json| String::from_utf8(json).unwrap();
        let rows = result.rows.into_iter().map(text).collect();
        (rows, result.next.is_some())
    }

    #[test]
    fn merging_sorted_parts_keeps_the_first_rows_overall() {
        let parts = || vec![part(&[9, 5, 1], false), part(&[7], false), part(&[], false)];
        let two = merged(parts(), &bounds(2, 99));
        assert_eq!(two, (vec!["9".into(), "7".into()], true));
        assert!(!merged(parts(), &bounds(4, 99)).1);
        assert_eq!(merged(Vec::new(), &bounds(4, 99)), (Vec::new(), false));
    }

    #[test]
    fn a_page_ends_at_the_last_row_of_a_truncated_part() {
        let parts = || {
            [
                part(&[9, 8], true),
                part(&[9, 3], false),
                part(&[8, 7], true),
            ]
        };
        let [one, two, three] = parts();
        let forwards = merged(vec![one, two, three], &bounds(10, 99));
        let [one, two, three] = parts();
        let backwards = merged(vec![three, two, one], &bounds(10, 99));
        assert_eq!(forwards.0, ["9", "9", "8", "8"]);
        assert!(forwards.1);
        assert_eq!(forwards, backwards);
    }

    #[test]
    fn merged_rows_are_truncated_to_the_page_size() {
        let parts = || (0..50).map(|number| part(&[number + 100, number + 10], false));
        let (rows, more) = merged(parts().collect(), &bounds(100, 8));
        assert_eq!(rows, ["149", "148", "147"]);
        assert!(more);
        let (rows, more) = merged(parts().collect(), &bounds(100, 1));
        assert_eq!((rows.len(), more), (1, true));
        assert!(!merged(parts().collect(), &bounds(100, 999)).1);
    }
}
