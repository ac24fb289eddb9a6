//! The registry as a stream of `devices.txt` lines.
//!
//! Only a few chunks are buffered ahead of the socket. If the export fails, the connection is aborted, so that the
//! client cannot mistake a partial export for a complete one.

use std::collections::BTreeMap;

use actix_web::web::Bytes;
use futures::{Stream, StreamExt as _, stream};
use roost_actors::client::{ExportedIdentity, Exporter, HubClient};
use roost_model::DeviceId;
use roost_model::plain::{CLIENT_MODULE_OWNER, Login};
use tokio::sync::mpsc;

use crate::call::Caller;
use crate::dto::{Contents, ExportLine};
use crate::error::ApiError;
use crate::key_guard::KeyGuard;
use crate::{metrics, offload};

/// The number of response chunks buffered ahead of the socket.
const BUFFERED_CHUNKS: usize = 4;

/// How much is read before the response begins, if a hidden key can make the export fail. Up to here, a failure has a
/// status and a cause.
const CHECKED_BYTES: usize = 8 << 20;

/// The estimated size in bytes of a line without a twin.
const RECORD_BYTES: usize = 512;

/// Starts an export and returns the response body.
///
/// Errors: ServiceUnavailable before the cluster is formed, and those of [`KeyGuard::check_export`].
pub(crate) async fn start(
    hub: &HubClient,
    caller: Caller,
    contents: Contents,
    guard: KeyGuard,
) -> Result<impl Stream<Item = Result<Bytes, actix_web::Error>> + use<>, ApiError> {
    let exporter = hub.exporter()?;
    let (send, mut chunks) = mpsc::channel(BUFFERED_CHUNKS);
    let may_be_refused = contents.keys && guard.0.is_some();
    hub.spawn(run(hub.clone(), exporter, caller, contents, guard, send));
    let (mut checked, mut bytes) = (Vec::new(), 0);
    while may_be_refused
        && bytes < CHECKED_BYTES
        && let Some(chunk) = chunks.recv().await.transpose()?
    {
        bytes += chunk.len();
        checked.push(Ok(chunk));
    }
    let rest = stream::unfold(chunks, |mut chunks| async move {
        let chunk = chunks.recv().await?;
        Some((chunk.map_err(actix_web::Error::from), chunks))
    });
    Ok(stream::iter(checked).chain(rest))
}

async fn run(
    hub: HubClient,
    mut exporter: Exporter,
    caller: Caller,
    contents: Contents,
    guard: KeyGuard,
    chunks: mpsc::Sender<Result<Bytes, ApiError>>,
) {
    loop {
        let chunk = match caller.revalidate() {
            Ok(()) => next(&hub, &mut exporter, contents, &guard).await,
            Err(refusal) => Err(refusal.into()),
        };
        let Some(chunk) = chunk.transpose() else {
            return;
        };
        let is_last = chunk.is_err();
        if let Err(error) = &chunk {
            let hub = caller.hub_label();
            tracing::warn!(hub, tracking = error.tracking().id(), reason = %error, "an export ended early");
        }
        // Sending fails if the client has disconnected.
        if chunks.send(chunk).await.is_err() || is_last {
            return;
        }
    }
}

pub(crate) async fn next(
    hub: &HubClient,
    exporter: &mut Exporter,
    contents: Contents,
    guard: &KeyGuard,
) -> Result<Option<Bytes>, ApiError> {
    let Some(identities) = exporter.next().await? else {
        return Ok(None);
    };
    let devices = identities
        .iter()
        .map(|exported| exported.record.identity.device.clone());
    let logins = roost_broker::read_logins(hub, devices.collect()).await?;
    if contents.keys {
        guard.check_export(&identities).await?;
    }
    metrics::exported(identities.len());
    let twins = identities
        .iter()
        .filter_map(|exported| exported.twin.bytes());
    let size = twins.map(Bytes::len).sum::<usize>() + identities.len() * RECORD_BYTES;
    let lines = move || {
        lines(identities, logins, contents)
            .map(Bytes::from)
            .map_err(ApiError::internal)
    };
    offload::run(size, lines).await.map(Some)
}

/// Returns the lines of `devices.txt` for these identities, with keys, twins and the logins for plain MQTT.
///
/// # Errors
/// A twin cannot be written as JSON.
pub fn export_lines(
    identities: Vec<ExportedIdentity>,
    logins: BTreeMap<DeviceId, Login>,
) -> Result<Vec<u8>, serde_json::Error> {
    lines(
        identities,
        logins,
        Contents {
            keys: true,
            twins: true,
        },
    )
}

fn lines(
    identities: Vec<ExportedIdentity>,
    mut logins: BTreeMap<DeviceId, Login>,
    contents: Contents,
) -> Result<Vec<u8>, serde_json::Error> {
    let mut text = Vec::new();
    for identity in identities {
        let record = &identity.record;
        // Such a module represents one MQTT connection, and is deleted when that closes.
        if record.managed_by.as_deref() == Some(CLIENT_MODULE_OWNER) {
            continue;
        }
        let login = logins
            .remove(&record.identity.device)
            .filter(|_| !record.identity.is_module());
        ExportLine::new(identity, login, contents).write_to(&mut text)?;
    }
    Ok(text)
}
