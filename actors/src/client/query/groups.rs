//! Queries with `GROUP BY` or aggregates.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::future::ready;

use futures::{StreamExt as _, TryStreamExt as _, stream};
use ring::digest::{SHA256, digest};
use roost_model::limits::{MAX_QUERY_GROUP_BYTES, MAX_QUERY_GROUPS};
use roost_model::query::{Column, GroupTerm, SortKey, SortTerm, SortValue};
use roost_model::{ErrorCode, PartitionId};
use roost_partition::{GroupRow, QueryPart, QuerySlice, SortPlace};
use tokio::sync::Mutex;

use super::continuation::{Position, invalid_continuation};
use super::slices::{MAX_CONCURRENT_PARTITIONS, plan_mismatch};
use super::{PAGE_BYTES, ResultPage, RunningQuery};
use crate::node::offload;
use crate::wire::error::HubError;

/// The merged groups, by group key. Their number and total size are limited.
#[derive(Debug, Default)]
struct Groups {
    by_key: HashMap<Vec<Option<Vec<u8>>>, GroupRow>,
    bytes: usize,
}

impl RunningQuery<'_> {
    /// Returns the page of groups after `from`. Each page recomputes all groups.
    pub(super) async fn groups(
        &self,
        columns: &[Column<GroupTerm>],
        from: Option<Position>,
    ) -> Result<ResultPage, HubError> {
        let after = match from {
            Some(Position::Sorted(position)) => Some(position),
            Some(Position::Key { .. }) => return Err(invalid_continuation()),
            None => None,
        };

        let groups = Mutex::new(Groups::default());
        stream::iter(self.partitions.clone())
            .map(|partition| self.merge_partition_groups(partition, &groups))
            .buffer_unordered(MAX_CONCURRENT_PARTITIONS)
            .try_for_each(|()| ready(Ok(())))
            .await?;
        let groups = groups.into_inner();
        let order = self.program.order.clone();
        let columns = columns.to_vec();
        let limit = self.limit;
        let count = groups.by_key.len();
        let page = move || page(groups, &order, &columns, after.as_ref(), limit);
        offload::run(count, page).await?
    }

    /// Merges a partition's groups into `groups` as they arrive, so that each group is in memory only once.
    async fn merge_partition_groups(
        &self,
        partition: PartitionId,
        groups: &Mutex<Groups>,
    ) -> Result<(), HubError> {
        let mut slice = QuerySlice {
            limit: u32::MAX,
            bytes: u32::MAX,
            ..QuerySlice::default()
        };
        loop {
            let response = self.slice(partition, slice.clone()).await?;
            let QueryPart::Groups(found) = response.part else {
                return Err(plan_mismatch());
            };
            let mut groups = groups.lock().await;
            *groups = std::mem::take(&mut *groups).merge_all(found).await?;
            drop(groups);
            match response.next {
                None => return Ok(()),
                after => slice.after = after,
            }
        }
    }
}

/// Sorts the groups and returns the first page that follows the position `after`.
fn page(
    groups: Groups,
    order: &[SortKey],
    columns: &[Column<GroupTerm>],
    after: Option<&SortPlace>,
    limit: usize,
) -> Result<ResultPage, HubError> {
    let descending = if order.is_empty() {
        vec![false; roost_model::limits::MAX_QUERY_KEYS]
    } else {
        order.iter().map(|key| key.descending).collect()
    };
    let mut sorted: Vec<_> = groups
        .by_key
        .into_values()
        .map(|group| (sort_position(&group, order), group))
        .collect();
    if let Some(after) = after {
        sorted.retain(|(position, _)| position.compare(after, &descending).is_gt());
    }
    sorted.sort_unstable_by(|(left, _), (right, _)| left.compare(right, &descending));
    let mut rows = Vec::new();
    let mut bytes = 0;
    let mut last = None;
    for (position, group) in sorted {
        if rows.len() >= limit || bytes >= PAGE_BYTES as usize {
            return Ok(ResultPage {
                rows,
                next: last.map(Position::Sorted),
            });
        }
        let row = json(&group, columns)?;
        bytes += row.len();
        rows.push(row);
        last = Some(position);
    }
    Ok(ResultPage { rows, next: None })
}

impl Groups {
    async fn merge_all(mut self, parts: Vec<GroupRow>) -> Result<Groups, HubError> {
        let count = parts.len();
        let merge = move || {
            let mut parts = parts.into_iter();
            parts.try_for_each(|part| self.merge(part)).map(|()| self)
        };
        offload::run(count, merge).await?
    }

    fn merge(&mut self, part: GroupRow) -> Result<(), HubError> {
        match self.by_key.entry(part.keys.clone()) {
            Entry::Occupied(mut group) => {
                let group = group.get_mut();
                let before = group.size();
                for (total, partial) in group.aggregates.iter_mut().zip(part.aggregates) {
                    total.merge(partial);
                }
                self.bytes = self.bytes + group.size() - before;
            }
            Entry::Vacant(vacant) => {
                self.bytes += part.size();
                vacant.insert(part);
            }
        }
        if self.by_key.len() > MAX_QUERY_GROUPS || self.bytes > MAX_QUERY_GROUP_BYTES {
            let reason = format!(
                "the answer has more than {MAX_QUERY_GROUPS} groups, or they are too large"
            );
            return Err(HubError::new(ErrorCode::ArgumentInvalid, reason));
        }
        Ok(())
    }
}

