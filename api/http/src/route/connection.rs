//! `/devices/{id}/connection`: connection diagnostics of devices and modules.

use roost_actors::client::SessionView;
use roost_actors::{Trouble, TroubleKind};
use roost_admin::monitor::{
    Connection, ConnectionEnding, ConnectionRecord, ConnectionSession, ConnectionTrouble,
    SessionAuthentication,
};
use roost_edge::Protocol;
use roost_model::{AuthKind, AuthScope, Identity};

use crate::call::Call;
#[cfg(test)]
use crate::dto::ErrorBody;
use crate::respond::{self, Answer};

/// Shows whether a device is connected, since when, where, how its last 20 connections ended, and what went wrong.
/// Roost's own.
#[cfg_attr(test, utoipa::path(get, path = "/devices/{id}/connection", tag = "registry",
    operation_id = "getDeviceConnection",
    params(("id" = String, Path, description = "Device id, case-sensitive")),
    responses(
        (status = 200, body = Connection),
        (status = 400, body = ErrorBody), (status = 401, body = ErrorBody),
        (status = 404, body = ErrorBody))))]
pub(crate) async fn device(call: Call) -> Answer {
    let identity = call.device()?;
    connection_response(&call, &identity).await
}

/// Shows whether a module is connected, since when, where, how its last 20 connections ended, and what went wrong.
/// Roost's own.
#[cfg_attr(test, utoipa::path(get, path = "/devices/{id}/modules/{mid}/connection", tag = "registry",
    operation_id = "getModuleConnection",
    params(
        ("id" = String, Path, description = "Device id, case-sensitive"),
        ("mid" = String, Path, description = "Module id, case-sensitive")),
    responses(
        (status = 200, body = Connection),
        (status = 400, body = ErrorBody), (status = 401, body = ErrorBody),
        (status = 404, body = ErrorBody))))]
pub(crate) async fn module(call: Call) -> Answer {
    let identity = call.module()?;
    connection_response(&call, &identity).await
}

async fn connection_response(call: &Call, identity: &Identity) -> Answer {
    let view = call.hub().connection(identity).await?;
    let troubles = call.hub().troubles(identity).await?;
    let history = call.hub().connection_history(identity).await?;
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
        last_disconnect: view.last_ending.map(|ending| ConnectionEnding {
            reason: ending.reason.name().to_owned(),
            node: ending.node.get(),
        }),
        trouble: troubles.into_iter().map(trouble).collect(),
        history: history.iter().map(ConnectionRecord::from).collect(),
    })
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

fn trouble(trouble: Trouble) -> ConnectionTrouble {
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
