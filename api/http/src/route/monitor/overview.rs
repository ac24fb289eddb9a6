//! `/admin/overview`: the statistics of a hub from all nodes.

use roost_admin::monitor::Overview;
use roost_model::Action;

use crate::call::Call;
#[cfg(test)]
use crate::dto::ErrorBody;
use crate::respond::{self, Answer};

/// Shows the hub's devices, events, nodes, partitions, consumer lag and recent refusals. Roost's own.
///
/// The numbers are at most a second old. The route answers without a quorum, with what the reachable nodes know.
#[cfg_attr(test, utoipa::path(get, path = "/admin/overview", tag = "registry", operation_id = "getOverview",
    responses((status = 200, body = Overview), (status = 400, body = ErrorBody), (status = 401, body = ErrorBody))))]
pub(crate) async fn get(call: Call) -> Answer {
    let shared = Box::pin(call.monitor().overview(call.edge())).await;
    let mut overview = Overview::clone(&shared);
    if !call.allows(Action::ReadEvents) {
        overview.consumer_groups.clear();
    }
    respond::document(&overview)
}
