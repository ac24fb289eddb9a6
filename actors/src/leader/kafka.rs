//! Coordinates the Kafka consumer groups whose names hash to this partition.
//!
//! Each request reads its group from the tables, applies the rules of [`roost_groups`], and stores any change before it
//! responds. Only the timers are kept in memory.

mod expiry;
mod stored;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use roost_cluster::spawn_boxed;
use roost_groups::{Environment, Group, GroupError, GroupRequest, GroupResponse, Timers};
use roost_model::PartitionId;
use roost_model::document::KafkaSettings;
use roost_model::kafka::GroupId;
use roost_model::kv::{Key, Keyspace};
use roost_partition::operation::CommitEntries;
use tokio::sync::{Mutex, Notify};
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::{Leadership, ServeAtLeader};
use crate::ask;
use crate::wire::entries::CountEntries;
use crate::wire::error::{HubError, Refused, storage_error};
use crate::wire::kafka::{CoordinateGroup, ListKafkaGroups};
use crate::wire::request::Answer;
use stored::StoredGroup;

/// How long a pending request waits for the group's state to change before its sender repeats it.
const PENDING_WAIT: Duration = Duration::from_secs(1);
/// How long a request may wait behind others of its group. Its sender waits longer, so no abandoned work piles up.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(6);
const SWEEP_INTERVAL: Duration = Duration::from_secs(2);
/// How often the sweep also reads the groups without members, which last for days.
const FULL_SWEEP_INTERVAL: Duration = Duration::from_secs(60);
/// The most that a group's timers advance at once. The sweep visits each group more often, so a longer interval means
/// that the coordinator was unavailable, and could not have received heartbeats.
const MAX_TIMER_STEP: Duration = Duration::from_millis(2500);
/// A partition that has not counted its groups or events within this time counts as unavailable.
const COUNT_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Debug, Default)]
pub(super) struct Coordinator {
    /// The groups that have members, or a request in progress.
    active: parking_lot::Mutex<BTreeMap<GroupId, Arc<ActiveGroup>>>,
    /// Held from counting the groups until a new one is stored.
    creation: Mutex<()>,
    /// Wakes the sweep, which sleeps while no group has members.
    written: Notify,
}

#[derive(Debug, Default)]
struct ActiveGroup {
    /// The timers and when they last advanced; `None` without members. The lock serializes the group's requests.
    timers: Mutex<Option<(Timers, Instant)>>,
    state_changed: Notify,
}

impl ServeAtLeader for CoordinateGroup {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        leadership.barrier().await?;
        let may_repeat = self.is_idempotent();
        match coordinate(leadership, self.0, self.1).await {
            Err(Refused::Unknown) if may_repeat => Err(Refused::NotLeader(None)),
            response => response,
        }
    }
}

impl ServeAtLeader for ListKafkaGroups {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        leadership.barrier().await?;
        summaries(leadership).await
    }
}

/// Leader task: expires the members and commits of groups that receive no requests.
pub(super) async fn expire_groups(leadership: Leadership) {
    let written = &leadership.state.kafka.written;
    let mut full_sweep_at = Instant::now();
    loop {
        sleep(SWEEP_INTERVAL).await;
        if leadership.barrier().await.is_err() {
            continue;
        }
        let due = if Instant::now() < full_sweep_at {
            leadership
                .read(|reader| stored::ids(reader, Keyspace::KafkaMembers))
                .await
        } else {
            let Ok(mut groups) = summaries(&leadership).await else {
                continue;
            };
            full_sweep_at = Instant::now() + FULL_SWEEP_INTERVAL;
            if groups.is_empty() {
                written.notified().await;
                continue;
            }
            groups.retain(|group| group.expires_at.is_none_or(|at| at <= leadership.now()));
            Ok(groups.into_iter().map(|group| group.id).collect())
        };
        let Ok(due) = due else { continue };
        if due.is_empty() {
            let _ = timeout_at(full_sweep_at, written.notified()).await;
        }
        for id in due {
            // Any request applies the timeouts. A later sweep retries after a failure.
            let _ = coordinate(&leadership, id, GroupRequest::ReadCommits).await;
        }
    }
}

async fn summaries(leadership: &Leadership) -> Answer<ListKafkaGroups> {
    let retention = event_retention(leadership);
    leadership
        .read(move |reader| stored::summaries(reader, retention))
        .await
}

