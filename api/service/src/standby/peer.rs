//! Serves the calls of the hub's other site.

use std::io;
use std::time::Duration;

use bytes::Bytes;
use easy_ext::ext;
use futures::{StreamExt, stream};
use roost_actors::ask::site::Peer;
use roost_actors::node::sink::SiteBody;
use roost_actors::node::site::{conflict, level_obstacle, replicated_time, site_error};
use roost_actors::wire::site::{
    SiteOperation, SiteReport, SiteRequest, SiteResponse, SiteSummary, VERSION, file,
};
use roost_actors::{HubClient, HubError};
use roost_cluster::LogField;
use roost_model::codec::Extension;
use roost_model::document::{SiteRecord, SiteRole};
use roost_model::{ErrorCode, PartitionId, codec};
use roost_partition::SiteMode;
use tokio::time::timeout;

use super::status::findings;
use super::{cannot_follow, slot_error, slot_obstacle};
use crate::files::backup::FileBackupExt as _;

/// How long a read waits for a new entry. An idle standby's replicated time advances at this interval.
const LOG_WAIT: Duration = Duration::from_millis(500);
/// Shorter than the caller's own timeout.
const CALLBACK_TIMEOUT: Duration = Duration::from_secs(3);

/// The calls of the other site.
#[ext(PeerSiteExt)]
pub impl HubClient {
    /// Serves a call of the other site, which must have the owner's rights. `warnings` returns what the layers
    /// above would add to this site's status.
    ///
    /// # Errors
    /// 400004 for an unreadable request, 503001 if another node may succeed. A refusal is a response.
    async fn serve_site(
        &self,
        request: Bytes,
        warnings: impl FnOnce() -> Vec<String>,
    ) -> Result<SiteBody, HubError> {
        let (_, request) = codec::decode(VERSION, &request).map_err(|error| {
            let reason = format!("cannot read the call of the other site: {error}");
            HubError::new(ErrorCode::ArgumentInvalid, reason)
        })?;
        match serve_site_request(self, request, warnings).await {
            Err(error) if error.code() == ErrorCode::GenericConflict => {
                Ok(respond(&SiteResponse::Refused(error.to_string())))
            }
            result => result,
        }
    }
}

async fn serve_site_request(
    client: &HubClient,
    request: SiteRequest,
    warnings: impl FnOnce() -> Vec<String>,
) -> Result<SiteBody, HubError> {
    let context = &client.context;
    let from = &request.from;
    // The local record spares a standby's frequent reads a barrier. It is enough, because a log that the caller
    // may not replay ends with an operation that stops the replay.
    let mut site = context.hub.site();
    let is_read = matches!(request.operation, SiteOperation::ReadLog { .. });
    if !is_read || check_follower(&site, from).is_err() {
        site = context.hub.current_site().await.map_err(site_error)?;
    }
    check_sites(&site, context.meta_state().cluster, &request)?;
    let response = match request.operation {
        SiteOperation::Exchange => {
            context.observe_peer(from).await?;
            SiteResponse::Summary(context.site_summary(&context.hub.site()))
        }
        SiteOperation::ReadReport => SiteResponse::Report(inspect(client, &site, from).await?),
        SiteOperation::RunChecks => {
            SiteResponse::Findings(Box::pin(findings(client, &site, warnings())).await?)
        }
        SiteOperation::HandOver => hand_over(client, &site, from).await?,
        SiteOperation::ReadLog {
            partition,
            extension,
            from: index,
        } => {
            check_follower(&site, from)?;
            read_log(client, &site, from, partition, index, extension).await?
        }
        SiteOperation::Advance {
            positions,
            replicated_at,
        } => {
            check_follower(&site, from)?;
            let (slot, holder) = (SiteRecord::SLOT, SiteRecord::SLOT_HOLDER);
            let hub = &context.hub;
            let advance = hub.advance_slot(slot, holder, site.timeline, &positions, replicated_at);
            advance.await.map_err(slot_error)?;
            SiteResponse::Done
        }
        SiteOperation::ReadRecord => {
            check_follower(&site, from)?;
            return read_record(client).await;
        }
        SiteOperation::ReadFile { partition, content } => {
            check_follower(&site, from)?;
            return respond_with_bytes(client.export_file(partition, content)?).await;
        }
        SiteOperation::ListBlocks {
            partition,
            upload,
            records,
        } => {
            check_follower(&site, from)?;
            let store = context.files.store()?;
            let listed = store.newest_blocks(partition, upload, records).await;
            SiteResponse::Blocks(listed.map_err(|error| HubError::unavailable(&error.to_string()))?)
        }
        SiteOperation::ReadBlock {
            partition,
            upload,
            block,
        } => {
            check_follower(&site, from)?;
            let store = context.files.store()?;
            return respond_with_bytes(store.export_block(partition, upload, block)).await;
        }
    };
    Ok(respond(&response))
}

