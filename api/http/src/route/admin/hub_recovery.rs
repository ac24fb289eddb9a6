//! Operator routes that restore a hub from a backup, or rescue a hub that has lost its quorum. Other hubs keep running.

use std::collections::BTreeSet;
use std::time::Duration;

use actix_web::http::StatusCode;
use actix_web::web::{Bytes, Payload};
use futures::StreamExt as _;
use futures::future::BoxFuture;
use roost_admin::{HubRescue, RescuePlan};
use roost_cluster::recovery;
use roost_model::{HubName, NodeId};
use tokio::sync::mpsc;
use tokio::time::timeout;

use super::hubs::select_hub_from_path;
#[cfg(test)]
use crate::admin::RestoredHub;
use crate::admin::{AdminError, RestoreOptions};
use crate::audit::Record;
use crate::body;
use crate::call::Call;
use crate::error::ApiError;
use crate::query::Query;
use crate::respond::{self, HandlerResult};

/// An upload that is idle for this long is treated as truncated.
const UPLOAD_IDLE_TIMEOUT: Duration = Duration::from_secs(60);
/// The number of body chunks that are buffered while waiting for the disk.
const READ_AHEAD: usize = 16;

/// Adds a hub to the cluster from the bytes of its backup, which must not be encrypted. Roost extension.
///
/// Refused with 400 if the backup is damaged or contains data that fails validation, and with 409 if another hub has
/// one of its names. The cluster is unchanged then.
#[cfg_attr(test, utoipa::path(post, path = "/admin/restore", operation_id = "restoreHub",
    params(
        ("name" = Option<String>, Query, description = "A new name for the hub; its aliases are dropped"),
        ("nodes" = Option<String>, Query, description = "The nodes that may host it, such as `4,5,6`"),
        ("homes" = Option<bool>, Query, description = "Confines the hub to the nodes recorded in the backup"),
        ("addresses" = Option<bool>, Query, description = "Restores the floating IPs recorded in the backup"),
        ("pauseRoutes" = Option<bool>, Query, description = "Pauses all its endpoints")),
    request_body(content_type = "application/octet-stream"),
    responses((status = 201, body = RestoredHub), (status = 409), (status = 503))))]
pub(crate) async fn restore(mut call: Call) -> HandlerResult {
    let options = restore_options(&call.query)?;
    let admin = call.admin();
    let restored = stream_body(&mut call, |backup| admin.restore(backup, options)).await?;
    Record::set_subject(&call.request, &restored.name);
    Record::set_hub(&call.request, &restored.name);
    respond::with_status(StatusCode::CREATED, &restored)
}

/// Passes the request's body to `consume` as it arrives, and returns the result.
pub(super) async fn stream_body<'a, T>(
    call: &mut Call,
    consume: impl FnOnce(mpsc::Receiver<Bytes>) -> BoxFuture<'a, Result<T, AdminError>>,
) -> Result<T, ApiError> {
    body::refuse_compressed(&call.request)?;
    let payload = call.take_payload()?;
    let (chunks, body) = mpsc::channel(READ_AHEAD);
    let mut consuming = consume(body);
    let result = tokio::select! {
        result = &mut consuming => result,
        forwarded = forward(call, payload, chunks) => {
            let result = consuming.await;
            forwarded?;
            result
        }
    };
    Ok(result?)
}

/// Forwards the body until it ends, fails or stalls. In the last two cases the reader sees a truncated backup, as it
/// does if the caller's key is revoked.
async fn forward(
    call: &mut Call,
    mut payload: Payload,
    chunks: mpsc::Sender<Bytes>,
) -> Result<(), ApiError> {
    while let Ok(Some(Ok(chunk))) = timeout(UPLOAD_IDLE_TIMEOUT, payload.next()).await {
        call.reauthorize().await?;
        if chunks.send(chunk).await.is_err() {
            break;
        }
    }
    Ok(())
}

fn restore_options(query: &Query) -> Result<RestoreOptions, ApiError> {
    let name = query.get("name")?.map(HubName::parse).transpose();
    let nodes = query
        .get("nodes")?
        .into_iter()
        .flat_map(|ids| ids.split(','));
    let nodes: Result<BTreeSet<_>, _> = nodes.map(|id| id.trim().parse().map(NodeId)).collect();
    Ok(RestoreOptions {
        name: name.map_err(|error| ApiError::invalid(format!("name: {error}")))?,
        nodes: nodes
            .map_err(|_| ApiError::invalid("nodes must be a list of node ids, such as 4,5,6"))?,
        homes: query.flag("homes")?,
        addresses: query.flag("addresses")?,
        pause_routes: query.flag("pauseRoutes")?,
    })
}

/// Reports what a rescue of the hub would do, and changes nothing. Roost extension.
///
/// Refused with 409 if the hub has its quorum.
#[cfg_attr(test, utoipa::path(get, path = "/admin/hubs/{name}/rescue", operation_id = "planHubRescue",
    responses((status = 200, body = RescuePlan), (status = 404), (status = 409), (status = 503))))]
pub(crate) async fn plan_rescue(mut call: Call) -> HandlerResult {
    let hub_id = select_hub_from_path(&mut call)?;
    let plan =
        call.on_cluster(|cluster| async move { recovery::HubRescue::plan(&cluster, hub_id).await });
    respond::document(&to_document(plan.await??))
}

/// Retires the lost nodes, and resumes each partition without a quorum from its best replica. Roost extension.
///
/// Writes that only the lost nodes had are lost. Refused with 409 unless the body matches the plan.
#[cfg_attr(test, utoipa::path(post, path = "/admin/hubs/{name}/rescue", operation_id = "rescueHub",
    request_body = HubRescue,
    responses((status = 200, body = RescuePlan), (status = 404), (status = 409), (status = 503))))]
pub(crate) async fn rescue(mut call: Call) -> HandlerResult {
    let hub_id = select_hub_from_path(&mut call)?;
    let request: HubRescue = call.json().await?;
    let missing = || {
        ApiError::missing("a rescue needs `lost`, the list of the nodes that are permanently lost")
    };
    let lost = BTreeSet::from_iter(request.lost.ok_or_else(missing)?);
    let accepted = BTreeSet::from_iter(request.accept_loss.unwrap_or_default());
    Record::set_details(
        &call.request,
        &format!("lost={lost:?}; acceptLoss={accepted:?}"),
    );
    let outcome = call.on_cluster(|cluster| async move {
        recovery::HubRescue::run(&cluster, hub_id, &lost, &accepted).await
    });
    respond::document(&to_document(outcome.await??))
}

fn to_document(rescue: recovery::HubRescue) -> RescuePlan {
    RescuePlan {
        lost: rescue.lost.into_iter().collect(),
        partitions: rescue.partitions,
        other_hubs: rescue.other_hubs.into_iter().collect(),
    }
}
