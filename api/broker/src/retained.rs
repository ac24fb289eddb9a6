//! Retained messages. A topic can have one row in each partition, and the row that was enqueued last wins.

use std::collections::VecDeque;
use std::time::Duration;

use futures::future::try_join_all;
use roost_actors::HubClient;
use roost_edge::{Edge, Refusal};
use roost_model::plain::{Publish, Retained};
use roost_model::{DeviceId, PartitionId, Timestamp};

use crate::filter::Filter;
use crate::message::is_expired;
use crate::metrics;

/// How long a tombstone (an empty message that clears a topic) is kept. It must outlive every older row that was still
/// being written.
const TOMBSTONE_GRACE: Duration = Duration::from_secs(60);
/// The number of rows that are removed in one batch.
const REMOVAL_BATCH: usize = 256;
/// The size at which a batch is removed early, because its rows are held in memory.
const REMOVAL_BYTES: usize = 4 << 20;

/// The retained message of a topic.
#[derive(Debug, Clone)]
pub struct RetainedMessage {
    pub publish: Publish,
    /// The device that published the message.
    pub device: DeviceId,
    pub enqueued_at: Timestamp,
    pub(crate) partition: PartitionId,
    pub(crate) sequence: u64,
}

/// Reads the retained messages that match filters, in the order of their topics.
#[derive(Debug)]
pub struct RetainedScan {
    edge: Edge,
    filters: Vec<Filter>,
    /// The prefixes that are still to be read. No entry is a prefix of another.
    prefixes: VecDeque<String>,
    after: Option<String>,
    merge: Option<Merge>,
}

/// A row, and the partition that has it.
type Row = (PartitionId, Retained);

/// Merges the rows whose topics start with a prefix, from all partitions, in topic order.
#[derive(Debug)]
struct Merge {
    prefix: String,
    pages: Vec<Page>,
}

#[derive(Debug)]
struct Page {
    partition: PartitionId,
    rows: VecDeque<Retained>,
    after: Option<String>,
    is_last: bool,
}

impl RetainedScan {
    /// Creates a scan of the topics after `after` that match a filter.
    pub fn new(edge: Edge, filter: Filter, after: Option<String>) -> Self {
        Self::of_filters(edge, vec![filter], after)
    }

    pub(crate) fn of_filters(edge: Edge, filters: Vec<Filter>, after: Option<String>) -> Self {
        let mut prefixes: Vec<String> = filters
            .iter()
            .map(|filter| filter.prefix().to_owned())
            .collect();
        prefixes.sort_unstable();
        prefixes.dedup_by(|longer, shorter| longer.starts_with(shorter.as_str()));
        Self {
            edge,
            filters,
            prefixes: prefixes.into(),
            after,
            merge: None,
        }
    }

    /// Returns the next message, or `None` after the last.
    ///
    /// # Errors
    /// 503001 when a partition has no leader.
    pub async fn next(&mut self) -> Result<Option<RetainedMessage>, Refusal> {
        loop {
            let Some(merge) = &mut self.merge else {
                let Some(prefix) = self.prefixes.pop_front() else {
                    return Ok(None);
                };
                self.merge = Some(Merge::new(self.edge.client(), prefix, self.after.clone()));
                continue;
            };
            let Some((partition, row)) = merge.next_topic(self.edge.client()).await?.pop() else {
                self.merge = None;
                continue;
            };
            if self.filters.iter().any(|filter| filter.matches(&row.topic))
                && let Some(publish) = live_message(&row, self.edge.now())
            {
                return Ok(Some(RetainedMessage {
                    publish,
                    device: row.device,
                    enqueued_at: row.enqueued_at,
                    partition,
                    sequence: row.sequence.get(),
                }));
            }
        }
    }
}

impl Merge {
    fn new(client: &HubClient, prefix: String, after: Option<String>) -> Self {
        let page = |partition| Page {
            partition,
            rows: VecDeque::new(),
            after: after.clone(),
            is_last: false,
        };
        let pages = client.partitions().map(page).collect();
        Self { prefix, pages }
    }

