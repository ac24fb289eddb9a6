//! The background work of a node: the gauges of consumer lag, samples for charts, the history of outages and elections,
//! and the expiry of audited changes.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use roost_admin::kafka::LAG_PREFIX;
use roost_edge::Edge;
use roost_model::{HubId, PartitionId};
use tokio::time::{Instant, sleep};

use crate::audit::{AuditLog, LogKind};
use crate::diagnostics::DiagnosticsExt as _;
use crate::history;
use crate::kafka_gauges::{self, LagValues};
use crate::lag::{LagCache, consumer_lag};
use crate::metrics::LagSeries;
use crate::overview::{self, LAG_TIMEOUT};

/// The interval between measurements of all hubs' consumer lag.
const LAG_INTERVAL: Duration = Duration::from_secs(5);
/// How often expired changes are deleted.
const TRIM_INTERVAL: Duration = Duration::from_secs(600);

/// Runs a node's background work for all hubs until the future is dropped. Call it once.
pub async fn run(edge: Edge) {
    tokio::join!(
        measure_lag(&edge),
        trim_audit_logs(&edge),
        Box::pin(history::keep_recording(&edge))
    );
}

/// Updates the lag gauges of the partitions that this node leads, so that a sum over all nodes counts each partition
/// once.
async fn measure_lag(edge: &Edge) {
    let mut published = BTreeSet::<LagSeries>::new();
    let mut caches = BTreeMap::<HubId, LagCache>::new();
    loop {
        sleep(LAG_INTERVAL).await;
        let mut current = BTreeSet::new();
        let mut kafka = LagValues::new();
        let mut previous = std::mem::take(&mut caches);
        for hub in edge.all_hubs() {
            let id = hub.cluster_hub().id();
            let mut cache = previous.remove(&id).unwrap_or_default();
            publish_lag(&hub, &mut cache, &mut current, &mut kafka).await;
            caches.insert(id, cache);
        }
        kafka_gauges::publish(kafka);
        // The metrics recorder cannot remove a series, so set stale ones to zero.
        for stale in published.difference(&current) {
            stale.set(0, Some(0.0));
        }
        published = current;
    }
}

/// Sets the gauges of a hub's consumer groups, and adds the values of its Kafka groups to `kafka`.
async fn publish_lag(
    edge: &Edge,
    cache: &mut LagCache,
    published: &mut BTreeSet<LagSeries>,
    kafka: &mut LagValues,
) {
    let hub = edge.client();
    if !(0..hub.partition_count()).any(|id| hub.leads(PartitionId(id))) {
        return;
    }
    let survey = cache.survey(hub, LAG_TIMEOUT).await;
    hub.record_sample(overview::sample(hub, &survey));
    let deadline = Instant::now() + LAG_TIMEOUT;
    for group in consumer_lag(hub, &survey, |id| hub.leads(id), &mut cache.times, deadline).await {
        for lag in group.partitions {
            let series = LagSeries {
                hub: edge.hub_label().to_owned(),
                group: group.name.clone(),
                partition: lag.partition,
                basis: lag.basis.name(),
            };
            if group.name.starts_with(LAG_PREFIX) {
                kafka.insert(series, (lag.events, lag.age_seconds));
            } else {
                series.set(lag.events, lag.age_seconds);
                published.insert(series);
            }
        }
    }
}

async fn trim_audit_logs(edge: &Edge) {
    loop {
        sleep(TRIM_INTERVAL).await;
        for hub in edge.all_hubs() {
            for kind in LogKind::ALL {
                let log = AuditLog::new(hub.client().clone(), kind);
                if hub.client().leads(log.partition())
                    && let Err(error) = log.trim(hub.now()).await
                {
                    tracing::debug!(hub = hub.hub_label(), %error, "cannot trim the audit log; will retry");
                }
            }
        }
    }
}
