//! The state that the readers and writers at one listener share.

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU32;
use std::sync::Arc;
use std::time::Instant;

use parking_lot::Mutex;
use roost_admin::kafka::LAG_PREFIX;
use roost_admin::monitor::{ConsumerLag, HubProblems, LagReport, Overview};
use roost_edge::Edge;
use roost_groups::GroupSummary;
use roost_model::event::EventKind;
use roost_model::{HubId, Permissions};

use crate::audit::{AuditWriter, Change};
use crate::error::MonitorError;
use crate::feed::{FeedFilter, FeedReader, FeedSource};
use crate::lag::{self, EventTimes, LagCache};
use crate::merge::{Start, Tails};
use crate::overview::{self, LAG_TIMEOUT, OverviewCache};
use crate::problems::ProblemCache;
use crate::survey::Survey;
use crate::telemetry::{Partition, TelemetryFilter, TelemetryReader};
use crate::viewers::ReaderLimit;

/// The entry point to monitoring. Cheap to clone. Every method takes the [`Edge`] handle of one hub, and sees only that
/// hub.
#[derive(Debug, Clone, Default)]
pub struct Monitor {
    hubs: Arc<Mutex<BTreeMap<HubId, Arc<HubMonitor>>>>,
}

/// The state of one hub. It is created on first use, and dropped when the hub is deleted.
#[derive(Debug)]
struct HubMonitor {
    partitions: Arc<Tails<Partition>>,
    telemetry_limit: ReaderLimit,
    feeds: Arc<Tails<FeedSource>>,
    feed_limit: ReaderLimit,
    overviews: OverviewCache,
    lag: Mutex<LagCache>,
    problems: ProblemCache,
    audit: AuditWriter,
}

impl Monitor {
    /// Opens a reader of the events of all partitions. `rate` limits it to that many events per second: it gets the
    /// newest ones, and a count of those skipped.
    ///
    /// # Errors
    /// 400004 for an unknown partition or an invalid cursor, 429001 for too many readers, 503001 if a partition has no
    /// leader.
    pub async fn telemetry(
        &self,
        edge: &Edge,
        filter: TelemetryFilter,
        start: &Start,
        rate: Option<NonZeroU32>,
    ) -> Result<TelemetryReader, MonitorError> {
        self.telemetry_of_kinds(edge, filter, BTreeSet::new(), start, rate)
            .await
    }

    /// Like [`Monitor::telemetry`], with `kinds` added to the filter's sources.
    ///
    /// # Errors
    /// As [`Monitor::telemetry`].
    pub async fn telemetry_of_kinds(
        &self,
        edge: &Edge,
        filter: TelemetryFilter,
        kinds: BTreeSet<EventKind>,
        start: &Start,
        rate: Option<NonZeroU32>,
    ) -> Result<TelemetryReader, MonitorError> {
        let hub = self.hub(edge);
        let shared = (
            Arc::clone(&hub.partitions),
            hub.telemetry_limit.try_acquire()?,
        );
        TelemetryReader::open(edge.client(), shared, filter, kinds, start, rate).await
    }

    /// Opens a reader of the feed, with the categories that `permissions` allow. `rate` has the same meaning as in
    /// [`Monitor::telemetry`].
    ///
    /// # Errors
    /// 400004 for an invalid cursor, 401002 for a forbidden category, 429001 for too many readers.
    pub async fn feed(
        &self,
        edge: &Edge,
        permissions: Permissions,
        filter: FeedFilter,
        start: &Start,
        rate: Option<NonZeroU32>,
    ) -> Result<FeedReader, MonitorError> {
        let hub = self.hub(edge);
        let shared = (Arc::clone(&hub.feeds), hub.feed_limit.try_acquire()?);
        FeedReader::open(edge.client(), shared, (filter, permissions), start, rate).await
    }

