//! Reads a series in pages, the newest first.
//!
//! A page can end at any event. Its oldest step may be incomplete, so that step travels in the cursor, and the next page
//! continues it. Each point is therefore returned once, with the value that a single scan would give.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use roost_model::document::HistorySettings;
use roost_model::telemetry::{EventQuery, ScanSummary, Series};
use roost_model::{ByteSize, Identity};
use roost_service::HistoryRange;
use roost_service::prelude::*;

use super::parameters;
use crate::call::Call;
use crate::error::ApiError;

/// The events and bytes that the first page reads. It is small, so that a client has points to show soon.
const FIRST_PAGE: (u32, ByteSize) = (2500, ByteSize::mebibytes(32));
const LATER_PAGE: (u32, ByteSize) = (20_000, ByteSize::mebibytes(128));

/// Returns the page at the request's cursor, and the cursor of the next one.
pub(super) async fn read(
    call: &Call,
    identity: &Identity,
    times: HistoryRange,
    mut series: Series,
    max_events: u32,
) -> Result<(Series, ScanSummary, Option<String>), ApiError> {
    let mut queries = call.hub().history_queries(identity, times).await?;
    let (events, bytes) = if let Some(cursor) = call.query.get("cursor")? {
        (queries, series) = resume(queries, series, cursor).ok_or_else(|| {
            ApiError::invalid(
                "cursor must come from a page with the same device, field, from, to and step",
            )
        })?;
        LATER_PAGE
    } else {
        FIRST_PAGE
    };
    let Some((query, older)) = queries.split_first() else {
        return Ok((series, ScanSummary::default(), None));
    };
    let limits = HistorySettings {
        max_events_per_query: events.min(max_events),
        max_bytes_per_query: bytes,
    };
    let (mut series, scan) = call
        .hub()
        .history_series_page(query, series, limits)
        .await?;
    let position = query
        .cursor(&scan)
        .or_else(|| older.iter().find_map(EventQuery::first_cursor));
    let cursor = position.map(|position| {
        let step = URL_SAFE_NO_PAD.encode(series.take_oldest_step());
        format!("{position}.{step}")
    });
    Ok((series, scan, cursor))
}

fn resume(
    queries: Vec<EventQuery>,
    empty: Series,
    cursor: &str,
) -> Option<(Vec<EventQuery>, Series)> {
    let (position, step) = cursor.rsplit_once('.')?;
    let series = empty.resume(&URL_SAFE_NO_PAD.decode(step).ok()?)?;
    Some((parameters::resume(queries, position)?, series))
}
