//! The settings and metrics of jobs, and this node's cache of the hub's configurations.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use metrics::{Unit, counter, describe_counter, describe_gauge, gauge};
use parking_lot::Mutex;
use roost_cluster::{Hub, MetaState};
use roost_model::document::{
    ConfigurationRemovals, DeviceConfiguration, DocumentKey, DocumentKind, JobSettings, Layering,
    StoredDocument,
};
use roost_model::job::{Job, JobCounts, JobId, JobSpec, JobTargets};
use roost_model::{ETag, HubId, PartitionId, Timestamp};
use tokio::time::Instant;

use super::Context;

const ACTIVE: &str = "roost_jobs_active";
const PAUSED: &str = "roost_jobs_paused";
const HALTED: &str = "roost_jobs_halted_total";
const TARGETS: &str = "roost_job_targets_total";
const RECONCILED: &str = "roost_configuration_updates_total";

/// The catalog of jobs is in this partition, whose leader is the coordinator.
pub const CATALOG: PartitionId = PartitionId(0);

/// The time and result of each custom configuration metric, keyed by query.
pub type MetricCache = Mutex<BTreeMap<String, (Instant, u64)>>;

pub(super) fn describe_metrics() {
    describe_gauge!(
        ACTIVE,
        Unit::Count,
        "jobs that are queued or running, at the coordinator"
    );
    describe_gauge!(PAUSED, Unit::Count, "active jobs that are paused");
    describe_counter!(
        HALTED,
        Unit::Count,
        "rollouts that were halted automatically"
    );
    describe_counter!(
        TARGETS,
        Unit::Count,
        "targets of jobs that have ended at this leader"
    );
    describe_counter!(
        RECONCILED,
        Unit::Count,
        "twins that this leader updated to match their configurations"
    );
}

pub(crate) fn set_active(hub: String, active: usize, paused: usize) {
    gauge!(ACTIVE, "hub" => hub.clone()).set(active as f64);
    gauge!(PAUSED, "hub" => hub).set(paused as f64);
}

pub(crate) fn rollout_halted(hub: &str) {
    counter!(HALTED, "hub" => hub.to_owned()).increment(1);
}

/// Counts the targets that have ended between two readings of a job's counts in one partition.
pub(crate) fn targets_ended(hub: &Hub, before: JobCounts, after: JobCounts) {
    let outcomes = [
        (
            "completed",
            after.succeeded.saturating_sub(before.succeeded),
        ),
        ("failed", after.failed.saturating_sub(before.failed)),
        ("canceled", after.canceled.saturating_sub(before.canceled)),
    ];
    for (outcome, count) in outcomes.into_iter().filter(|(_, count)| *count > 0) {
        counter!(TARGETS, "hub" => hub.label(), "outcome" => outcome).increment(count);
    }
}

pub(crate) fn twins_reconciled(hub: &Hub, count: usize) {
    counter!(RECONCILED, "hub" => hub.label()).increment(count as u64);
}

/// A hub's configurations by id.
pub fn stored_configurations(
    meta: &MetaState,
    hub: HubId,
) -> impl Iterator<Item = (&str, &StoredDocument)> {
    let documents = meta.documents.get(&hub).into_iter();
    documents.flat_map(|all| all.of_kind(DocumentKind::DeviceConfiguration))
}

/// A hub's compiled configurations, which the partitions on this node share. They are freed with their last user.
#[derive(Debug, Default)]
pub(crate) struct LayeringCache(Mutex<(Versions, Weak<Layering>)>);

/// The versions of the documents from which configurations were compiled.
#[derive(Debug, Default, PartialEq)]
struct Versions {
    configurations: Vec<(String, ETag)>,
    removals: Option<ETag>,
}

impl LayeringCache {
    /// Returns the configurations in `meta`, or `None` if one is unreadable. Blocks while they are compiled.
    pub(crate) fn get(&self, meta: &MetaState, hub: HubId) -> Option<Arc<Layering>> {
        let removals = meta.document(hub, &DocumentKey::of::<ConfigurationRemovals>(""));
        let versions = Versions {
            configurations: stored_configurations(meta, hub)
                .map(|(id, stored)| (id.to_owned(), stored.etag))
                .collect(),
            removals: removals.map(|stored| stored.etag),
        };
        self.get_or_insert(versions, || compile(meta, hub))
    }

    fn get_or_insert(
        &self,
        versions: Versions,
        build: impl FnOnce() -> Option<Layering>,
    ) -> Option<Arc<Layering>> {
        let mut cached = self.0.lock();
        if cached.0 == versions
            && let Some(layering) = cached.1.upgrade()
        {
            return Some(layering);
        }
        let layering = Arc::new(build()?);
        *cached = (versions, Arc::downgrade(&layering));
        Some(layering)
    }
}

/// Compiles a hub's configurations. Returns `None` if one is unreadable, so that it is not treated as deleted.
fn compile(meta: &MetaState, hub: HubId) -> Option<Layering> {
    let all = stored_configurations(meta, hub)
        .map(|(id, stored)| Some((id.to_owned(), stored.read::<DeviceConfiguration>().ok()?)));
    let removals = meta.document(hub, &DocumentKey::of::<ConfigurationRemovals>(""));
    let removals = removals
        .map(StoredDocument::read::<ConfigurationRemovals>)
        .transpose()
        .ok()?;
    Some(Layering::new(
        all.collect::<Option<_>>()?,
        removals.unwrap_or_default().0,
    ))
}

/// Returns the time that decides which of two conflicting jobs is newer.
///
/// A scheduled rollout must not undo a fix that was created while it waited. Other jobs are ordered by start time, so
/// that a schedule of settings can be created in any order.
pub(crate) fn ordering_time(job: &Job, spec: &JobSpec) -> Timestamp {
    if spec.rollout.is_some() {
        job.created_at
    } else {
        spec.start_at.max(job.created_at)
    }
}

/// Returns a partition's copy of a job's spec. Its start time is the job's `ordering_time`.
pub fn share_spec(job: &Job, spec: &JobSpec, partition: PartitionId, count: u16) -> JobSpec {
    JobSpec {
        targets: spec.targets.in_partition(partition, count),
        start_at: ordering_time(job, spec),
        ..spec.clone()
    }
}

/// Returns the id of the job that `spec` retries, if any.
pub(crate) fn retry_of(spec: &JobSpec) -> Option<&JobId> {
    match &spec.targets {
        JobTargets::FailedOf(id) => Some(id),
        _ => None,
    }
}

/// A hub's downloads through job links on this node.
#[derive(Debug, Default)]
pub struct Downloads {
    pub open: u32,
    /// The time up to which bandwidth is reserved.
    pub paced_until: Option<tokio::time::Instant>,
}

impl Context {
    /// Returns the host name to use in download links.
    pub fn link_host(&self) -> Option<roost_model::HubName> {
        let set = roost_model::HubName::parse(&self.stored::<JobSettings>().link_host);
        set.ok().or_else(|| self.hub.name())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn compiled_configurations_are_shared_until_one_changes() {
        let cache = LayeringCache::default();
        let get = |etag| {
            let versions = Versions {
                configurations: vec![("a".to_owned(), ETag(etag))],
                removals: None,
            };
            cache
                .get_or_insert(versions, || Some(Layering::default()))
                .unwrap()
        };
        let first = get(1);
        assert!(Arc::ptr_eq(&first, &get(1)));
        assert_eq!(Arc::strong_count(&first), 1);
        assert!(!Arc::ptr_eq(&first, &get(2)));
    }
}