    /// Returns the hub's statistics from all responding nodes. Cached for half a second.
    pub async fn overview(&self, edge: &Edge) -> Arc<Overview> {
        let hub = self.hub(edge);
        let mut overview = Arc::unwrap_or_clone(hub.overviews.get(edge.client()).await);
        for group in &mut overview.consumer_groups {
            *group = lag::totals(group);
        }
        Arc::new(overview)
    }

    /// Returns all of the hub's problems, without filtering by the caller's permissions. Needs no quorum.
    pub async fn problems(&self, edge: &Edge) -> HubProblems {
        let hub = self.hub(edge);
        let overview = hub.overviews.get(edge.client()).await;
        hub.problems.get(edge.client(), &overview).await
    }

    /// Returns the lag of all consumer groups.
    pub async fn lag(&self, edge: &Edge) -> ConsumerLag {
        let report = self.lag_report(edge).await;
        ConsumerLag {
            time: report.time,
            consumer_groups: report.consumer_groups,
            unavailable_nodes: report.unavailable_nodes,
        }
    }

    /// Like [`Monitor::lag`], and also lists the coordinators of Kafka groups that did not respond.
    pub async fn lag_report(&self, edge: &Edge) -> LagReport {
        let hub = self.hub(edge);
        // Each request works on a copy, so that none waits for another.
        let mut cache = hub.lag.lock().clone();
        let survey = cache.survey(edge.client(), LAG_TIMEOUT).await;
        let report = overview::lag(edge.client(), &survey, &mut cache.times).await;
        *hub.lag.lock() = cache;
        report
    }

    /// Returns the lag of one Kafka group.
    pub async fn kafka_group_lag(&self, edge: &Edge, group: GroupSummary) -> LagReport {
        let hub = edge.client();
        let mut survey = Survey::of(hub, LAG_TIMEOUT).await;
        survey.kafka_groups.push(Arc::new(group));
        let survey = lag::with_gaps(hub, survey, LAG_TIMEOUT).await;
        let mut report = overview::lag(hub, &survey, &mut EventTimes::new()).await;
        report
            .consumer_groups
            .retain(|group| group.name.starts_with(LAG_PREFIX));
        report
    }

    /// Records a change in the feed, and queues it for the audit log if an operator made it. Never waits.
    pub fn record_change(&self, edge: &Edge, change: Change) {
        self.record_change_since(edge, change, None);
    }

    /// Like [`Monitor::record_change`]. The audit log also stores how long ago the request `started`.
    pub fn record_change_since(&self, edge: &Edge, change: Change, started: Option<Instant>) {
        // A standby's audit log is a copy of the primary's, so its own changes are only in the feed and the node's log.
        if let Some((kind, mut operation)) = change.record(edge)
            && edge.cluster_hub().site_role().claims_primary()
        {
            // Measured after the record's time and rounded up, so that subtracting it never gives a time within the
            // request. `roost restore --before-change` relies on that.
            operation.duration_ms = started.map(|started| started.elapsed().as_millis() as u64 + 1);
            self.hub(edge).audit.push(kind, operation);
        }
    }

    fn hub(&self, edge: &Edge) -> Arc<HubMonitor> {
        let mut hubs = self.hubs.lock();
        let hub = hubs.entry(edge.cluster_hub().id()).or_insert_with(|| {
            let weak_hubs = Arc::downgrade(&self.hubs);
            let watched = edge.cluster_hub().clone();
            edge.runtime().spawn(async move {
                watched.deleted().await;
                if let Some(weak_hubs) = weak_hubs.upgrade() {
                    weak_hubs.lock().remove(&watched.id());
                }
            });
            Arc::new(HubMonitor {
                partitions: Arc::new(Tails::new(edge.runtime().clone())),
                telemetry_limit: ReaderLimit::new(edge.hub_label(), "telemetry"),
                feeds: Arc::new(Tails::new(edge.runtime().clone())),
                feed_limit: ReaderLimit::new(edge.hub_label(), "feed"),
                overviews: OverviewCache::default(),
                lag: Mutex::default(),
                problems: ProblemCache::default(),
                audit: AuditWriter::start(edge.client()),
            })
        });
        Arc::clone(hub)
    }
}
