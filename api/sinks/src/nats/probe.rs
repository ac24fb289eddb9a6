//! Asks JetStream which stream stores an endpoint's subject.
//!
//! Source: NATS documentation, "JetStream wire API Reference".

use std::time::Duration;

use roost_actors::sink::{Report, SinkError, Step};
use roost_model::routing::FailureKind;
use serde::Deserialize;
use serde_json::json;
use tokio::time::timeout;

use super::connection::{Connection, Reply};

const STREAM_NAMES_SUBJECT: &str = "$JS.API.STREAM.NAMES";
const REPLY_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Deserialize)]
struct StreamNames {
    streams: Option<Vec<String>>,
    error: Option<super::protocol::StreamError>,
}

/// Reports whether a stream stores the subjects of `template`.
pub(super) async fn find_stream(
    connection: &mut Connection,
    template: &str,
    report: &mut Report,
) -> Result<(), SinkError> {
    let subject = with_wildcards(template);
    let request = json!({"subject": subject}).to_string();
    connection.begin_batch();
    connection.publish(
        STREAM_NAMES_SUBJECT,
        0,
        "NATS/1.0\r\n\r\n",
        request.as_bytes(),
    );
    let payload = match timeout(REPLY_TIMEOUT, connection.next_reply()).await {
        Ok(Ok((_, Reply::Payload(payload)))) => payload,
        Ok(Ok((_, Reply::NoResponders))) => {
            report.fail(Step::Target, "the server has JetStream turned off", &[]);
            return Ok(());
        }
        Ok(Err(failure)) if failure.kind != FailureKind::Unauthorized => return Err(failure),
        // A publisher needs no right to this API.
        Ok(Err(_)) | Err(_) => {
            report.skip(
                Step::Target,
                "the server does not list its streams for this user",
            );
            return Ok(());
        }
    };
    match serde_json::from_slice(&payload) {
        Ok(StreamNames {
            error: Some(error), ..
        }) => {
            report.fail(Step::Target, format!("JetStream refused: {error}"), &[]);
        }
        Ok(StreamNames { streams, .. }) => match streams.unwrap_or_default().first() {
            Some(stream) => {
                report.pass(
                    Step::Target,
                    format!("the stream {stream} stores {subject}"),
                );
            }
            None => {
                let detail = format!("no stream of this account stores the subject {subject}");
                report.fail(Step::Target, detail, &["subject"]);
            }
        },
        Err(_) => report.skip(Step::Target, "the server's list of streams is unreadable"),
    }
    Ok(())
}

/// Replaces each token that has a placeholder by a wildcard. `{topic}` stands for several tokens.
fn with_wildcards(template: &str) -> String {
    let mut tokens = Vec::new();
    for token in template.split('.') {
        if token.contains("{topic}") {
            tokens.push(">");
            break;
        }
        tokens.push(if token.contains('{') { "*" } else { token });
    }
    tokens.join(".")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn placeholders_become_wildcards() {
        assert_eq!(with_wildcards("iot.all"), "iot.all");
        assert_eq!(with_wildcards("iot.d-{deviceId}.up"), "iot.*.up");
        assert_eq!(with_wildcards("{source}.{topic}.up"), "*.>");
    }
}
