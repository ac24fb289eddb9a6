//! Metrics of provisioning. Labels are hubs, outcomes and error codes, never ids.

use metrics::{Unit, counter, describe_counter};
use roost_edge::Edge;
use roost_model::ErrorCode;

const REGISTRATIONS: &str = "roost_provisioning_registrations_total";
const REFUSALS: &str = "roost_provisioning_refusals_total";
const RESUMED: &str = "roost_provisioning_operations_resumed_total";
const WEBHOOK_CALLS: &str = "roost_provisioning_webhook_calls_total";

/// Registers the metric descriptions. Call it once, after the recorder is installed.
pub fn describe() {
    describe_counter!(
        REGISTRATIONS,
        Unit::Count,
        "finished registrations, by outcome: assigned, unchanged, failed or disabled"
    );
    describe_counter!(
        REFUSALS,
        Unit::Count,
        "refused requests of devices that register, by error code"
    );
    describe_counter!(
        RESUMED,
        Unit::Count,
        "stalled registrations that this node has resumed"
    );
    describe_counter!(
        WEBHOOK_CALLS,
        Unit::Count,
        "calls of allocation webhooks, by result: answered or failed"
    );
}

pub(crate) fn finished(edge: &Edge, outcome: &'static str) {
    counter!(REGISTRATIONS, "hub" => edge.hub_label().to_owned(), "outcome" => outcome)
        .increment(1);
}

pub(crate) fn refused(hub: &str, code: ErrorCode) {
    counter!(REFUSALS, "hub" => hub.to_owned(), "code" => code.name()).increment(1);
}

pub(crate) fn resumed(edge: &Edge) {
    counter!(RESUMED, "hub" => edge.hub_label().to_owned()).increment(1);
}

pub(crate) fn webhook_called(edge: &Edge, is_success: bool) {
    let result = if is_success { "answered" } else { "failed" };
    counter!(WEBHOOK_CALLS, "hub" => edge.hub_label().to_owned(), "result" => result).increment(1);
}
