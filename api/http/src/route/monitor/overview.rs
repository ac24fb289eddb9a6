//! `/admin/overview`: the statistics of a hub from all nodes.

use roost_admin::monitor::Overview;
use roost_model::Action;

use crate::call::Call;
use crate::respond::{self, HandlerResult};

/// Shows the hub's devices, events, nodes, partitions, consumer lag and recent refusals. Roost extension.
///
/// The numbers are at most a second old. The route works without a quorum, using data from the reachable nodes.
#[cfg_attr(test, utoipa::path(get, path = "/admin/overview", operation_id = "getOverview",
    responses((status = 200, body = Overview))))]
pub(crate) async fn get(call: Call) -> HandlerResult {
    let shared = call.monitor().overview(call.edge()).await;
    let mut overview = Overview::clone(&shared);
    if !call.allows(Action::ReadEvents) {
        overview.consumer_groups.clear();
    }
    respond::document(&overview)
}
