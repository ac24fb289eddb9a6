//! `/admin/backup`: streams the parts of one hub's backup.

use std::convert::Infallible;
use std::time::Duration;

use actix_web::HttpResponse;
use actix_web::http::header::CONTENT_TYPE;
use actix_web::web::Bytes;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use futures::{Stream, StreamExt as _, stream};
use roost_actors::HubClient;
use roost_admin::slot::ZSTD_CHUNKS_HEADER;
use roost_cluster::{BackupPart, Hub};
use roost_model::file::{FileContent, FilePiece};
use roost_model::{ErrorCode, PartitionId, SequenceNumber};
use roost_service::prelude::*;

use crate::call::Call;
use crate::error::ApiError;
use crate::respond::HandlerResult;

/// The response header with the level of the cluster that sends a part of a backup.
pub const LEVEL_HEADER: &str = "roost-level";
const OCTET_STREAM: &str = "application/octet-stream";
const MAX_HOLD_SECONDS: u64 = 600;

/// Reads settings, policies, CAs and consumer groups for `roost backup`. Roost extension.
///
/// The body is a sequence of chunks, each prefixed with its length (32 bits, little-endian). An empty chunk marks it as
/// complete. If the request has `roost-chunk-encoding: zstd`, so has the response, and each chunk but
/// the empty one is a zstd frame. The response header `roost-level` has the cluster's level.
#[cfg_attr(test, utoipa::path(get, path = "/admin/backup/hub", operation_id = "backUpHub",
    responses((status = 200, content_type = OCTET_STREAM), (status = 409), (status = 503))))]
pub(crate) async fn hub(call: Call) -> HandlerResult {
    stream_part(&call, BackupPart::Hub).await
}

/// Reads the same record as `/admin/backup/hub`, with the hub's documents, home and addresses.
/// Roost extension.
///
/// The body is framed like that of `/admin/backup/hub`.
#[cfg_attr(test, utoipa::path(get, path = "/admin/backup/record", operation_id = "backUpRecord",
    params(
        ("origin" = Option<bool>, Query,
            description = "With `lineage`: use a standby's replicated time, and include the site's role"),
        ("lineage" = Option<bool>, Query,
            description = "Enables `origin`. The hub's id and ancestry are always included")),
    responses((status = 200, content_type = OCTET_STREAM), (status = 409), (status = 503))))]
pub(crate) async fn record(call: Call) -> HandlerResult {
    let hub = call.edge().cluster_hub().clone();
    let has_origin = call.query.flag("lineage")? && call.query.flag("origin")?;
    if has_origin && (hub.site().peer.is_some() || !hub.site_role().is_primary()) {
        let read = Box::pin(async move { hub.record_with_origin().await });
        let read = call.on_cluster(|_| read).await?;
        let mut pieces = read
            .map_err(|error| ApiError::new(ErrorCode::ServiceUnavailable, error.to_string()))?
            .to_pieces();
        pieces.push(Bytes::new());
        return Ok(respond(&call, stream::iter(pieces)));
    }
    stream_part(&call, BackupPart::HubWithDocuments).await
}

/// Reads a consistent snapshot of a partition without its events, for `roost backup`. Roost extension.
///
/// The body is framed like that of `/admin/backup/hub`.
#[cfg_attr(test, utoipa::path(get, path = "/admin/backup/partitions/{p}/rows", operation_id = "backUpRows",
    params(
        ("noEventIndex" = Option<bool>, Query,
            description = "Omit the index of events"),
        ("exact" = Option<bool>, Query, description = "Include the indexes, so that the log can be replayed")),
    responses((status = 200, content_type = OCTET_STREAM), (status = 404), (status = 409), (status = 503))))]
pub(crate) async fn rows(call: Call) -> HandlerResult {
    let partition = call.partition()?;
    let is_exact = call.query.flag("exact")?;
    let has_event_index = !call.query.flag("noEventIndex")?;
    if has_event_index && !is_exact {
        return stream_part(&call, BackupPart::Rows(partition)).await;
    }
    let hub = call.edge().cluster_hub().clone();
    let read = Box::pin(async move {
        if has_event_index {
            hub.base_rows(partition).await
        } else {
            hub.rows_without_event_index(partition, is_exact).await
        }
    });
    let mut pieces = call.on_cluster(|_| read).await??;
    Ok(respond_in_background(
        &call,
        stream::poll_fn(move |context| pieces.poll_recv(context)),
    ))
}

/// Reads events of a partition as they are stored, for `roost backup`. Roost extension.
///
/// The body is framed like that of `/admin/backup/hub`.
#[cfg_attr(test, utoipa::path(get, path = "/admin/backup/partitions/{p}/events", operation_id = "backUpEvents",
    params(
        ("packs" = Option<bool>, Query, description = "Send packs of events as they are stored"),
        ("from" = Option<u64>, Query, description = "The first event of a stored batch; the oldest when absent"),
        ("to" = Option<u64>, Query,
            description = "The end of the stream, as recorded in the snapshot; no events when absent")),
    responses((status = 200, content_type = OCTET_STREAM), (status = 404), (status = 409), (status = 503))))]
