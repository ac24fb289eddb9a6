//! `/admin/backup`: streams the parts of one hub's backup.

use std::convert::Infallible;

use actix_web::HttpResponse;
use actix_web::http::header::CONTENT_TYPE;
use actix_web::web::Bytes;
use futures::{StreamExt as _, stream};
use roost_cluster::BackupPart;
use roost_model::SequenceNumber;

use crate::call::Call;
use crate::dto::ErrorBody;
use crate::respond::Answer;

const PIECES: &str = "application/octet-stream";

/// Reads settings, policies, authorities and consumer groups for `roost backup`. Roost's own.
///
/// The body is a row of pieces, each behind its length (32 bits, little-endian). It is whole when an empty piece has
/// come.
#[utoipa::path(get, path = "/admin/backup/hub", tag = "admin", operation_id = "backUpHub",
    responses(
        (status = 200, content_type = PIECES), (status = 400, body = ErrorBody),
        (status = 401, body = ErrorBody), (status = 409, body = ErrorBody),
        (status = 503, body = ErrorBody)))]
pub(crate) async fn hub(call: Call) -> Answer {
    stream_part(&call, BackupPart::Hub).await
}

/// Reads the same with the hub's documents, home and addresses, which release 0.2 cannot read. Roost's own.
///
/// The body has pieces like that of `/admin/backup/hub`.
#[utoipa::path(get, path = "/admin/backup/record", tag = "admin", operation_id = "backUpRecord",
    responses(
        (status = 200, content_type = PIECES), (status = 400, body = ErrorBody),
        (status = 401, body = ErrorBody), (status = 409, body = ErrorBody),
        (status = 503, body = ErrorBody)))]
pub(crate) async fn record(call: Call) -> Answer {
    stream_part(&call, BackupPart::HubWithDocuments).await
}

/// Reads a partition without its events, as it is at one moment, for `roost backup`. Roost's own.
///
/// The body has pieces like that of `/admin/backup/hub`.
#[utoipa::path(get, path = "/admin/backup/partitions/{p}/rows", tag = "admin",
    operation_id = "backUpRows",
    params(("p" = u16, Path, description = "Number of the partition, from 0")),
    responses(
        (status = 200, content_type = PIECES), (status = 400, body = ErrorBody),
        (status = 401, body = ErrorBody), (status = 404, body = ErrorBody),
        (status = 409, body = ErrorBody), (status = 503, body = ErrorBody)))]
pub(crate) async fn rows(call: Call) -> Answer {
    stream_part(&call, BackupPart::Rows(call.partition()?)).await
}

/// Reads events of a partition as they are stored, for `roost backup`. Roost's own.
///
/// The body has pieces like that of `/admin/backup/hub`.
#[utoipa::path(get, path = "/admin/backup/partitions/{p}/events", tag = "admin",
    operation_id = "backUpEvents",
    params(("p" = u16, Path, description = "Number of the partition, from 0"),
        ("from" = Option<u64>, Query, description = "The first event of a stored batch; the oldest when absent"),
        ("to" = Option<u64>, Query, description = "The end of the stream, as its rows tell; no events when absent")),
    responses(
        (status = 200, content_type = PIECES), (status = 400, body = ErrorBody),
        (status = 401, body = ErrorBody), (status = 404, body = ErrorBody),
        (status = 409, body = ErrorBody), (status = 503, body = ErrorBody)))]
pub(crate) async fn events(call: Call) -> Answer {
    let number = |name| call.query.number(name, 0..=u64::MAX, 0).map(SequenceNumber);
    stream_part(
        &call,
        BackupPart::Events(call.partition()?, number("from")?..number("to")?),
    )
    .await
}

/// It breaks off when the caller's key is taken away.
async fn stream_part(call: &Call, part: BackupPart) -> Answer {
    let mut pieces = call.admin()?.backup(part).await?;
    let caller = call.caller();
    let body = stream::poll_fn(move |context| pieces.poll_recv(context))
        .take_while(move |_| std::future::ready(caller.revalidate().is_ok()))
        .flat_map(|piece| {
            // A piece fits a frame between nodes.
            let length = Bytes::copy_from_slice(&(piece.len() as u32).to_le_bytes());
            stream::iter(
                [length, piece]
                    .into_iter()
                    .filter(|bytes| !bytes.is_empty()),
            )
        });
    Ok(HttpResponse::Ok()
        .insert_header((CONTENT_TYPE, PIECES))
        .streaming(body.map(Ok::<_, Infallible>)))
}
