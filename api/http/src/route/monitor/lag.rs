//! `/messages/events/lag`: how far the consumer groups are behind.

use roost_admin::kafka::LAG_PREFIX;
use roost_admin::monitor::LagReport;
use roost_service::prelude::*;

use crate::call::Call;
use crate::group;
use crate::respond::{self, HandlerResult};

/// Shows each consumer group's unread events, and the age of the oldest, for each partition. Roost extension.
#[cfg_attr(test, utoipa::path(get, path = "/messages/events/lag", operation_id = "getConsumerLag",
    params(("consumerGroup" = Option<String>, Query, description = "Only this group; `kafka:NAME` for a Kafka group")),
    responses((status = 200, body = LagReport), (status = 404), (status = 503))))]
pub(crate) async fn get(call: Call) -> HandlerResult {
    let name = call.query.get("consumerGroup")?;
    if let Some(id) = name.and_then(|name| name.strip_prefix(LAG_PREFIX)) {
        let id = group::kafka_id(id)?;
        let summary = call.hub().kafka_group(&id).await?.summary;
        return respond::document(&call.monitor().kafka_group_lag(call.edge(), summary).await);
    }
    let name = name
        .map(|name| group::existing(call.hub(), name))
        .transpose()?;
    let mut lag: LagReport = call.monitor().lag_report(call.edge()).await;
    if let Some(name) = name {
        lag.consumer_groups.retain(|group| group.name == name);
        lag.unavailable_coordinators.clear();
    }
    respond::document(&lag)
}
