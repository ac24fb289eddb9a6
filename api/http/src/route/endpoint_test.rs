//! `/admin/routing/endpoints/{name}/test`: checks an endpoint's settings against its server.

use roost_actors::sink::{Finding, Outcome};
use roost_admin::{CheckOutcome, EndpointCheck, EndpointTestResult};

use crate::audit::Record;
use crate::call::Call;
use crate::respond::{self, HandlerResult};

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
    let test = call
        .hub()
        .test_endpoint(call.params.get("name"), sends_message);
    let (node, report) = test.await?;
    let mut result = EndpointTestResult::default();
    result.passed = !report.has_failed();
    result.node = node.get();
    result.checks = report.findings().iter().map(to_check).collect();
    respond::document(&result)
}

fn to_check(finding: &Finding) -> EndpointCheck {
    let mut check = EndpointCheck::default();
    check.step = finding.step.name().to_owned();
    check.outcome = match finding.outcome {
        Outcome::Passed => CheckOutcome::Passed,
        Outcome::Warning => CheckOutcome::Warning,
        Outcome::Failed => CheckOutcome::Failed,
        Outcome::Skipped => CheckOutcome::Skipped,
    };
    check.detail = finding.detail.clone();
    check.settings = finding.settings.iter().map(ToString::to_string).collect();
    check
}
