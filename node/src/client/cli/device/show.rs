//! `roost device show`

use clap::Args;
use serde_json::Value;

use crate::client::cli::identity::IdentityArgs;
use crate::client::service::{KeyKind, ServiceClient, TargetArgs};
use crate::output::{Paint, one_line, pretty_json, say};

/// How the service writes a moment that never was.
const NEVER: &str = "0001-";

/// Show a device or module
#[derive(Debug, Args)]
pub(super) struct ShowArgs {
    #[command(flatten)]
    identity: IdentityArgs,

    /// Print the whole identity as JSON
    #[arg(long)]
    json: bool,

    #[command(flatten)]
    target: TargetArgs,
}

impl ShowArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.target.resolve()?)?;
        let identity = self.identity.identity();
        let mut device = client.identity(&identity).await?;
        let connection = client.connection(&identity).await?;
        if self.json {
            if let Some(document) = device.document.as_object_mut() {
                document.insert("connection".to_owned(), connection);
            }
            say!("{}", pretty_json(&device.document)?);
            return Ok(());
        }
        let connected = connection_line(&connection);
        let ended = ending_line(&connection);
        let troubles = trouble_lines(&connection);
        let paint = Paint::stdout();
        say!("{}", paint.strong(&identity));
        let mut lines = vec![
            ("status", device.text("status")),
            ("reason", device.text("statusReason")),
            ("connection", connected.as_str()),
        ];
        lines.extend(troubles.iter().map(|line| ("trouble", line.as_str())));
        lines.extend([
            ("last ended", ended.as_str()),
            ("last activity", device.text("lastActivityTime")),
            ("authentication", device.authentication()),
            ("generation", device.text("generationId")),
            ("etag", device.text("etag")),
        ]);
        for (label, text) in lines {
            if !text.is_empty() {
                say!("  {label:<16}{}", one_line(text));
            }
        }
        for (label, kind) in [
            ("primary", KeyKind::Primary),
            ("secondary", KeyKind::Secondary),
        ] {
            if let Some(own) = device.connection_string(client.host(), &identity, kind)? {
                say!("  {label:<16}{own}");
            }
        }
        Ok(())
    }
}

/// `Connected since … at node 2 over mqtt (sas of the device)`.
fn connection_line(connection: &Value) -> String {
    let text = |pointer: &str| connection.pointer(pointer).and_then(Value::as_str);
    let mut line = text("/connectionState").unwrap_or_default().to_owned();
    let since = text("/connectionStateUpdatedTime").unwrap_or_default();
    if !since.starts_with(NEVER) {
        line.push_str(&format!(" since {since}"));
    }
    if let Some(node) = connection.pointer("/session/node") {
        line.push_str(&format!(" at node {node}"));
    }
    if let Some(protocol) = text("/session/protocol") {
        line.push_str(&format!(" over {protocol}"));
    }
    let kind = text("/session/authentication/type");
    if let (Some(kind), Some(scope)) = (kind, text("/session/authentication/scope")) {
        line.push_str(&format!(" ({kind} of the {scope})"));
    }
    line
}

/// `lost at node 2`; empty when there was no connection before.
fn ending_line(connection: &Value) -> String {
    let ending = connection.get("lastDisconnect");
    let member = |name: &str| ending.and_then(|ending| ending.get(name));
    match (member("reason").and_then(Value::as_str), member("node")) {
        (Some(reason), Some(node)) => format!("{reason} at node {node}"),
        _ => String::new(),
    }
}

/// The identity's recent errors, the latest first.
fn trouble_lines(connection: &Value) -> Vec<String> {
    let troubles = connection.get("trouble").and_then(Value::as_array);
    troubles.into_iter().flatten().map(trouble_line).collect()
}

/// `taken over 400 times in the last minute: two clients use this id`, or
/// `connection refused 3 times, last at …: the token's signature is wrong (401003)`.
fn trouble_line(trouble: &Value) -> String {
    let text = |name: &str| trouble.get(name).and_then(Value::as_str);
    let number = |name: &str| trouble.get(name).and_then(Value::as_u64);
    let (count, lately) = (number("count"), number("countLastMinute"));
    let times = |count: Option<u64>| match count {
        Some(1) | None => "once".to_owned(),
        Some(count) => format!("{count} times"),
    };
    let last = text("lastTime").unwrap_or_default();
    let what = match text("kind").unwrap_or_default() {
        "takenOver" if lately > Some(1) => {
            let times = times(lately);
            return format!("taken over {times} in the last minute: two clients use this id");
        }
        "takenOver" => {
            let times = times(count);
            return format!("taken over {times}, last at {last}: two clients used this id");
        }
        "connectionRefused" => "connection refused",
        "messageRefused" => "message refused",
        "requestRefused" => "request refused",
        other => other,
    };
    let reason = text("reason").unwrap_or_default();
    let code = number("errorCode").unwrap_or_default();
    let name = text("trackingId").map(|id| format!(", tracking id {id}"));
    let name = name.unwrap_or_default();
    format!(
        "{what} {}, last at {last}: {reason} ({code}{name})",
        times(count)
    )
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_connection_is_told_in_one_line() {
        let mut connection = json!({
            "connectionState": "Connected",
            "connectionStateUpdatedTime": "2026-11-25T08:00:00.0000000Z",
            "session": {"node": 2, "protocol": "mqtt",
                "authentication": {"scope": "device", "type": "sas"}},
            "lastDisconnect": {"reason": "lost", "node": 3},
        });
        assert_eq!(
            connection_line(&connection),
            "Connected since 2026-11-25T08:00:00.0000000Z at node 2 over mqtt (sas of the device)"
        );
        assert_eq!(ending_line(&connection), "lost at node 3");
        connection = json!({
            "connectionState": "Disconnected",
            "connectionStateUpdatedTime": "0001-01-01T00:00:00",
            "session": null, "lastDisconnect": null,
        });
        assert_eq!(connection_line(&connection), "Disconnected");
        assert_eq!(ending_line(&connection), "");
        assert!(trouble_lines(&connection).is_empty(), "an older hub");
    }

    #[test]
    fn trouble_is_told_in_words() {
        let at = "2026-11-25T08:00:00.0000000Z";
        let shared = |lately: u32| {
            json!({"kind": "takenOver", "errorCode": 400027, "reason": "another client",
                "count": 1200, "countLastMinute": lately, "firstTime": at, "lastTime": at})
        };
        let refused = json!({"kind": "messageRefused", "errorCode": 413001, "reason": "too large",
            "count": 1, "countLastMinute": 0, "firstTime": at, "lastTime": at, "trackingId": "t"});
        let connection = json!({"trouble": [shared(400), shared(0), refused]});
        assert_eq!(
            trouble_lines(&connection),
            [
                "taken over 400 times in the last minute: two clients use this id".to_owned(),
                format!("taken over 1200 times, last at {at}: two clients used this id"),
                format!("message refused once, last at {at}: too large (413001, tracking id t)"),
            ]
        );
    }
}
