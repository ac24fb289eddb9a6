//! The background work of a node: the gauges of consumer lag, samples for charts, the history of outages and elections,
//! and the expiry of audited changes.

use std::collections::BTreeSet;
use std::time::Duration;

use roost_edge::Edge;
use roost_model::PartitionId;
use tokio::time::{Instant, sleep};

use crate::audit::{AuditLog, LogKind};
use crate::history;
use crate::lag::{EventTimes, consumer_lag, survey_with_gaps};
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
    loop {
        sleep(LAG_INTERVAL).await;
        let mut current = BTreeSet::new();
        for hub in edge.all_hubs() {
            publish_lag(&hub, &mut current).await;
        }
        // The metrics recorder cannot remove a series, so set stale ones to zero.
        for stale in published.difference(&current) {
            stale.set(0, Some(0.0));
        }
        published = current;
    }
}

async fn publish_lag(edge: &Edge, published: &mut BTreeSet<LagSeries>) {
    let hub = edge.client();
    if !(0..hub.partition_count()).any(|id| hub.leads(PartitionId(id))) {
        return;
    }
    let survey = survey_with_gaps(hub, LAG_TIMEOUT).await;
    hub.record_sample(overview::sample(hub, &survey));
    let mut times = EventTimes::new();
    let deadline = Instant::now() + LAG_TIMEOUT;
    for group in consumer_lag(hub, &survey, |id| hub.leads(id), &mut times, deadline).await {
        for lag in group.partitions {
            let series = LagSeries {
                hub: edge.hub_label().to_owned(),
                group: group.name.clone(),
                partition: lag.partition,
                basis: lag.basis.name(),
            };
            series.set(lag.events, lag.age_seconds);
            published.insert(series);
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
