//! `/admin/cluster/damaged-events`: the damaged events that no other replica has.

use roost_admin::storage::DamagedEvents;
use roost_model::{PartitionId, SequenceNumber};

use crate::audit::Record;
use crate::call::Call;
use crate::respond::{self, HandlerResult};

/// Lists the damaged events of the partitions that have only one replica. Roost extension.
#[cfg_attr(test, utoipa::path(get, path = "/admin/cluster/damaged-events", operation_id = "listDamagedEvents",
    responses((status = 200, body = Vec<DamagedEvents>), (status = 409), (status = 503))))]
pub(crate) async fn list(call: Call) -> HandlerResult {
    let found = call.on_cluster(|cluster| async move { cluster.damaged_events().await });
    respond::document(&found.await??)
}

/// Gives up damaged events for good, and returns them. Readers then see a gap. Roost extension.
///
/// Refused with 409 if a file has damaged events that the body does not list.
#[cfg_attr(test, utoipa::path(post, path = "/admin/cluster/damaged-events/skip", operation_id = "skipDamagedEvents",
    request_body = Vec<DamagedEvents>,
    responses((status = 200, body = Vec<DamagedEvents>), (status = 409), (status = 503))))]
pub(crate) async fn skip(mut call: Call) -> HandlerResult {
    let confirmed: Vec<DamagedEvents> = call.json().await?;
    let ranges = confirmed.iter().map(|it| {
        let (first, last) = (it.first_sequence_number, it.last_sequence_number);
        format!("{}/{}={first}-{last}", it.hub, it.partition)
    });
    Record::set_details(&call.request, &Vec::from_iter(ranges).join("; "));
    let skipped =
        call.on_cluster(|cluster| async move { cluster.skip_damaged_events(confirmed).await });
    let skipped = skipped.await??;
    for hub in call.edge().all_hubs() {
        for events in skipped.iter().filter(|it| it.hub == hub.hub_label()) {
            let partition = PartitionId(events.partition);
            let range = SequenceNumber(events.first_sequence_number)
                ..SequenceNumber(events.last_sequence_number + 1);
            if let Err(error) =
                roost_broker::record_skipped_events(hub.client(), partition, range).await
            {
                tracing::warn!(%error, "cannot count the skipped events that kept sessions had not read");
            }
        }
    }
    respond::document(&skipped)
}
