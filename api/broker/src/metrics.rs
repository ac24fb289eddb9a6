//! Metrics of the broker.

use metrics::{Unit, counter, describe_counter, describe_gauge, gauge};
use roost_model::ErrorCode;

const REFUSALS: &str = "roost_broker_refusals_total";
const SUBSCRIBERS: &str = "roost_broker_subscribers";
const LAGGING: &str = "roost_broker_lagging_subscribers";
const SWEPT: &str = "roost_broker_swept_total";

/// Registers the metric descriptions.
pub fn describe() {
    describe_counter!(
        REFUSALS,
        Unit::Count,
        "refused publishes, filters and mappings of plain MQTT clients, by reason"
    );
    describe_gauge!(
        SUBSCRIBERS,
        Unit::Count,
        "plain MQTT connections with subscriptions"
    );
    describe_gauge!(
        LAGGING,
        Unit::Count,
        "subscribers that read the log from their own cursor"
    );
    describe_counter!(
        SWEPT,
        Unit::Count,
        "removed retained rows, kept sessions and shared subscriptions, by kind"
    );
}

pub(crate) fn refused(hub: &str, code: ErrorCode) {
    counter!(REFUSALS, "hub" => hub.to_owned(), "reason" => code.name()).increment(1);
}

pub(crate) fn add_subscribers(change: f64) {
    gauge!(SUBSCRIBERS).increment(change);
}

pub(crate) fn add_lagging(change: f64) {
    gauge!(LAGGING).increment(change);
}

pub(crate) fn swept(kind: &'static str, count: usize) {
    counter!(SWEPT, "kind" => kind).increment(count as u64);
}
