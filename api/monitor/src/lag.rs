//! Consumer lag: how far each consumer group is behind the end of each partition.
//!
//! A group's position is its checkpoint in the hub. Without a checkpoint, it is the last event sent to the group's
//! slowest attached reader, or else to the reader that detached last.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use futures::{StreamExt as _, stream};
use roost_actors::{HubClient, ReadFrom, ReplicaReport};
use roost_admin::monitor::{ConsumerGroupLag, LagBasis, PartitionLag};
use roost_model::{PartitionId, SequenceNumber, Timestamp};
use tokio::time::{Instant, timeout_at};

use crate::gaps;
use crate::survey::Survey;

/// The maximum number of concurrent reads of events.
const CONCURRENT_READS: usize = 8;

/// The times of the oldest unread events, kept from one computation to the next.
pub(crate) type EventTimes = BTreeMap<(PartitionId, u64), Timestamp>;

/// Collects the nodes' reports, and then finds gaps in the sequence numbers that consumer groups have yet to read. Each
/// step may take up to `timeout`. A gap that is not found in time is counted as unread events.
pub(crate) async fn survey_with_gaps(hub: &HubClient, timeout: Duration) -> Survey {
    let mut survey = Survey::of(hub, timeout).await;
    let deadline = Instant::now() + timeout;
    let mut searches = Vec::new();
    for (partition, range) in unread_ranges(hub, &survey) {
        searches.push(gaps::find(hub.clone(), partition, range));
    }
    let mut searches = stream::iter(searches).buffer_unordered(CONCURRENT_READS);
    while let Ok(Some(found)) = timeout_at(deadline, searches.next()).await {
        survey.gaps.extend(found);
    }
    survey
}

/// Returns, for each partition, the sequence numbers that its slowest consumer group has not read.
fn unread_ranges(hub: &HubClient, survey: &Survey) -> Vec<(PartitionId, Range<u64>)> {
    let groups = hub.consumer_groups();
    let mut ranges = Vec::new();
    for replica in survey.partitions() {
        let lags = groups
            .iter()
            .filter_map(|group| partition_lag(survey, replica, group));
        if let Some(start) = lags.map(|lag| lag.next_sequence_number).min() {
            ranges.push((replica.partition, start..replica.next_sequence.get()));
        }
    }
    ranges
}

/// Computes all groups' lag in the partitions selected by `include`. Ages not read by `deadline` stay unknown.
pub(crate) async fn consumer_lag(
    hub: &HubClient,
    survey: &Survey,
    include: impl Fn(PartitionId) -> bool,
    times: &mut EventTimes,
    deadline: Instant,
) -> Vec<ConsumerGroupLag> {
    let replicas: Vec<_> = survey
        .partitions()
        .filter(|replica| include(replica.partition))
        .collect();
    let mut groups: Vec<(String, Vec<PartitionLag>)> = Vec::new();
    for group in hub.consumer_groups() {
        let lags = replicas
            .iter()
            .filter_map(|replica| partition_lag(survey, replica, &group));
        let lags = lags.collect();
        groups.push((group, lags));
    }
    let key = |lag: &PartitionLag| (PartitionId(lag.partition), lag.next_sequence_number);
    let all_lags = groups.iter().flat_map(|(_, partitions)| partitions);
    let oldest = all_lags.filter(|lag| lag.events > 0).map(key).collect();
    update_times(hub, oldest, times, deadline).await;
    for lag in groups.iter_mut().flat_map(|(_, partitions)| partitions) {
        if lag.events > 0 {
            lag.age_seconds = times
                .get(&key(lag))
                .map(|at| survey.time.since(*at).as_secs_f64());
        }
    }
    groups
        .into_iter()
        .map(|(name, partitions)| sum(name, partitions))
        .collect()
}

/// Returns whether lag is ignored in the overview, in the list of problems and by the bundled alerting rule. That is so
/// for a departed reader of `$Default`, because tools use that group only briefly.
pub(crate) fn is_ignored(group: &str, lag: &PartitionLag) -> bool {
    lag.basis == LagBasis::Departed && group.eq_ignore_ascii_case("$Default")
}

