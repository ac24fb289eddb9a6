//! Consumer lag: how far each consumer group is behind the end of each partition.
//!
//! A group's position is its checkpoint in the hub. Without a checkpoint, it is the last event sent to the group's
//! slowest attached reader, or else to the reader that detached last. A Kafka group's position is its committed offset.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::{StreamExt as _, stream};
use roost_actors::{HubClient, ReadFrom, ReplicaReport};
use roost_admin::kafka::LAG_PREFIX;
use roost_admin::monitor::{ConsumerGroupLag, LagBasis, PartitionLag};
use roost_model::{PartitionId, SequenceNumber, Timestamp};
use tokio::time::{Instant, timeout_at};

use crate::coordinators::Coordinators;
use crate::gaps;
use crate::survey::Survey;

/// The maximum number of concurrent reads of events.
const CONCURRENT_READS: usize = 8;
/// The maximum number of events that one computation reads for the ages of Kafka groups.
const MAX_KAFKA_READS: usize = 512;

/// The times of the oldest unread events, kept from one computation to the next.
pub(crate) type EventTimes = BTreeMap<(PartitionId, u64), Timestamp>;

/// The state that one computation of a hub's lag passes to the next.
#[derive(Debug, Clone, Default)]
pub(crate) struct LagCache {
    pub(crate) times: EventTimes,
    coordinators: Coordinators,
}

/// Where a group continues reading in one partition.
#[derive(Debug)]
struct Position {
    partition: PartitionId,
    basis: LagBasis,
    next: SequenceNumber,
    updated_at: Option<Timestamp>,
    readers: u32,
}

impl LagCache {
    /// Collects the nodes' reports, the Kafka groups and the gaps. Each step may take up to `timeout`.
    pub(crate) async fn survey(&mut self, hub: &HubClient, timeout: Duration) -> Survey {
        let mut survey = Survey::of(hub, timeout).await;
        self.coordinators.collect(hub, &mut survey, timeout).await;
        with_gaps(hub, survey, timeout).await
    }
}

/// Finds gaps in the sequence numbers that groups have yet to read. A gap that is not found in time is counted as
/// unread events.
pub(crate) async fn with_gaps(hub: &HubClient, mut survey: Survey, timeout: Duration) -> Survey {
    let deadline = Instant::now() + timeout;
    let mut searches = Vec::new();
    let mut lookups = Vec::new();
    for (partition, positions) in positions_by_partition(hub, &survey) {
        let (Some((_, replica)), Some(&slowest)) = (survey.partition(partition), positions.first())
        else {
            continue;
        };
        let begin = replica.begin_sequence;
        let unread = slowest.max(begin).get()..replica.next_sequence.get();
        searches.push(gaps::find(hub.clone(), partition, unread));
        if replica.leads && slowest < replica.next_sequence {
            lookups.push(gaps::recorded(hub.clone(), partition));
        }
    }
    let mut searches = stream::iter(searches).buffer_unordered(CONCURRENT_READS);
    while let Ok(Some(found)) = timeout_at(deadline, searches.next()).await {
        survey.gaps.extend(found);
    }
    let mut lookups = stream::iter(lookups).buffer_unordered(CONCURRENT_READS);
    while let Ok(Some(found)) = timeout_at(deadline, lookups.next()).await {
        if let Some((partition, recorded)) = found {
            survey
                .gaps
                .entry(partition)
                .or_default()
                .merge(recorded.ranges());
        }
    }
    survey
}

/// Returns the distinct positions of all groups in each partition.
fn positions_by_partition(
    hub: &HubClient,
    survey: &Survey,
) -> BTreeMap<PartitionId, BTreeSet<SequenceNumber>> {
    let mut all = BTreeMap::<PartitionId, BTreeSet<SequenceNumber>>::new();
    for (_, positions) in all_positions(hub, survey) {
        for position in positions {
            all.entry(position.partition)
                .or_default()
                .insert(position.next);
        }
    }
    all
}

