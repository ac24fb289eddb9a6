//! `/messages/events/lag`: how far the consumer groups are behind.

use roost_admin::monitor::ConsumerLag;

use crate::call::Call;
use crate::group;
use crate::respond::{self, HandlerResult};

/// Shows each consumer group's unread events, and the age of the oldest, for each partition. Roost extension.
#[cfg_attr(test, utoipa::path(get, path = "/messages/events/lag", operation_id = "getConsumerLag",
    params(("consumerGroup" = Option<String>, Query, description = "Only this group")),
    responses((status = 200, body = ConsumerLag), (status = 404))))]
pub(crate) async fn get(call: Call) -> HandlerResult {
    let name = call.query.get("consumerGroup")?;
    let name = name
        .map(|name| group::existing(call.hub(), name))
        .transpose()?;
    let mut lag: ConsumerLag = call.monitor().lag(call.edge()).await;
    if let Some(name) = name {
        lag.consumer_groups.retain(|group| group.name == name);
    }
    respond::document(&lag)
}
