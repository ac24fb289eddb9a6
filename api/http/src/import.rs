//! Streaming import: reads `devices.txt` lines and responds with report lines.
//!
//! ```text
//!  request body ─ feed (the server's thread) ─► chunks ─► work (the hub's threads) ─► Importer
//!  answer       ◄─────────── reports, bounded ◄───────────┘ progress, errors, result
//! ```
//!
//! The response starts while the request is still being sent. If a client reads only after sending everything, errors
//! beyond the first few thousand are counted instead of listed.

mod authentication;
mod feed;
mod lines;
mod logins;
mod new_keys;
mod options;
mod parsed_line;
mod preview;
mod reader;
mod removed_tags;
mod report;
mod rollback;
mod similar_tags;
mod work;

use std::convert::Infallible;

use actix_web::web::{self, Bytes};
use futures::{Stream, stream};
use roost_service::prelude::*;
use tokio::sync::mpsc;

use crate::audit::Record;
use crate::call::Call;
use crate::error::ApiError;
use crate::login_guard::LoginGuard;
pub(crate) use logins::PendingLogins;
use options::ImportParams;
pub(crate) use options::Options;
pub(crate) use parsed_line::{ParsedLine, operation, resolve_line};
pub(crate) use reader::{Content, Item, Reader};
use report::Reports;

/// The number of request body chunks buffered ahead of the import task.
const BUFFERED_CHUNKS: usize = 16;

/// Starts an import or its dry run, and returns the response body.
///
/// Errors: ServiceUnavailable before the cluster is formed, and GenericConflict if generations cannot be kept yet.
pub(crate) fn start(
    call: &Call,
    payload: web::Payload,
    options: Options,
) -> Result<impl Stream<Item = Result<Bytes, Infallible>> + use<>, ApiError> {
    let hub = call.hub();
    let (reports, receiver) = Reports::new();
    // A dry run submits nothing to the importer, but is refused whenever the import would be.
    let importer = if options.keep_generations {
        hub.importer_keeping_generations(reports.on_failure())?
    } else {
        hub.importer(reports.on_failure())?
    };
    let (send, chunks) = mpsc::channel(BUFFERED_CHUNKS);
    let shutdown = call.shutdown().clone();
    if options.is_buffered {
        let slots = (
            call.buffered_imports().clone(),
            call.edge().cluster_hub().id(),
        );
        actix_web::rt::spawn(feed::run_buffered(payload, slots, send, shutdown));
    } else {
        actix_web::rt::spawn(feed::run(payload, send, shutdown));
    }
    let params = ImportParams {
        caller: call.caller(),
        guard: LoginGuard::for_call(call),
        options,
    };
    let receiver = if params.options.is_dry_run {
        let (response, receiver) = mpsc::channel(preview::BUFFERED_CHUNKS);
        hub.spawn(preview::run(chunks, response, hub.clone(), params));
        receiver
    } else {
        let record = Record::take(&call.request);
        hub.spawn(work::run(
            chunks,
            importer,
            reports,
            hub.clone(),
            params,
            record,
        ));
        receiver
    };
    Ok(stream::unfold(receiver, |mut receiver| async move {
        let line = receiver.recv().await?;
        Some((Ok(line), receiver))
    }))
}