async fn read_log(
    client: &HubClient,
    site: &SiteRecord,
    follower: &SiteSummary,
    partition: PartitionId,
    from: Option<u64>,
    extension: Extension<LogField>,
) -> Result<SiteResponse, HubError> {
    let hub = &client.context.hub;
    if partition.get() >= client.partition_count() {
        return Err(conflict(format!(
            "the primary has no partition {partition}"
        )));
    }
    let from = match from {
        Some(from) => from,
        None => promotion_index(client, partition, follower.epoch).await? + 1,
    };
    let (slot, timeline) = (SiteRecord::SLOT, site.timeline);
    let read = hub.read_log_with(partition, slot, timeline, from, LOG_WAIT, extension);
    let page = read.await.map_err(slot_error)?;
    Ok(SiteResponse::Page { from, page })
}

/// Returns the index of the entry that promoted a partition. The former primary has everything up to it.
async fn promotion_index(
    client: &HubClient,
    partition: PartitionId,
    epoch: u64,
) -> Result<u64, HubError> {
    let modes = client.context.hub.site_modes().await.map_err(site_error)?;
    let mode = modes.get(usize::from(partition.get()));
    match mode.filter(|mode| mode.epoch() == epoch) {
        Some(
            SiteMode::Promoting { start, .. }
            | SiteMode::Active {
                start: Some(start), ..
            },
        ) => Ok(*start),
        Some(SiteMode::Active { start: None, .. }) => Err(cannot_follow(&format!(
            "partition {partition} was rescued during the failover"
        ))),
        _ => Err(HubError::unavailable("the failover has not finished")),
    }
}

async fn read_record(client: &HubClient) -> Result<SiteBody, HubError> {
    let read = client.context.hub.record_for_standby().await;
    let (revision, record) = read.map_err(site_error)?;
    let pieces = stream::iter(record.to_pieces()).map(Ok);
    Ok(respond(&SiteResponse::Record { revision })
        .chain(pieces)
        .boxed())
}

/// Makes this primary the standby. From then on it refuses clients, and its leaders seal their logs.
async fn hand_over(
    client: &HubClient,
    site: &SiteRecord,
    standby: &SiteSummary,
) -> Result<SiteResponse, HubError> {
    if site.role == SiteRole::Primary
        && let Some(obstacle) = handover_obstacle(client, site, standby).await?
    {
        return Err(conflict(obstacle));
    }
    let step_down = |site: &SiteRecord| {
        check_follower(site, standby)?;
        match site.role {
            SiteRole::Primary => Ok(Some(site.in_epoch(site.epoch + 1, SiteRole::Standby))),
            SiteRole::Standby => Ok(None),
            _ => Err(conflict("the previous failover has not finished")),
        }
    };
    client.context.update_site(step_down).await?;
    Ok(SiteResponse::Done)
}

/// Returns why this primary would not hand over to `standby`.
async fn handover_obstacle(
    client: &HubClient,
    site: &SiteRecord,
    standby: &SiteSummary,
) -> Result<Option<String>, HubError> {
    let context = &client.context;
    if let Err(refusal) = check_follower(site, standby) {
        return Ok(Some(refusal.to_string()));
    }
    if let Err(untrusted) = Peer::of(context, site) {
        return Ok(Some(untrusted.to_string()));
    }
    if let Some(obstacle) = level_obstacle(context.meta_state().level, standby.level) {
        return Ok(Some(obstacle));
    }
    slot_obstacle(client, site).await
}