/// Returns a group's totals as the overview shows them: without ignored lag, and without the list of partitions.
pub(crate) fn totals(group: &ConsumerGroupLag) -> ConsumerGroupLag {
    let partitions = group.partitions.iter();
    let counted = partitions.filter(|lag| !is_ignored(&group.name, lag));
    ConsumerGroupLag {
        partitions: Vec::new(),
        ..sum(group.name.clone(), counted.cloned().collect())
    }
}

/// Counts the unread events of all groups whose position is known, except those that are ignored.
pub(crate) fn unread_events(hub: &HubClient, survey: &Survey) -> u64 {
    let mut events = 0;
    for group in hub.consumer_groups() {
        let lags = survey
            .partitions()
            .filter_map(|replica| partition_lag(survey, replica, &group));
        let counted = lags.filter(|lag| !is_ignored(&group, lag));
        events += counted.map(|lag| lag.events).sum::<u64>();
    }
    events
}

/// Returns a group's lag in one partition, or `None` if its position is unknown. The caller fills in the age.
fn partition_lag(survey: &Survey, replica: &ReplicaReport, group: &str) -> Option<PartitionLag> {
    let readers = survey.readers().filter(|reader| {
        reader.partition == replica.partition && reader.group.eq_ignore_ascii_case(group)
    });
    let (departed, attached): (Vec<_>, Vec<_>) =
        readers.partition(|reader| reader.left_at.is_some());
    let checkpoint = replica
        .checkpoints
        .iter()
        .find(|(name, ..)| name.eq_ignore_ascii_case(group));
    let (basis, next, updated_at) = if let Some((_, sequence, at)) = checkpoint {
        (LagBasis::Checkpoint, sequence.next(), Some(*at))
    } else if let Some(slowest) = attached.iter().map(|reader| reader.next).min() {
        (LagBasis::Reader, slowest, None)
    } else {
        let last = departed.iter().max_by_key(|reader| reader.left_at)?;
        (LagBasis::Departed, last.next, last.left_at)
    };
    let first_unread = next.max(replica.begin_sequence).get();
    let skipped = survey.gaps.get(&replica.partition);
    let skipped = skipped.map(Vec::as_slice).unwrap_or_default();
    Some(PartitionLag {
        partition: replica.partition.get(),
        basis,
        next_sequence_number: first_unread,
        events: gaps::count_events(first_unread..replica.next_sequence.get(), skipped),
        age_seconds: Some(0.0),
        expired_events: if basis == LagBasis::Checkpoint {
            first_unread - next.get()
        } else {
            0
        },
        readers: attached.len() as u32,
        updated_time: updated_at.map(Timestamp::to_iso),
    })
}

/// Makes `times` hold the enqueued times of these events and no others.
async fn update_times(
    hub: &HubClient,
    events: BTreeSet<(PartitionId, u64)>,
    times: &mut EventTimes,
    deadline: Instant,
) {
    times.retain(|event, _| events.contains(event));
    let missing: Vec<_> = events
        .into_iter()
        .filter(|event| !times.contains_key(event))
        .collect();
    let reads = missing
        .into_iter()
        .map(|event| enqueued_time(hub.clone(), event));
    let mut reads = stream::iter(reads.collect::<Vec<_>>()).buffer_unordered(CONCURRENT_READS);
    while let Ok(Some(read)) = timeout_at(deadline, reads.next()).await {
        times.extend(read);
    }
}

async fn enqueued_time(
    hub: HubClient,
    event: (PartitionId, u64),
) -> Option<((PartitionId, u64), Timestamp)> {
    let from = ReadFrom::Sequence(SequenceNumber(event.1));
    let page = hub
        .follow_events(event.0, from, 1, Duration::ZERO)
        .await
        .ok()?;
    Some((event, page.events.first()?.enqueued_at))
}

fn sum(name: String, partitions: Vec<PartitionLag>) -> ConsumerGroupLag {
    let ages: Option<Vec<f64>> = partitions.iter().map(|lag| lag.age_seconds).collect();
    ConsumerGroupLag {
        name,
        events: partitions
            .iter()
            .map(|lag| lag.events)
            .reduce(|sum, events| sum + events),
        age_seconds: ages.and_then(|ages| ages.into_iter().reduce(f64::max)),
        partitions,
    }
}