/// A group's sort position: by the query's order, else by its keys. A digest breaks ties.
fn sort_position(group: &GroupRow, order: &[SortKey]) -> SortPlace {
    let value = |key: &SortKey| match key.term {
        SortTerm::Group(GroupTerm::Key(index)) => group.places.get(index).cloned(),
        SortTerm::Group(GroupTerm::Aggregate(index)) => group
            .aggregates
            .get(index)
            .map(|aggregate| aggregate.finish().shortened()),
        SortTerm::Row(_) => None,
    };
    let values = if order.is_empty() {
        group.places.clone()
    } else {
        order
            .iter()
            .map(|key| value(key).unwrap_or(SortValue::Undefined))
            .collect()
    };
    let mut keys = Vec::new();
    for key in &group.keys {
        match key {
            None => keys.push(0),
            Some(json) => {
                keys.push(1);
                keys.extend_from_slice(&(json.len() as u64).to_be_bytes());
                keys.extend_from_slice(json);
            }
        }
    }
    let key = digest(&SHA256, &keys).as_ref()[..16].to_vec();
    SortPlace { values, key }
}

/// The group as a JSON object, without undefined values.
fn json(group: &GroupRow, columns: &[Column<GroupTerm>]) -> Result<Vec<u8>, HubError> {
    let mut out = vec![b'{'];
    for Column { name, value } in columns {
        let json = match value {
            GroupTerm::Key(index) => group.keys.get(*index).cloned().flatten(),
            GroupTerm::Aggregate(index) => match group.aggregates.get(*index) {
                Some(aggregate) => encode_if_defined(&aggregate.finish())?,
                None => None,
            },
        };
        if let Some(json) = json {
            if out.len() > 1 {
                out.push(b',');
            }
            out.extend_from_slice(&encode(name)?);
            out.push(b':');
            out.extend_from_slice(&json);
        }
    }
    out.push(b'}');
    Ok(out)
}

fn encode_if_defined(value: &SortValue) -> Result<Option<Vec<u8>>, HubError> {
    value.is_defined().then(|| encode(value)).transpose()
}

fn encode(value: &(impl serde::Serialize + ?Sized)) -> Result<Vec<u8>, HubError> {
    serde_json::to_vec(value)
        .map_err(|error| HubError::new(ErrorCode::ServerError, error.to_string()))
}

#[cfg(test)]
mod tests {
    use roost_model::query::{Accumulator, AggregateFunction, Value};

    use super::*;

    fn group(key: Vec<u8>) -> GroupRow {
        GroupRow {
            keys: vec![Some(key)],
            places: Vec::new(),
            aggregates: Vec::new(),
        }
    }

    #[test]
    fn the_number_of_merged_groups_is_limited() {
        let mut groups = Groups::default();
        for number in 0..MAX_QUERY_GROUPS {
            groups
                .merge(group(number.to_string().into_bytes()))
                .unwrap();
        }
        // A known group is not counted again.
        groups.merge(group(b"7".to_vec())).unwrap();
        let refused = groups.merge(group(b"more".to_vec())).unwrap_err();
        assert_eq!(refused.code(), ErrorCode::ArgumentInvalid);
    }

    #[test]
    fn the_size_of_merged_groups_is_limited() {
        let mut groups = Groups::default();
        let remaining = MAX_QUERY_GROUP_BYTES - group(Vec::new()).size();
        groups.merge(group(vec![b'x'; remaining])).unwrap();
        assert!(groups.merge(group(vec![b'y'])).is_err());
    }

    #[test]
    fn groups_beyond_the_page_size_limit_go_to_the_next_page() {
        let columns = [Column {
            name: "a".into(),
            value: GroupTerm::Key(0),
        }];
        let page_after = |position| {
            let mut groups = Groups::default();
            for digit in *b"123" {
                groups
                    .merge(group(vec![digit; PAGE_BYTES as usize / 2]))
                    .unwrap();
            }
            page(groups, &[], &columns, position, 100).unwrap()
        };
        let first = page_after(None);
        let Some(Position::Sorted(position)) = &first.next else {
            panic!("the first page has no continuation");
        };
        let second = page_after(Some(position));
        assert_eq!(
            (first.rows.len(), second.rows.len(), second.next),
            (2, 1, None)
        );
    }

    #[test]
    fn aggregated_strings_count_towards_the_size_limit() {
        let mut groups = Groups::default();
        let large = |number: usize| {
            let mut maximum = Accumulator::new(AggregateFunction::Max);
            maximum.add(&Value::Text("x".repeat(4096).into()));
            GroupRow {
                aggregates: vec![maximum],
                ..group(number.to_string().into_bytes())
            }
        };
        let merged = (0..MAX_QUERY_GROUPS).try_for_each(|number| groups.merge(large(number)));
        assert_eq!(merged.unwrap_err().code(), ErrorCode::ArgumentInvalid);
        assert!(groups.by_key.len() > MAX_QUERY_GROUP_BYTES / 5000);
    }
}
