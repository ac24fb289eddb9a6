//! `/admin/routing/endpoints/{name}/test`: checks an endpoint's settings against its server.

use std::time::Duration;

use roost_actors::client::HubClient;
use roost_actors::sink::{Finding, Outcome, Step};
use roost_admin::{CheckOutcome, EndpointCheck, EndpointTestResult};
use roost_service::prelude::*;
use tokio::time::timeout;

use crate::audit::Record;
use crate::call::Call;
use crate::respond::{self, HandlerResult};

/// A partition without a leader delays a test by at most this time.
const HEALTH_TIMEOUT: Duration = Duration::from_secs(2);

/// Connects to an endpoint from the node that serves the request, and reports what keeps it from taking messages. It
/// takes at most 50 s. Roost extension.
#[cfg_attr(test, utoipa::path(post, path = "/admin/routing/endpoints/{name}/test", operation_id = "testEndpoint",
    params(("send" = Option<bool>, Query, description = "Also deliver one test message")),
    responses(
        (status = 200, description = "The test has run, whatever it found", body = EndpointTestResult),
        (status = 404),
        (status = 429, description = "The node is running too many tests"),
        (status = 503))))]
pub(crate) async fn run(call: Call) -> HandlerResult {
    let sends_message = call.query.flag("send")?;
    Record::set_details(&call.request, &format!("send={sends_message}"));
    let (hub, name) = (call.hub(), call.params.get("name"));
    let (tested, failure) = tokio::join!(
        hub.test_endpoint(name, sends_message),
        delivery_failure(hub, name)
    );
    let (node, mut report) = tested?;
    // Only a warning, because the cause may have been removed since the routes last tried.
    if let Some(failure) = failure.filter(|_| !report.has_failed()) {
        report.warn(Step::Message, failure, &[]);
    }
    let result = EndpointTestResult {
        passed: !report.has_failed(),
        node: node.get(),
        checks: report.findings().iter().map(to_check).collect(),
    };
    respond::document(&result)
}

/// Describes why the endpoint's routes fail, if they do. They run on other nodes too, and send other messages.
async fn delivery_failure(hub: &HubClient, name: &str) -> Option<String> {
    let all = timeout(HEALTH_TIMEOUT, hub.routing_health())
        .await
        .ok()?
        .ok()?;
    let endpoint =
        (all.iter()).find(|one| one.name.eq_ignore_ascii_case(name) && !one.is_paused)?;
    let records = endpoint.workers.iter().map(|worker| &worker.record);
    let failing = records.filter(|record| record.failing_since.is_some());
    let failures = Vec::from_iter(failing.filter_map(|record| record.last_failure.as_ref()));
    let (_, latest) = failures.iter().max_by_key(|(at, _)| *at)?;
    Some(format!(
        "the last delivery failed in {} of {} partitions of the hub: {}",
        failures.len(),
        endpoint.workers.len(),
        latest.reason
    ))
}

fn to_check(finding: &Finding) -> EndpointCheck {
    EndpointCheck {
        step: finding.step.name().to_owned(),
        outcome: match finding.outcome {
            Outcome::Passed => CheckOutcome::Passed,
            Outcome::Warning => CheckOutcome::Warning,
            Outcome::Failed => CheckOutcome::Failed,
            Outcome::Skipped => CheckOutcome::Skipped,
        },
        detail: finding.detail.clone(),
        settings: finding.settings.iter().map(ToString::to_string).collect(),
    }
}
