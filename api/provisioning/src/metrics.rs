//! Metrics of provisioning. Labels are hubs, outcomes and error codes, never ids.

use metrics::{Unit, counter, describe_counter, describe_gauge, gauge};
use roost_edge::Edge;
use roost_model::ErrorCode;

const REGISTRATIONS: &str = "roost_provisioning_registrations_total";
const REFUSALS: &str = "roost_provisioning_refusals_total";
const RESUMED: &str = "roost_provisioning_operations_resumed_total";
const WEBHOOK_CALLS: &str = "roost_provisioning_webhook_calls_total";
const ISSUED: &str = "roost_device_certificates_issued_total";
const REFUSED_REQUESTS: &str = "roost_device_certificate_refusals_total";
const EXPIRING: &str = "roost_device_certificates_expiring";
const EXPIRING_AUTHORITIES: &str = "roost_issuing_cas_expiring";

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
    describe_counter!(
        ISSUED,
        Unit::Count,
        "device certificates that were signed, by protocol: registration, mqtt or est"
    );
    describe_counter!(
        REFUSED_REQUESTS,
        Unit::Count,
        "refused certificate requests over MQTT and EST, by protocol and status"
    );
    describe_gauge!(
        EXPIRING,
        Unit::Count,
        "enabled devices whose certificate has expired or has a tenth of its lifetime left, in the partitions that this node leads"
    );
    describe_gauge!(
        EXPIRING_AUTHORITIES,
        Unit::Count,
        "issuing CAs with less than two certificate lifetimes left"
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

pub(crate) fn certificate_issued(edge: &Edge, protocol: &'static str) {
    counter!(ISSUED, "hub" => edge.hub_label().to_owned(), "protocol" => protocol).increment(1);
}

pub(crate) fn certificate_refused(edge: &Edge, protocol: &'static str, status: u16) {
    let hub = edge.hub_label().to_owned();
    counter!(REFUSED_REQUESTS, "hub" => hub, "protocol" => protocol, "status" => status.to_string()).increment(1);
}

pub(crate) fn expiring(edge: &Edge, devices: usize, authorities: usize) {
    gauge!(EXPIRING, "hub" => edge.hub_label().to_owned()).set(devices as f64);
    gauge!(EXPIRING_AUTHORITIES, "hub" => edge.hub_label().to_owned()).set(authorities as f64);
}