pub(crate) async fn events(call: Call) -> HandlerResult {
    let number = |name| call.query.number(name, 0..=u64::MAX, 0).map(SequenceNumber);
    let (end, accepts_packs) = (number("to")?, call.query.flag("packs")?);
    let part = BackupPart::Events(call.partition()?, number("from")?..end);
    if accepts_packs {
        return stream_part(&call, part).await;
    }
    let pages = stream::unfold(
        call.admin().backup(part).await?,
        move |mut pages| async move { Some((Hub::unpack_page(pages.recv().await?, end).await?, pages)) },
    );
    Ok(respond_in_background(&call, pages))
}

/// Reads the contents of the files that a partition's snapshot refers to, for `roost backup`. Roost extension.
///
/// The body is framed like that of `/admin/backup/hub`.
#[cfg_attr(test, utoipa::path(get, path = "/admin/backup/partitions/{p}/files", operation_id = "backUpFiles",
    params(("contents" = Option<String>, Query, description = "The files' contents, 56 bytes each, in base64url")),
    responses((status = 200, content_type = OCTET_STREAM), (status = 404), (status = 503))))]
pub(crate) async fn files(call: Call) -> HandlerResult {
    let partition = call.partition()?;
    let hub = call.hub().clone();
    let listed = URL_SAFE_NO_PAD.decode(call.query.get("contents")?.unwrap_or_default());
    let contents = listed.ok().and_then(|bytes| {
        let each = bytes.chunks(FileContent::LEN).map(FileContent::from_bytes);
        each.collect::<Option<Vec<_>>>()
    });
    let contents = contents.ok_or_else(|| {
        ApiError::invalid("invalid contents: expected 56 bytes for each file, in base64url")
    })?;
    let pieces =
        stream::iter(contents).flat_map(move |content| file_pieces(&hub, partition, content));
    let pieces = pieces
        .map(|piece| piece.encode())
        .chain(stream::iter([Bytes::new()]));
    Ok(respond_in_background(&call, pieces))
}

/// Keeps the bytes of deleted and replaced files on the nodes while `roost backup` runs. Roost extension.
#[cfg_attr(test, utoipa::path(post, path = "/admin/backup/hold", operation_id = "holdFiles",
    params(
        ("id" = Option<u64>, Query, description = "Chosen by the caller; another call replaces the hold"),
        ("seconds" = Option<u64>, Query, description = "At most 600; 0 ends the hold")),
    responses((status = 204))))]
pub(crate) async fn hold(call: Call) -> HandlerResult {
    let id = call.query.number("id", 0..=u64::MAX, 0)?;
    let seconds = call.query.number("seconds", 0..=MAX_HOLD_SECONDS, 0)?;
    call.hub()
        .hold_files(id, Duration::from_secs(seconds))
        .await;
    Ok(HttpResponse::NoContent().finish())
}

fn file_pieces(
    hub: &HubClient,
    partition: PartitionId,
    content: FileContent,
) -> impl Stream<Item = FilePiece> + use<> {
    let export = hub.export_file(partition, content);
    let export =
        export.unwrap_or_else(|error| stream::iter([Err(std::io::Error::other(error))]).boxed());
    let rest = stream::unfold(Some(export), async |export| {
        let mut export = export?;
        Some(match export.next().await {
            Some(Ok(bytes)) => (FilePiece::Bytes(bytes), Some(export)),
            Some(Err(error)) => (FilePiece::Unreadable(error.to_string()), None),
            None => (FilePiece::End, None),
        })
    });
    stream::iter([FilePiece::Begin(content)]).chain(rest)
}

async fn stream_part(call: &Call, part: BackupPart) -> HandlerResult {
    let mut pieces = call.admin().backup(part).await?;
    Ok(respond_in_background(
        call,
        stream::poll_fn(move |context| pieces.poll_recv(context)),
    ))
}

/// Streams length-prefixed chunks. The body ends early if the caller's key is revoked.
pub(super) fn respond(call: &Call, pieces: impl Stream<Item = Bytes> + 'static) -> HttpResponse {
    stream_chunks(call, pieces.boxed_local(), false)
}

/// Like [`respond`], but compresses at a low priority.
fn respond_in_background(call: &Call, pieces: impl Stream<Item = Bytes> + 'static) -> HttpResponse {
    stream_chunks(call, pieces.boxed_local(), true)
}

fn stream_chunks(
    call: &Call,
    mut pieces: stream::LocalBoxStream<'static, Bytes>,
    is_bulk: bool,
) -> HttpResponse {
    let mut response = HttpResponse::Ok();
    response.insert_header((LEVEL_HEADER, call.hub().level().to_string()));
    let (name, zstd) = ZSTD_CHUNKS_HEADER;
    if call.headers().get(name).is_some_and(|value| value == zstd) {
        response.insert_header(ZSTD_CHUNKS_HEADER);
        // A failure ends the body before its end marker.
        pieces = pieces
            .then(move |piece| Hub::compress_chunk(piece, is_bulk))
            .scan((), |_, piece| std::future::ready(piece))
            .boxed_local();
    }
    let caller = call.caller();
    let body = pieces
        .take_while(move |_| std::future::ready(caller.revalidate().is_ok()))
        .flat_map(|piece| {
            // The cast is safe, because a chunk fits in one frame between nodes.
            let length = Bytes::copy_from_slice(&(piece.len() as u32).to_le_bytes());
            stream::iter(
                [length, piece]
                    .into_iter()
                    .filter(|bytes| !bytes.is_empty()),
            )
        });
    response
        .insert_header((CONTENT_TYPE, OCTET_STREAM))
        .streaming(body.map(Ok::<_, Infallible>))
}
