//! NATS JetStream. A stream drops a message whose `Nats-Msg-Id` it has seen within its duplicate window.

mod connection;
mod login;
mod probe;
mod protocol;

use std::collections::HashSet;
use std::fmt::Write as _;

use futures::future::BoxFuture;
use roost_actors::sink::{Destination, Report, Sink, SinkError, Step, Verdict};
use roost_model::headers::{global_id, headers};
use roost_model::routing::{Endpoint, FailureKind, RoutedMessage};
use roost_model::{HubName, Timestamp};

use crate::batching::{first_of_each_sender, place_verdicts};
use crate::dial::{Dialer, Server};
use crate::failure::Deadline;
use crate::invalid::{InvalidSetting, invalid, urls};
use crate::template::Template;
use crate::tls::Tls;
use crate::transport::Transport;
use connection::{Connection, Reply};
use login::Login;
use protocol::{PublishResponse, push_header};

const DEFAULT_PORT: u16 = 4222;
const WINDOW: usize = 256;
/// The header by which a stream recognizes duplicates.
pub(crate) const ID_HEADER: &str = "Nats-Msg-Id";
/// Replaces [`ID_HEADER`] when a message is sent again because its id [is blocked](PublishResponse::is_id_blocked).
/// Streams ignore it. The name is shorter than the one it replaces, so the message stays within `max_payload`.
const UNCHECKED_ID_HEADER: &str = "Roost-Id";

pub(crate) struct Settings {
    servers: Vec<Server>,
    tls: Tls,
    /// If `false`, TLS is used only if the server requires it.
    requires_tls: bool,
    login: Login,
    subject: Template,
}

struct JetStream {
    connection: Connection,
    hub: HubName,
    /// The endpoint name for message ids, or `None` for the short id format.
    endpoint: Option<String>,
    subject: Template,
}

impl Settings {
    pub(crate) fn parse(endpoint: &Endpoint) -> Result<Self, InvalidSetting> {
        let subject = endpoint.subject.as_deref();
        if subject.unwrap_or_default().split('.').any(str::is_empty) {
            return Err(invalid("subject", "must have no empty token"));
        }
        let urls = urls(endpoint)?;
        Ok(Self {
            servers: urls
                .iter()
                .map(|url| Server::of(url, DEFAULT_PORT))
                .collect(),
            tls: Tls::parse(endpoint)?,
            requires_tls: urls[0].scheme() == "tls",
            login: Login::parse(endpoint)?,
            subject: Template::parse("subject", subject, ".*> ")?,
        })
    }

    pub(crate) fn transport(&self) -> Transport {
        Transport {
            servers: self.servers.clone(),
            tls: None,
        }
    }

    pub(crate) async fn probe(
        mut self,
        destination: &Destination,
        dialer: &Dialer,
        report: &mut Report,
    ) -> Result<(), SinkError> {
        let mut connection = self.open(destination, dialer).await?;
        report.pass(Step::Login, "the server accepts the login");
        let subject = destination.endpoint.subject.as_deref().unwrap_or_default();
        probe::find_stream(&mut connection, subject, report).await?;
        if !report.has_failed() {
            report.skip(
                Step::Right,
                "the server checks the subject only when it gets a message",
            );
        }
        Ok(())
    }

    pub(crate) async fn connect(
        mut self,
        destination: &Destination,
        dialer: &Dialer,
    ) -> Result<Box<dyn Sink>, SinkError> {
        Ok(Box::new(JetStream {
            connection: self.open(destination, dialer).await?,
            hub: destination.hub.clone(),
            endpoint: Some(destination.endpoint.name.to_ascii_lowercase()),
            subject: self.subject,
        }))
    }

    /// Connects to the first server that accepts. Partitions start at different servers.
    async fn open(
        &mut self,
        destination: &Destination,
        dialer: &Dialer,
    ) -> Result<Connection, SinkError> {
        let name = format!("roost {} {}", destination.hub, destination.partition);
        let first = usize::from(destination.partition.get()) % self.servers.len();
        self.servers.rotate_left(first);
        let open = |server| {
            Connection::open(
                dialer,
                server,
                (&self.tls, self.requires_tls),
                &self.login,
                &name,
            )
        };
        let mut opened = open(&self.servers[0]).await;
        for server in &self.servers[1..] {
            if opened.is_err() {
                opened = open(server).await;
            }
        }
        opened
    }
}

/// Encodes the headers, with the id in `id_header`.
///
/// Streams deduplicate across subjects, so the id includes the endpoint. Its timestamp distinguishes events of an
/// earlier hub with the same name. Without an endpoint, the id has the format of release 0.2.
pub(crate) fn header_block(
    id_header: &str,
    hub: &HubName,
    endpoint: Option<&str>,
    message: &RoutedMessage,
) -> String {
    let mut block = format!("NATS/1.0\r\n{id_header}: {}", global_id(hub, message));
    if let Some(endpoint) = endpoint {
        let _ = write!(block, "/{endpoint}/{}", message.enqueued_at.as_millis());
    }
    block += "\r\n";
    for (name, value) in headers(hub, message) {
        push_header(&mut block, name, &value);
    }
    block + "\r\n"
}