/// Computes all groups' lag in the partitions selected by `include`. Ages not read by `deadline` stay unknown.
pub(crate) async fn consumer_lag(
    hub: &HubClient,
    survey: &Survey,
    include: impl Fn(PartitionId) -> bool,
    times: &mut EventTimes,
    deadline: Instant,
) -> Vec<ConsumerGroupLag> {
    let mut groups: Vec<(String, Vec<PartitionLag>)> = Vec::new();
    let mut incomplete = BTreeSet::new();
    for (name, mut positions) in all_positions(hub, survey) {
        positions.retain(|position| include(position.partition));
        let lags = Vec::from_iter(positions.iter().filter_map(|at| partition_lag(survey, at)));
        if lags.len() < positions.len() {
            incomplete.insert(name.clone());
        }
        groups.push((name, lags));
    }
    let missing = plan_reads(&groups, times);
    read_times(hub, missing, times, deadline).await;
    let mut sums = Vec::new();
    for (name, mut lags) in groups {
        for lag in lags.iter_mut().filter(|lag| lag.events > 0) {
            let time = times.get(&oldest_unread(lag));
            lag.age_seconds = time.map(|at| survey.time.since(*at).as_secs_f64());
        }
        let mut group = sum(name, lags);
        // Without one of its partitions, a group that is behind could appear to have caught up.
        if incomplete.contains(&group.name) {
            group.events = None;
            group.age_seconds = None;
        }
        sums.push(group);
    }
    sums
}

/// Returns whether lag is ignored in the overview, in the list of problems and by the bundled alerting rule. That is so
/// for a departed reader of `$Default`, because tools use that group only briefly.
pub(crate) fn is_ignored(group: &str, lag: &PartitionLag) -> bool {
    lag.basis == LagBasis::Departed && group.eq_ignore_ascii_case("$Default")
}

/// Returns a group's totals as the overview shows them: without ignored lag, and without the list of partitions.
pub(crate) fn totals(group: &ConsumerGroupLag) -> ConsumerGroupLag {
    let partitions = group.partitions.iter();
    let counted = partitions.filter(|lag| group.events.is_some() && !is_ignored(&group.name, lag));
    ConsumerGroupLag {
        partitions: Vec::new(),
        ..sum(group.name.clone(), counted.cloned().collect())
    }
}

/// Counts the unread events of all groups whose position is known, except those that are ignored.
pub(crate) fn unread_events(hub: &HubClient, survey: &Survey) -> u64 {
    let mut events = 0;
    for (group, positions) in all_positions(hub, survey) {
        let lags = positions.iter().filter_map(|at| partition_lag(survey, at));
        let counted = lags.filter(|lag| !is_ignored(&group, lag));
        events += counted.map(|lag| lag.events).sum::<u64>();
    }
    events
}

/// Returns the name and the known positions of each consumer group, and then of each Kafka group.
fn all_positions(hub: &HubClient, survey: &Survey) -> Vec<(String, Vec<Position>)> {
    let mut groups = Vec::new();
    for name in hub.consumer_groups() {
        let replicas = survey.partitions();
        let positions =
            Vec::from_iter(replicas.filter_map(|replica| group_position(survey, replica, &name)));
        groups.push((name, positions));
    }
    for group in &survey.kafka_groups {
        let offsets = group.offsets.iter();
        let positions = offsets.map(|(&partition, &(next, at))| Position {
            partition,
            basis: LagBasis::Checkpoint,
            next,
            updated_at: Some(at),
            // A partition has at most one owner.
            readers: group.member_count.min(1),
        });
        groups.push((format!("{LAG_PREFIX}{}", group.id), positions.collect()));
    }
    groups
}

/// Returns the position of one of the hub's consumer groups in a partition, or `None` if it is unknown.
fn group_position(survey: &Survey, replica: &ReplicaReport, group: &str) -> Option<Position> {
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
    Some(Position {
        partition: replica.partition,
        basis,
        next,
        updated_at,
        readers: attached.len() as u32,
    })
}

