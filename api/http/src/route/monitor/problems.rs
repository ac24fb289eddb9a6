//! `/admin/problems`: the current problems of a hub.

use std::time::Duration;

use actix_web::http::header::AUTHORIZATION;
use roost_admin::monitor::{HubProblems, Problem, ProblemKind};
use roost_model::{Action, Permissions};
use tokio::time::timeout;

use crate::call::Call;
use crate::respond::{self, HandlerResult};
use crate::route::routing_health::WITHHELD_REASON;

const STATUS_TIMEOUT: Duration = Duration::from_secs(1);

/// Lists the problems that the caller may see, and the state of each node. Needs no quorum. Roost extension.
#[cfg_attr(test, utoipa::path(get, path = "/admin/problems", operation_id = "listProblems",
    responses((status = 200, body = HubProblems))))]
pub(crate) async fn get(call: Call) -> HandlerResult {
    let found = call.monitor().problems(call.edge()).await;
    let mut problems = found.problems;
    problems.retain(|problem| {
        call.allows(match problem.kind {
            ProblemKind::Endpoint => Action::ReadRoutingHealth,
            ProblemKind::Job => Action::ReadJobs,
            ProblemKind::Backup => Action::ManageHub,
            ProblemKind::Alarm => Action::ReadTwins,
            ProblemKind::ConsumerGroup => Action::ReadEvents,
            _ => Action::ReadDevices,
        })
    });
    for problem in &mut problems {
        if problem.kind == ProblemKind::Endpoint && !call.allows(Action::ManageHub) {
            problem.detail = Some(WITHHELD_REASON.to_owned());
        }
    }
    // Skip the cluster status if nodes are missing: it would wait for them, and report the same problems again.
    let is_degraded = problems
        .iter()
        .any(|entry| matches!(entry.kind, ProblemKind::Node | ProblemKind::Partition));
    if !is_degraded && let Some(mut findings) = cluster_findings(&call).await {
        // Problems with the hub's backup slots are already in the list, and a standby that keeps up is none.
        findings.retain(|finding| {
            finding.subject.is_none()
                || !matches!(finding.kind, ProblemKind::Backup | ProblemKind::Cluster)
        });
        for mut finding in findings {
            (finding.kind, finding.subject) = (ProblemKind::Cluster, None);
            finding.title.insert_str(0, "Cluster: ");
            problems.push(finding);
        }
    }
    let mut document = HubProblems::new(found.nodes, problems);
    document.site_role = call.edge().cluster_hub().site_role().into();
    respond::document(&document)
}

/// Returns the cluster's problems and notes if the caller may read them.
async fn cluster_findings(call: &Call) -> Option<Vec<Problem>> {
    let token = call.headers().get(AUTHORIZATION)?.to_str().ok();
    let node = &call.state().edge;
    node.authorize_operator(token, &["admin", "cluster"], Permissions::ALL)
        .ok()?;
    let report = timeout(STATUS_TIMEOUT, call.admin().status())
        .await
        .ok()?
        .ok()?;
    Some(report.findings)
}