    /// Returns all rows of the next topic, newest last. Empty after the last topic.
    async fn next_topic(&mut self, client: &HubClient) -> Result<Vec<Row>, Refusal> {
        let mut refills = Vec::new();
        for page in self
            .pages
            .iter_mut()
            .filter(|page| page.rows.is_empty() && !page.is_last)
        {
            refills.push(page.refill(client, &self.prefix));
        }
        try_join_all(refills).await?;
        let heads = self.pages.iter().filter_map(|page| page.rows.front());
        let Some(topic) = heads.map(|row| &row.topic).min().cloned() else {
            return Ok(Vec::new());
        };
        let mut rows = Vec::new();
        for page in &mut self.pages {
            if page.rows.front().is_some_and(|row| row.topic == topic) {
                rows.extend(page.rows.pop_front().map(|row| (page.partition, row)));
            }
        }
        rows.sort_by_key(|(partition, row)| (row.enqueued_at, *partition));
        Ok(rows)
    }
}

impl Page {
    async fn refill(&mut self, client: &HubClient, prefix: &str) -> Result<(), Refusal> {
        self.rows = client
            .list_retained(self.partition, prefix, self.after.as_deref())
            .await?
            .into();
        self.is_last = self.rows.is_empty();
        self.after = self.rows.back().map(|row| row.topic.clone());
        Ok(())
    }
}

/// Returns a row's message, or `None` if it is a tombstone or has expired.
fn live_message(row: &Retained, now: Timestamp) -> Option<Publish> {
    Publish::of(&row.record)
        .filter(|publish| !publish.payload.is_empty() && !is_expired(publish, now))
}

/// Deletes the retained message of a topic without publishing anything. Returns `false` if there is none.
///
/// # Errors
/// 503001 when a partition has no leader.
pub async fn delete_retained(edge: &Edge, topic: &str) -> Result<bool, Refusal> {
    let client = edge.client();
    let mut rows = Merge::new(client, topic.to_owned(), None)
        .next_topic(client)
        .await?;
    let Some(newest) = rows.pop().filter(|(_, row)| row.topic == topic) else {
        return Ok(false);
    };
    let existed = live_message(&newest.1, edge.now()).is_some();
    remove_in_order(client, &mut rows, &mut vec![newest]).await?;
    Ok(existed)
}

/// Removes superseded rows, then the newest rows that are tombstones or have expired.
pub(crate) async fn sweep(edge: &Edge) -> Result<(), Refusal> {
    let client = edge.client();
    let started_at = edge.now();
    let mut merge = Merge::new(client, String::new(), None);
    let mut superseded: Vec<Row> = Vec::new();
    let mut newest_rows: Vec<Row> = Vec::new();
    loop {
        let mut rows = merge.next_topic(client).await?;
        let Some((partition, newest)) = rows.pop() else {
            return remove_in_order(client, &mut superseded, &mut newest_rows).await;
        };
        superseded.append(&mut rows);
        if started_at.since(newest.enqueued_at) > TOMBSTONE_GRACE
            && live_message(&newest, started_at).is_none()
        {
            newest_rows.push((partition, newest));
        }
        let batch = superseded.iter().chain(&newest_rows);
        let bytes: usize = batch.map(|(_, row)| row.record.raw().len()).sum();
        if superseded.len() + newest_rows.len() >= REMOVAL_BATCH || bytes >= REMOVAL_BYTES {
            remove_in_order(client, &mut superseded, &mut newest_rows).await?;
        }
    }
}

/// Deletes the rows of both lists. Superseded rows are deleted first, because one that outlived the newest row would
/// be delivered.
async fn remove_in_order(
    client: &HubClient,
    superseded: &mut Vec<Row>,
    newest_rows: &mut Vec<Row>,
) -> Result<(), Refusal> {
    for rows in [std::mem::take(superseded), std::mem::take(newest_rows)] {
        for partition in client.partitions() {
            let partition_rows = rows
                .iter()
                .filter(|(row_partition, _)| *row_partition == partition);
            let partition_rows: Vec<_> = partition_rows
                .map(|(_, row)| (row.topic.clone(), row.sequence))
                .collect();
            if !partition_rows.is_empty() {
                client.remove_retained(partition, partition_rows).await?;
            }
        }
        metrics::swept("retained", rows.len());
    }
    Ok(())
}
