//! Formats an identity's connection, errors and history as text.

use roost::output::Table;
use roost_admin::monitor::{Connection, ConnectionRecord, ConnectionTrouble};

use crate::style;

/// Formats the connection state, as in `Connected since … at node 2 over mqtt (sas of the device)`.
pub(super) fn connection_line(connection: &Connection) -> String {
    let mut line = connection.connection_state.clone();
    let since = &connection.connection_state_updated_time;
    if !since.starts_with(style::NEVER) {
        line.push_str(&format!(" since {}", style::time(since)));
    }
    if let Some(session) = &connection.session {
        line.push_str(&format!(" at node {}", session.node));
        if let Some(protocol) = &session.protocol {
            line.push_str(&format!(" over {protocol}"));
        }
        let credential = &session.authentication;
        // The API reports a plain client's password as a module's token that never expires.
        if credential.kind == "sas"
            && credential.scope == "module"
            && session.expires_time.is_none()
        {
            line.push_str(" (password of the device)");
        } else {
            line.push_str(&format!(
                " ({} of the {})",
                credential.kind, credential.scope
            ));
        }
    }
    line
}

/// Formats the last disconnect, as in `lost at node 2`. Returns an empty string if there was none.
pub(super) fn disconnect_line(connection: &Connection) -> String {
    let disconnect = connection.last_disconnect.as_ref();
    disconnect.map_or_else(String::new, |disconnect| {
        format!("{} at node {}", disconnect.reason, disconnect.node)
    })
}

/// Formats a recent error, as in `taken over 400 times in the last minute: two clients use this id`, or
/// `connection refused 3 times, last at …: the token's signature is wrong (401003)`.
pub(super) fn error_line(trouble: &ConnectionTrouble) -> String {
    let count = times(trouble.count);
    let last = style::time(&trouble.last_time);
    let label = match trouble.kind.as_str() {
        "takenOver" if trouble.count_last_minute > 1 => {
            let count = times(trouble.count_last_minute);
            return format!("taken over {count} in the last minute: two clients use this id");
        }
        "takenOver" => {
            return format!("taken over {count}, last at {last}: two clients used this id");
        }
        "connectionRefused" => "connection refused",
        "messageRefused" => "message refused",
        "requestRefused" => "request refused",
        other => other,
    };
    let tracking = trouble.tracking_id.as_ref();
    let tracking = tracking.map_or_else(String::new, |id| format!(", tracking id {id}"));
    format!(
        "{label} {count}, last at {last}: {} ({}{tracking})",
        trouble.reason, trouble.error_code
    )
}

fn times(count: u32) -> String {
    match count {
        1 => "once".to_owned(),
        count => format!("{count} times"),
    }
}

/// Returns a table of the connections, newest first.
pub(super) fn history_table(history: &[ConnectionRecord]) -> Table {
    let mut table = Table::new([
        "from",
        "to",
        "node",
        "address",
        "protocol",
        "credential",
        "end",
    ]);
    for record in history {
        let credential = &record.authentication;
        table.row([
            whole_seconds(&record.connected_time),
            record
                .disconnected_time
                .as_deref()
                .map_or("now".to_owned(), whole_seconds),
            record.node.to_string(),
            record.peer.as_deref().unwrap_or("-").to_owned(),
            match &record.client_id {
                Some(client) => format!("{} as {client}", record.protocol),
                None => record.protocol.clone(),
            },
            match &credential.name {
                Some(name) => format!("{} {name}", credential.kind),
                None => credential.kind.clone(),
            },
            end_reason(record),
        ]);
    }
    table
}

fn end_reason(record: &ConnectionRecord) -> String {
    let Some(successor) = &record.replaced_by else {
        return record.reason.clone().unwrap_or_default();
    };
    let peer = successor.peer.as_deref().unwrap_or("a client");
    format!("taken over by {peer} at node {}", successor.node)
}

/// Strips the fractional seconds from a UTC time, to keep the table narrow.
fn whole_seconds(time: &str) -> String {
    time.split_once('.')
        .map_or(time.to_owned(), |(whole, _)| format!("{whole}Z"))
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    const AT: &str = "2026-11-25T08:00:00.0000000Z";

    #[test]
    fn a_connection_is_described_in_one_line() {
        let mut connection: Connection = from_value(json!({
            "deviceId": "d", "connectionState": "Connected", "connectionStateUpdatedTime": AT, "lastActivityTime": AT,
            "session": {"node": 2, "protocol": "mqtt", "authentication": {"scope": "device", "type": "sas"}},
            "lastDisconnect": {"reason": "lost", "node": 3}, "trouble": [], "history": [],
        }))
        .unwrap();
        assert_eq!(
            connection_line(&connection),
            format!("Connected since {AT} at node 2 over mqtt (sas of the device)")
        );
        connection.session.as_mut().unwrap().authentication.scope = "module".to_owned();
        assert!(connection_line(&connection).ends_with("(password of the device)"));
        connection.session.as_mut().unwrap().expires_time = Some(AT.to_owned());
        assert!(connection_line(&connection).ends_with("(sas of the module)"));
        assert_eq!(disconnect_line(&connection), "lost at node 3");
        connection.connection_state = "Disconnected".to_owned();
        connection.connection_state_updated_time = "0001-01-01T00:00:00".to_owned();
        connection.session = None;
        connection.last_disconnect = None;
        assert_eq!(connection_line(&connection), "Disconnected");
        assert_eq!(disconnect_line(&connection), "");
    }

    #[test]
    fn connection_errors_are_described() {
        let takeover = |last_minute: u32| {
            json!({"kind": "takenOver", "errorCode": 400027, "reason": "another client",
                "count": 1200, "countLastMinute": last_minute, "firstTime": AT, "lastTime": AT})
        };
        let refused = json!({"kind": "messageRefused", "errorCode": 413001, "reason": "too large",
            "count": 1, "countLastMinute": 0, "firstTime": AT, "lastTime": AT, "trackingId": "t"});
        assert_eq!(
            [takeover(400), takeover(0), refused]
                .map(|error| error_line(&from_value(error).unwrap())),
            [
                "taken over 400 times in the last minute: two clients use this id".to_owned(),
                format!("taken over 1200 times, last at {AT}: two clients used this id"),
                format!("message refused once, last at {AT}: too large (413001, tracking id t)"),
            ]
        );
    }

    #[test]
    fn the_history_shows_the_replacing_client() {
        let history: Vec<ConnectionRecord> = from_value(json!([
            {"connectedTime": AT, "node": 2, "protocol": "amqp", "peer": "10.0.0.9:2",
                "authentication": {"type": "policy", "name": "device"}},
            {"connectedTime": AT, "disconnectedTime": AT, "node": 1, "protocol": "mqtt",
                "authentication": {"type": "key"}, "reason": "replaced", "replacedBy": {"node": 2, "peer": "10.0.0.9:2"}},
        ]))
        .unwrap();
        let table = history_table(&history).to_string();
        let rows = table.lines().skip(1);
        let rows = Vec::from_iter(rows.map(|row| Vec::from_iter(row.split_whitespace()).join(" ")));
        assert_eq!(
            rows,
            [
                "2026-11-25T08:00:00Z now 2 10.0.0.9:2 amqp policy device",
                "2026-11-25T08:00:00Z 2026-11-25T08:00:00Z 1 - mqtt key taken over by 10.0.0.9:2 at node 2",
            ]
        );
    }
}