async fn coordinate(
    leadership: &Leadership,
    id: GroupId,
    request: GroupRequest,
) -> Answer<CoordinateGroup> {
    let coordinator = &leadership.state.kafka;
    let group = Arc::clone(coordinator.active.lock().entry(id.clone()).or_default());
    let state_changed = group.state_changed.notified();
    let response = group.handle(leadership, &id, request).await;
    if matches!(response, Ok(Ok(GroupResponse::Pending))) {
        let _ = timeout(PENDING_WAIT, state_changed).await;
    } else {
        drop(state_changed);
    }
    drop(group);
    coordinator.remove_if_inactive(&id);
    response
}

impl Coordinator {
    fn remove_if_inactive(&self, id: &GroupId) {
        let mut active = self.active.lock();
        let unused = active.get_mut(id).and_then(Arc::get_mut);
        if unused.is_some_and(|group| group.timers.get_mut().is_none()) {
            active.remove(id);
        }
    }
}

impl ActiveGroup {
    async fn handle(
        &self,
        leadership: &Leadership,
        id: &GroupId,
        request: GroupRequest,
    ) -> Answer<CoordinateGroup> {
        let settings: KafkaSettings = leadership.context.section()?;
        let locked = timeout(QUEUE_TIMEOUT, self.timers.lock()).await;
        let mut saved_timers =
            locked.map_err(|_| HubError::unavailable("the group's coordinator is overloaded"))?;
        let now = Instant::now();
        let (mut timers, advanced_at) = saved_timers.clone().unwrap_or((Timers::default(), now));
        timers.advance((now - advanced_at).min(MAX_TIMER_STEP));
        let environment = Environment {
            now: leadership.now(),
            may_expire: leadership.may_drop_by_age(),
            event_retention: event_retention(leadership),
            partition_count: leadership.context.partition_count(),
            max_members: settings.max_group_members,
        };
        let stored = StoredGroup::read(leadership.reader(), id).map_err(storage_error)?;
        let mut group = stored.group.clone();
        let response = group.handle(request, environment, &mut timers);
        let transaction = match stored.transaction(&group) {
            Ok(transaction) => transaction,
            Err(error) => return Ok(Err(error)),
        };
        let mut _creation = None;
        if group.exists() && !stored.group.exists() {
            _creation = Some(leadership.state.kafka.creation.lock().await);
            if count_groups(leadership).await >= u64::from(settings.max_groups) {
                return Ok(Err(GroupError::TooManyGroups(settings.max_groups)));
            }
        }
        if !transaction.writes.is_empty() {
            let written = leadership.try_propose(CommitEntries(transaction)).await;
            leadership.state.kafka.written.notify_one();
            // After a failure the write may still happen, so the timers start again.
            *saved_timers = None;
            // If an earlier write has overtaken this one, the sender repeats the request.
            written?.map_err(|_| Refused::NotLeader(None))?;
        }
        *saved_timers = group.members.is_some().then_some((timers, now));
        if stored.group.exists() && stored.group.has_expired(environment) {
            report_expiry(leadership, stored.group.clone());
        }
        let (state, members) = (group.state(), group.member_count());
        if state != stored.group.state() {
            self.state_changed.notify_waiters();
        }
        if members != stored.group.member_count() {
            tracing::info!(group = ?id.as_str(), members, "the members of a Kafka group have changed");
        }
        Ok(response)
    }
}

fn event_retention(leadership: &Leadership) -> Duration {
    leadership.settings().map_or(Duration::MAX, |settings| {
        settings.configuration.retention.age
    })
}

/// Reports in a task of its own, so that the group's requests do not wait for other partitions.
fn report_expiry(leadership: &Leadership, group: Group) {
    let context = Arc::clone(&leadership.context);
    spawn_boxed(expiry::report(context, group));
}

async fn count_groups(leadership: &Leadership) -> u64 {
    let context = &leadership.context;
    let counts = (0..context.partition_count()).map(|partition| {
        let request = CountEntries(Key::new(Keyspace::KafkaCommits, ""));
        ask::leader_once(
            context,
            PartitionId(partition),
            request,
            Instant::now() + COUNT_TIMEOUT,
        )
    });
    join_all(counts).await.into_iter().flatten().sum()
}
