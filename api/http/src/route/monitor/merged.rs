//! Serves records that are merged from several nodes or partitions, either as one page, or as server-sent events.
//!
//! ```text
//!  id: CURSOR      one for each record
//!  data: {…}
//!
//!  event: position after each batch, at the start, and every 15 seconds
//!  id: CURSOR
//!  data: {"cursor":…,"skipped":0,"more":false,"unavailable":[]}
//! ```
//!
//! The next batch is read only after the previous one has been written to the socket.

use std::convert::Infallible;
use std::fmt::Write as _;
use std::time::Duration;

use actix_web::HttpResponse;
use actix_web::http::header;
use actix_web::web::Bytes;
use futures::{StreamExt as _, stream};
use roost_admin::monitor::StreamPosition;
use roost_model::ErrorCode;
use roost_monitor::Batch;

use super::parameters::Parameters;
use crate::call::{Call, Caller};
use crate::error::ApiError;
use crate::respond::{self, HandlerResult};
use crate::{headers, metrics};

/// The idle time after which the position is sent: proxies drop silent connections.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(15);
/// The maximum number of records per batch.
const BATCH_RECORDS: usize = 500;

/// A reader whose records are JSON documents.
pub(super) trait Records: 'static {
    /// The field of a page that lists the records.
    const FIELD: &'static str;

    fn position(&mut self) -> StreamPosition;

    async fn read(&mut self, max: usize, wait: Duration) -> Result<Batch<String>, ApiError>;
}

pub(super) async fn serve<R: Records>(
    call: &Call,
    mut reader: R,
    parameters: &Parameters,
) -> HandlerResult {
    if headers::wants_event_stream(call.headers()) {
        return Ok(event_stream(call, reader));
    }
    let caller = call.caller();
    let batch = tokio::select! {
        batch = caller.while_authorized(reader.read(parameters.max, parameters.wait)) => batch??,
        () = call.shutdown().cancelled() => {
            return Err(ApiError::new(ErrorCode::ServiceUnavailable, "this node is shutting down"));
        }
    };
    let records: Vec<&str> = batch
        .entries
        .iter()
        .map(|(json, _)| json.as_str())
        .collect();
    let position = serde_json::to_string(&batch.position).map_err(ApiError::internal)?;
    // The records are JSON already; the fields of the position follow them in the same object.
    let fields = position.trim_start_matches('{');
    let page = format!("{{\"{}\":[{}],{fields}", R::FIELD, records.join(","));
    Ok(respond::json(page.into_bytes()))
}

fn event_stream<R: Records>(call: &Call, mut reader: R) -> HttpResponse {
    let first = format!("retry: 1000\n\n{}", position_event(&reader.position()));
    let state = Some((reader, call.caller(), metrics::stream_opened()));
    let rest = stream::unfold(state, |state| async move {
        let (mut reader, caller, open) = state?;
        Some(match next_events(&mut reader, &caller).await {
            Ok(text) => (text, Some((reader, caller, open))),
            // As at shutdown, the client reconnects.
            Err(_) if !caller.is_at_primary() => return None,
            Err(error) => (error_event(&caller, &error), None),
        })
    });
    let events = stream::iter([first]).chain(rest);
    let events = events.take_until(call.shutdown().clone().cancelled_owned());
    HttpResponse::Ok()
        .insert_header((header::CONTENT_TYPE, "text/event-stream; charset=utf-8"))
        .insert_header((header::CACHE_CONTROL, "no-store"))
        .streaming(events.map(|text| Ok::<_, Infallible>(Bytes::from(text))))
}

async fn next_events<R: Records>(reader: &mut R, caller: &Caller) -> Result<String, ApiError> {
    let read = caller.while_authorized(reader.read(BATCH_RECORDS, KEEP_ALIVE_INTERVAL));
    // The caller was authenticated earlier, so the error may reveal why its credential is no longer valid.
    let batch = read
        .await
        .map_err(|refusal| ApiError::new(refusal.code(), refusal.to_string()))??;
    let mut text = String::new();
    for (json, cursor) in &batch.entries {
        // Writing to a String can't fail. Compact JSON has no line break, so one `data` line is enough.
        let _ = write!(text, "id: {cursor}\ndata: {json}\n\n");
    }
    Ok(text + &position_event(&batch.position))
}

fn position_event(position: &StreamPosition) -> String {
    let data = serde_json::to_string(position).unwrap_or_default();
    format!("event: position\nid: {}\ndata: {data}\n\n", position.cursor)
}

fn error_event(caller: &Caller, error: &ApiError) -> String {
    let hub = caller.hub_label();
    let tracking = error.tracking().id();
    if error.code().status().is_server_error() {
        tracing::warn!(hub, tracking, reason = %error, "merged stream ended");
    } else {
        tracing::info!(hub, tracking, reason = %error, "merged stream ended");
    }
    format!("event: error\ndata: {}\n\n", error.body().to_json())
}
