//! `/messages/events`: describes the event stream.

use futures::{StreamExt, TryStreamExt, stream};
use roost_admin::kafka::KafkaListener;
use roost_model::PartitionId;

use crate::call::Call;
use crate::dto::{EventStreamDocument, PartitionDocument};
use crate::respond::{self, HandlerResult};

/// The number of partitions queried concurrently.
const CONCURRENCY: usize = 16;

/// Shows the partitions of the event stream and its consumer groups. Roost extension.
#[cfg_attr(test, utoipa::path(get, path = "/messages/events", operation_id = "getEventStream",
    responses((status = 200, body = EventStreamDocument), (status = 503))))]
pub(crate) async fn get(call: Call) -> HandlerResult {
    let hub = call.hub();
    let partitions = stream::iter((0..hub.partition_count()).map(PartitionId))
        .map(|partition| async move {
            let info = hub.partition_info(partition).await?;
            Ok::<_, crate::error::ApiError>(PartitionDocument::new(partition, &info))
        })
        .buffered(CONCURRENCY)
        .try_collect()
        .await?;
    respond::document(&EventStreamDocument {
        hub: call.edge().hub().to_string(),
        partition_count: hub.partition_count(),
        partitions,
        consumer_groups: hub.consumer_groups(),
        kafka: KafkaListener {
            port: call.state().admin.client_ports().kafka,
            topic: call.edge().hub().event_stream().to_owned(),
        },
    })
}
