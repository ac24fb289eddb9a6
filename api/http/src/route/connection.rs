//! `/devices/{id}/connection`: connection diagnostics of devices and modules.

use roost_actors::client::{ConnectionView, SessionView};
use roost_actors::{Trouble, TroubleKind};
use roost_admin::monitor::{
    ConnectionEnding, ConnectionRecord, ConnectionSession, ConnectionTrouble, SessionAuthentication,
};
use roost_edge::Protocol;
use roost_model::history::{self, CloseCauses, ConnectionEnd};
use roost_model::plain::is_plain;
use roost_model::{AuthKind, AuthScope, DetachReason, Ending, Identity, Timestamp};
use roost_monitor::DiagnosticsExt as _;
use serde::Serialize;

use crate::call::Call;
use crate::error::ApiError;
use crate::respond::{self, HandlerResult};

/// The connection state of an identity, the same at every node. It takes some seconds to reflect a node's failure.
// Extends `roost_admin::monitor::Connection`, which cannot gain fields.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(rename_all = "camelCase")]
pub(crate) struct Connection {
    device_id: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    module_id: Option<String>,
    /// `Connected` or `Disconnected`. A plain MQTT device is connected while any of its clients is.
    connection_state: String,
    /// When the state last changed. A connection that takes over from an open one does not change it.
    connection_state_updated_time: String,
    /// The last connect or message.
    last_activity_time: String,
    /// The current connection.
    session: Option<ConnectionSession>,
    last_disconnect: Option<LastDisconnect>,
    /// The failures of the last day, the latest first. Each node reports what it has seen since it started.
    trouble: Vec<ConnectionTrouble>,
    /// The last 20 connections, the latest first.
    history: Vec<ConnectionHistoryEntry>,
}

/// How the last connection ended.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(rename_all = "camelCase")]
pub(crate) struct LastDisconnect {
    #[serde(flatten)]
    ending: ConnectionEnding,
    /// Why it was closed, if there is more detail than `reason`.
    #[serde(skip_serializing_if = "Option::is_none")]
    cause: Option<String>,
}

/// One of the last connections.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(rename_all = "camelCase")]
pub(crate) struct ConnectionHistoryEntry {
    #[serde(flatten)]
    record: ConnectionRecord,
    /// Why it was closed, if there is more detail than `reason`.
    #[serde(skip_serializing_if = "Option::is_none")]
    cause: Option<String>,
}

/// Shows whether a device is connected, since when, where, how its last 20 connections ended, and its recent errors.
/// Roost extension.
#[cfg_attr(test, utoipa::path(get, path = "/devices/{id}/connection", operation_id = "getDeviceConnection",
    responses((status = 200, body = Connection), (status = 404))))]
pub(crate) async fn device(call: Call) -> HandlerResult {
    let identity = call.device()?;
    connection_response(&call, &identity).await
}

/// Shows whether a module is connected, since when, where, how its last 20 connections ended, and its recent errors.
/// Roost extension.
#[cfg_attr(test, utoipa::path(get, path = "/devices/{id}/modules/{mid}/connection",
    operation_id = "getModuleConnection",
    responses((status = 200, body = Connection), (status = 404))))]
pub(crate) async fn module(call: Call) -> HandlerResult {
    let identity = call.module()?;
    connection_response(&call, &identity).await
}

async fn connection_response(call: &Call, identity: &Identity) -> HandlerResult {
    let mut view = call.hub().connection(identity).await?;
    let mut troubles = call.hub().troubles(identity).await?;
    let mut history = call.hub().connection_history(identity).await?;
    let causes = call.hub().close_causes(identity).await?;
    correct_ends(call, &mut history, &causes).await;
    update_from_history(&mut view, &history);
    if let Some(own) = call.own.get(&identity.device) {
        troubles.retain(|it| it.first_at >= own.start());
        history.retain(|it| it.from >= own.start());
        view.last_ending
            .take_if(|_| history.iter().all(|it| disconnect_info(it).is_none()));
    }
    let cause = |entry: &history::Connection| causes.get(&entry.epoch).cloned();
    let last_ended = history
        .iter()
        .rev()
        .filter_map(|entry| Some((entry, disconnect_info(entry)?)))
        .max_by_key(|(_, (at, _))| *at);
    if view.session.is_none() && history.iter().any(|entry| entry.client.is_some()) {
        if let Some((connection, (at, ending))) = last_ended {
            view.changed_at = view.changed_at.max(at);
            view.last_activity_at = view.last_activity_at.max(connection.from);
            view.last_ending = Some(ending);
        }
        add_clients(call, identity, &mut view).await?;
    }
    let state = if view.session.is_some() {
        "Connected"
    } else {
        "Disconnected"
    };
    respond::document(&Connection {
        device_id: identity.device.to_string(),
        module_id: identity.module.as_ref().map(ToString::to_string),
        connection_state: state.to_owned(),
        connection_state_updated_time: view.changed_at.to_iso(),
        last_activity_time: view.last_activity_at.to_iso(),
        session: view.session.as_ref().map(session),
        last_disconnect: view.last_ending.map(|ending| LastDisconnect {
            ending: ConnectionEnding {
                reason: ending.reason.name().to_owned(),
                node: ending.node.get(),
            },
            cause: last_ended.and_then(|(connection, _)| cause(connection)),
        }),
        trouble: troubles.into_iter().map(trouble_document).collect(),
        history: history
            .iter()
            .map(|entry| ConnectionHistoryEntry {
                record: entry.into(),
                cause: cause(entry),
            })
            .collect(),
    })
}

