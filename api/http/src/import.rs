//! A stream of `devices.txt` lines in, a stream of report lines out.
//!
//! ```text
//!  request body ─ feed (the server's thread) ─► chunks ─► work (the hub's threads) ─► Importer
//!  answer       ◄─────────── reports, bounded ◄───────────┘ progress, errors, result
//! ```
//!
//! The answer begins while the request is still being sent. A client that reads only after it has sent
//! everything loses nothing but errors beyond the first thousands, which are counted instead.

mod feed;
mod lines;
mod logins;
mod new_keys;
mod reader;
mod report;
mod work;

use std::convert::Infallible;

use actix_web::web::{self, Bytes};
use futures::{Stream, stream};
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use crate::audit::Record;
use crate::call::Call;
use crate::error::ApiError;
pub(crate) use logins::PendingLogins;
pub(crate) use reader::{Content, Item, Reader};
use report::Reports;
use work::Order;
pub(crate) use work::operation;

/// Parts of the request body that wait to be worked on.
const CHUNKS: usize = 16;

/// Starts an import; gives the answer's body.
///
/// Errors: ServiceUnavailable before the cluster is formed.
pub(crate) fn start(
    call: &Call,
    payload: web::Payload,
    first_line: u64,
    shutdown: CancellationToken,
) -> Result<impl Stream<Item = Result<Bytes, Infallible>> + use<>, ApiError> {
    let hub = call.hub();
    let (reports, told) = Reports::new();
    let importer = hub.importer(reports.on_failure())?;
    let (send, chunks) = mpsc::channel(CHUNKS);
    actix_web::rt::spawn(feed::run(payload, send, shutdown));
    let order = Order {
        caller: call.caller(),
        record: Record::take(&call.request),
        first_line,
    };
    hub.spawn(work::run(chunks, importer, reports, hub.clone(), order));
    Ok(stream::unfold(told, |mut told| async move {
        let line = told.recv().await?;
        Some((Ok(line), told))
    }))
}