impl JetStream {
    /// Publishes the batch, then reads replies until every message has a verdict.
    async fn publish(
        &mut self,
        batch: &[&RoutedMessage],
        verdicts: &mut [Verdict],
    ) -> Result<(), SinkError> {
        let mut in_flight = 0;
        let mut without_id = HashSet::new();
        self.connection.begin_batch();
        for (index, message) in batch.iter().enumerate() {
            let headers = header_block(ID_HEADER, &self.hub, self.endpoint.as_deref(), message);
            let size = headers.len() + message.event.body.len();
            let limit = self.connection.max_payload;
            if size > limit {
                verdicts[index] = Verdict::Unfit(format!(
                    "it has {size} bytes, and the server's max_payload is {limit}"
                ));
                continue;
            }
            let subject = match self.subject.try_fill(message) {
                Ok(subject) => subject,
                Err(reason) => {
                    verdicts[index] = Verdict::Unfit(reason);
                    continue;
                }
            };
            self.connection
                .publish(&subject, index, &headers, &message.event.body);
            in_flight += 1;
        }
        while in_flight > 0 {
            let (index, reply) = self.connection.next_reply().await?;
            let Some(unsettled @ Verdict::Unsent) = verdicts.get_mut(index) else {
                continue;
            };
            let (message, response) = (batch[index], response(&reply));
            let subject = || self.subject.fill(message);
            if response.as_ref().is_ok_and(PublishResponse::is_id_blocked)
                && without_id.insert(index)
            {
                let endpoint = self.endpoint.as_deref();
                let headers = header_block(UNCHECKED_ID_HEADER, &self.hub, endpoint, message);
                self.connection
                    .publish(&subject(), index, &headers, &message.event.body);
            } else {
                *unsettled = verdict(response, subject);
                in_flight -= 1;
            }
        }
        Ok(())
    }
}

impl Sink for JetStream {
    fn use_short_ids(&mut self) {
        self.endpoint = None;
    }

    fn send<'a>(
        &'a mut self,
        messages: &'a [RoutedMessage],
        _: Timestamp,
    ) -> BoxFuture<'a, Result<Vec<Verdict>, SinkError>> {
        Box::pin(async move {
            let indices = first_of_each_sender(messages, WINDOW);
            let batch: Vec<_> = indices.iter().map(|index| &messages[*index]).collect();
            let mut verdicts = vec![Verdict::Unsent; batch.len()];
            if let Err(failure) = Deadline::start()
                .run(self.publish(&batch, &mut verdicts))
                .await
            {
                for pending in verdicts
                    .iter_mut()
                    .filter(|verdict| **verdict == Verdict::Unsent)
                {
                    *pending = Verdict::Failed(failure.clone());
                }
            }
            Ok(place_verdicts(&indices, verdicts))
        })
    }
}

/// Parses a stream's response. Any subscriber can reply too.
fn response(reply: &Reply) -> Result<PublishResponse, &'static str> {
    match reply {
        Reply::Payload(payload) => serde_json::from_slice(payload)
            .map_err(|_| "the reply is not a stream's acknowledgement"),
        Reply::NoResponders => Err("no stream found"),
    }
}

/// Only a stream's acknowledgement with a sequence number counts as delivery.
fn verdict(response: Result<PublishResponse, &str>, subject: impl Fn() -> String) -> Verdict {
    let failed = |kind, reason: &str| {
        Verdict::Failed(SinkError::new(
            kind,
            format!("subject {}: {reason}", subject()),
        ))
    };
    match response {
        Ok(PublishResponse::Stored { seq: 0, .. }) => failed(
            FailureKind::Transient,
            "the stream has not stored the message",
        ),
        Ok(PublishResponse::Stored { .. }) => Verdict::Accepted,
        Ok(PublishResponse::Failed { error }) if error.is_too_large() => {
            Verdict::Refused(error.to_string(), None)
        }
        Ok(PublishResponse::Failed { error }) if error.is_throttled() => {
            failed(FailureKind::Throttled, &error.to_string())
        }
        Ok(PublishResponse::Failed { error }) => failed(FailureKind::Transient, &error.to_string()),
        Err(reason) => failed(FailureKind::NotFound, reason),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_duplicate_counts_as_stored_only_with_a_sequence_number() {
        for (payload, is_stored) in [
            (r#"{"stream":"s","seq":7,"duplicate":true}"#, true),
            (r#"{"stream":"s","seq":0,"duplicate":true}"#, false),
            (
                r#"{"error":{"code":409,"err_code":10158},"stream":"s","seq":0}"#,
                false,
            ),
        ] {
            let response = response(&Reply::Payload(payload.into()));
            assert_eq!(response.as_ref().unwrap().is_id_blocked(), !is_stored);
            assert_eq!(
                verdict(response, String::new) == Verdict::Accepted,
                is_stored
            );
        }
    }
}