/// Corrects the ends that the leader has recorded without knowing that the connection was already gone.
async fn correct_ends(call: &Call, history: &mut [history::Connection], causes: &CloseCauses) {
    let is_uncertain = |connection: &history::Connection| {
        matches!(
            connection.end,
            Some((
                _,
                ConnectionEnd::Replaced(..) | ConnectionEnd::Detached(DetachReason::GraceExpired)
            ))
        )
    };
    if !history.iter().any(is_uncertain) {
        return;
    }
    let outages = roost_monitor::cluster_history(call.edge()).await;
    for connection in history {
        if let Some(at) = outages.node_lost_at(connection) {
            connection.end = Some((at, ConnectionEnd::Detached(DetachReason::NodeLost)));
        } else if let Some((at, ConnectionEnd::Replaced(..))) = connection.end
            && causes.contains_key(&connection.epoch)
        {
            // The hub had closed it, and the device was back before the detach was stored.
            connection.end = Some((at, ConnectionEnd::Detached(DetachReason::Lost)));
        }
    }
}

/// Makes the state agree with the corrected history: a connection that follows a lost one begins a new state.
fn update_from_history(view: &mut ConnectionView, history: &[history::Connection]) {
    let mut successor_from = None;
    for connection in history.iter().filter(|entry| entry.client.is_none()) {
        if let Some((_, ending)) = disconnect_info(connection) {
            view.last_ending = Some(ending);
            if let Some(from) = successor_from.filter(|_| view.session.is_some()) {
                view.changed_at = view.changed_at.max(from);
            }
            return;
        }
        successor_from = Some(connection.from);
    }
}

/// Returns when and how a connection ended, unless it is open or was replaced.
fn disconnect_info(connection: &history::Connection) -> Option<(Timestamp, Ending)> {
    let Some((at, ConnectionEnd::Detached(reason))) = connection.end else {
        return None;
    };
    let node = connection.node;
    Some((at, Ending { reason, node }))
}

/// Reports the oldest client connection of a plain MQTT device as the device's own. Each client is stored as a module.
async fn add_clients(
    call: &Call,
    identity: &Identity,
    view: &mut ConnectionView,
) -> Result<(), ApiError> {
    let mut modules = call.hub().modules(identity).await?;
    modules.retain(|module| module.connected);
    modules.sort_by_key(|module| module.record.connection_state_updated_at);
    for module in modules {
        view.last_activity_at = view.last_activity_at.max(module.record.last_activity_at);
        // The module is gone if its client has just disconnected.
        if view.session.is_none()
            && let Ok(client) = call.hub().connection(&module.record.identity).await
            && let Some(session) = client.session.filter(|entry| is_plain(entry.protocol))
        {
            view.session = Some(session);
            view.changed_at = client.changed_at;
        }
    }
    Ok(())
}

fn session(session: &SessionView) -> ConnectionSession {
    let scope = match session.auth.scope {
        AuthScope::Hub => "hub",
        AuthScope::Device => "device",
        AuthScope::Module => "module",
    };
    let kind = match session.auth.kind {
        AuthKind::Sas => "sas",
        AuthKind::X509 => "x509",
    };
    ConnectionSession {
        node: session.node.get(),
        protocol: Protocol::from_code(session.protocol).map(|protocol| protocol.name().to_owned()),
        authentication: SessionAuthentication {
            scope: scope.to_owned(),
            kind: kind.to_owned(),
        },
        expires_time: session.expires_at.map(|at| at.to_iso()),
    }
}

fn trouble_document(trouble: Trouble) -> ConnectionTrouble {
    let kind = match trouble.kind {
        TroubleKind::ConnectionRefused => "connectionRefused",
        TroubleKind::MessageRefused => "messageRefused",
        TroubleKind::RequestRefused => "requestRefused",
        TroubleKind::TakenOver => "takenOver",
    };
    ConnectionTrouble {
        kind: kind.to_owned(),
        error_code: trouble.code,
        reason: trouble.reason,
        count: trouble.count,
        count_last_minute: trouble.last_minute,
        first_time: trouble.first_at.to_iso(),
        last_time: trouble.last_at.to_iso(),
        tracking_id: trouble.tracking_id,
    }
}
