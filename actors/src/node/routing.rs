//! The metrics of route workers.

use std::time::Duration;

use metrics::{Counter, Gauge, Unit, counter, describe_counter, describe_gauge, gauge};
use roost_model::PartitionId;

const DELIVERED: &str = "roost_route_delivered_total";
const DEAD_LETTERED: &str = "roost_route_set_aside_total";
const LOST: &str = "roost_route_lost_total";
const UNDEFINED: &str = "roost_route_undefined_total";
const FAILURES: &str = "roost_route_failures_total";
const BACKLOG: &str = "roost_route_backlog";
const FAILING: &str = "roost_route_failing_seconds";

pub(super) fn describe_metrics() {
    describe_counter!(
        DELIVERED,
        Unit::Count,
        "messages that an endpoint accepted from this node, including duplicates"
    );
    describe_counter!(
        DEAD_LETTERED,
        Unit::Count,
        "messages that were dead-lettered for an endpoint"
    );
    describe_counter!(
        LOST,
        Unit::Count,
        "events that retention deleted before they were routed to an endpoint"
    );
    describe_counter!(
        UNDEFINED,
        Unit::Count,
        "times that the condition of a route to an endpoint was undefined"
    );
    describe_counter!(
        FAILURES,
        Unit::Count,
        "attempts to reach an endpoint that have failed"
    );
    describe_gauge!(
        BACKLOG,
        Unit::Count,
        "events not yet routed to an endpoint, in a partition that this node leads"
    );
    describe_gauge!(
        FAILING,
        Unit::Seconds,
        "how long an endpoint has been failing, in a partition that this node leads"
    );
}

/// The metrics of one route worker. Its gauges are zeroed on drop.
#[derive(Debug)]
pub(crate) struct RouteWorkerMetrics {
    pub(crate) delivered: Counter,
    pub(crate) dead_lettered: Counter,
    pub(crate) lost: Counter,
    pub(crate) undefined: Counter,
    pub(crate) failures: Counter,
    backlog: Gauge,
    failing: Gauge,
}

impl RouteWorkerMetrics {
    pub(crate) fn new(hub: &str, endpoint: &str, partition: PartitionId) -> Self {
        let mut labels = vec![("hub", hub.to_owned()), ("endpoint", endpoint.to_owned())];
        let [delivered, dead_lettered, lost, undefined, failures] =
            [DELIVERED, DEAD_LETTERED, LOST, UNDEFINED, FAILURES]
                .map(|name| counter!(name, &labels));
        labels.push(("partition", partition.to_string()));
        Self {
            delivered,
            dead_lettered,
            lost,
            undefined,
            failures,
            backlog: gauge!(BACKLOG, &labels),
            failing: gauge!(FAILING, &labels),
        }
    }

    pub(crate) fn observe(&self, backlog: u64, failing: Duration) {
        self.backlog.set(backlog as f64);
        self.failing.set(failing.as_secs_f64());
    }
}

impl Drop for RouteWorkerMetrics {
    fn drop(&mut self) {
        self.observe(0, Duration::ZERO);
    }
}