/// Returns the lag at a position, or `None` if no replica of its partition has reported. The caller fills in the age.
fn partition_lag(survey: &Survey, position: &Position) -> Option<PartitionLag> {
    let (_, replica) = survey.partition(position.partition)?;
    let Position { basis, next, .. } = *position;
    let first_unread = next.max(replica.begin_sequence);
    let gaps = survey
        .gaps
        .get(&replica.partition)
        .cloned()
        .unwrap_or_default();
    Some(PartitionLag {
        partition: replica.partition.get(),
        basis,
        next_sequence_number: first_unread.get(),
        events: gaps.count_events(first_unread..replica.next_sequence),
        age_seconds: Some(0.0),
        expired_events: if basis == LagBasis::Checkpoint {
            gaps.count_events(next..first_unread)
        } else {
            0
        },
        readers: position.readers,
        updated_time: position.updated_at.map(Timestamp::to_iso),
    })
}

fn oldest_unread(lag: &PartitionLag) -> (PartitionId, u64) {
    (PartitionId(lag.partition), lag.next_sequence_number)
}

/// Removes the times that no group needs, and returns the events to read: first those of the hub's consumer groups,
/// then those of the Kafka groups with the largest lag.
fn plan_reads(
    groups: &[(String, Vec<PartitionLag>)],
    times: &mut EventTimes,
) -> Vec<(PartitionId, u64)> {
    let previous = std::mem::take(times);
    let mut for_hub = BTreeSet::new();
    let mut for_kafka = BTreeSet::new();
    for (name, lags) in groups {
        for lag in lags.iter().filter(|lag| lag.events > 0) {
            let event = oldest_unread(lag);
            if let Some(&time) = previous.get(&event) {
                times.insert(event, time);
            } else if name.starts_with(LAG_PREFIX) {
                for_kafka.insert((Reverse(lag.events), event));
            } else {
                for_hub.insert(event);
            }
        }
    }
    let for_kafka = for_kafka.into_iter().map(|(_, event)| event);
    for_hub
        .into_iter()
        .chain(for_kafka.take(MAX_KAFKA_READS))
        .collect()
}

/// Adds the enqueued times of the `missing` events to `times`.
async fn read_times(
    hub: &HubClient,
    missing: Vec<(PartitionId, u64)>,
    times: &mut EventTimes,
    deadline: Instant,
) {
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

#[cfg(test)]
mod tests {
    use super::*;

    fn lag_from(next: u64) -> Vec<PartitionLag> {
        vec![PartitionLag {
            partition: 0,
            basis: LagBasis::Checkpoint,
            next_sequence_number: next,
            events: 2000 - next,
            age_seconds: Some(0.0),
            expired_events: 0,
            readers: 0,
            updated_time: None,
        }]
    }

    #[test]
    fn many_kafka_groups_cause_a_bounded_number_of_reads() {
        let event = |sequence: u64| (PartitionId(0), sequence);
        let mut groups = vec![("billing".to_owned(), lag_from(1999))];
        groups.extend((0..1000).map(|next| (format!("kafka:{next}"), lag_from(next))));
        let mut times = EventTimes::from([(event(0), Timestamp(1)), (event(1500), Timestamp(2))]);
        let reads = plan_reads(&groups, &mut times);
        assert_eq!(reads.len(), 1 + MAX_KAFKA_READS);
        assert_eq!(reads[..3], [event(1999), event(1), event(2)]);
        assert_eq!(times, EventTimes::from([(event(0), Timestamp(1))]));
    }

    #[test]
    fn an_unknown_total_stays_unknown_in_the_overview() {
        let mut group = sum("kafka:billing".to_owned(), lag_from(2000));
        assert_eq!(totals(&group).events, Some(0));
        group.events = None;
        assert_eq!(totals(&group).events, None);
    }
}