async fn inspect(
    client: &HubClient,
    site: &SiteRecord,
    caller: &SiteSummary,
) -> Result<SiteReport, HubError> {
    let context = &client.context;
    let mut report = SiteReport {
        summary: context.site_summary(site),
        obstacle: None,
        replicated_at: None,
        callback_error: None,
    };
    match site.role {
        SiteRole::Primary => report.obstacle = handover_obstacle(client, site, caller).await?,
        SiteRole::Standby => {
            let modes = context.hub.site_modes().await.map_err(site_error)?;
            report.replicated_at = replicated_time(&modes);
        }
        _ => {}
    }
    if let Ok(peer) = Peer::of(context, site).map(Peer::with_new_connections) {
        report.callback_error = match timeout(CALLBACK_TIMEOUT, peer.exchange()).await {
            Ok(result) => result.err().map(|error| error.to_string()),
            Err(_) => Some(format!("no response within {CALLBACK_TIMEOUT:?}")),
        };
    }
    Ok(report)
}

/// Checks that the caller is this site's peer, and means this site.
fn check_sites(
    site: &SiteRecord,
    own_cluster: Option<u128>,
    request: &SiteRequest,
) -> Result<(), HubError> {
    let from = &request.from;
    let peer = site.peer.as_ref();
    // A rescue gives a cluster a new id. The sites must still agree on which of them serves.
    let is_exchange_in_pair = matches!(request.operation, SiteOperation::Exchange)
        && peer.is_some_and(|peer| peer.pair == from.pair)
        && own_cluster != Some(from.cluster);
    if is_exchange_in_pair {
        Ok(())
    } else if own_cluster != Some(request.to) {
        Err(conflict(
            "another cluster answers at the other site's address, or that site was restored or rescued",
        ))
    } else if peer.map(|peer| peer.cluster) != Some(from.cluster) {
        Err(conflict(
            "the other site does not know this one: its standby was removed, or one of them was restored or rescued",
        ))
    } else {
        Ok(())
    }
}

/// Checks that `follower` has a copy on which this site's logs can be replayed.
fn check_follower(site: &SiteRecord, follower: &SiteSummary) -> Result<(), HubError> {
    if site.peer.as_ref().map(|peer| peer.pair) != Some(follower.pair) {
        return Err(cannot_follow("a later `roost standby create` was begun"));
    }
    match site.role {
        SiteRole::Primary | SiteRole::Promoting { .. } if site.epoch == follower.epoch => Ok(()),
        // This site has handed over, and the follower has yet to reach the seals.
        SiteRole::Standby if site.epoch == follower.epoch.wrapping_add(1) => Ok(()),
        SiteRole::Primary | SiteRole::Promoting { .. } if site.epoch > follower.epoch => {
            Err(cannot_follow("the other site was promoted by force"))
        }
        role => Err(conflict(format!(
            "the other site is not the primary: its role is {}",
            role.name()
        ))),
    }
}

fn respond(response: &SiteResponse) -> SiteBody {
    stream::iter([Ok(codec::encode(VERSION, response).into())]).boxed()
}

/// Fails before the response begins if the first bytes are unavailable, so that the caller tries another node.
async fn respond_with_bytes(mut bytes: SiteBody) -> Result<SiteBody, HubError> {
    match bytes.next().await {
        Some(Err(error)) if error.kind() != io::ErrorKind::NotFound => {
            Err(HubError::unavailable(&error.to_string()))
        }
        // An empty block. Its stream has ended, and must not be polled again.
        None => Ok(respond(&SiteResponse::File)),
        first => {
            let chunks = file::encode(stream::iter(first).chain(bytes));
            Ok(respond(&SiteResponse::File).chain(chunks).boxed())
        }
    }
}
