//! NATS JetStream. A stream drops a message whose `Nats-Msg-Id` it has seen within its duplicate window.

use std::error::Error as _;

use async_nats::jetstream::context::{PublishError, PublishErrorKind};
use async_nats::jetstream::{self, ErrorCode};
use async_nats::{ConnectErrorKind, ConnectOptions, HeaderMap, HeaderName};
use futures::future::BoxFuture;
use roost_actors::sink::{Destination, Sink, Verdict};
use roost_model::routing::{Endpoint, Failure, FailureKind, RoutedMessage, Secret};
use roost_model::{HubName, Timestamp};

use crate::batching::of_distinct_senders;
use crate::dial::{Dialer, Server, first_url};
use crate::failure::{describe, misconfigured};
use crate::forms::{Template, global_id, has_prefix, headers};
use crate::tls;

const DEFAULT_PORT: u16 = 4222;
const WINDOW: usize = 256;

struct JetStream {
    context: jetstream::Context,
    hub: HubName,
    subject: Template,
}

pub(crate) fn check(endpoint: &Endpoint) -> Result<(), String> {
    if endpoint
        .subject
        .as_deref()
        .unwrap_or_default()
        .split('.')
        .any(str::is_empty)
    {
        return Err("subject has an empty token".into());
    }
    subject(endpoint).and(credentials(endpoint)).map(drop)
}

fn subject(endpoint: &Endpoint) -> Result<Template, String> {
    Template::parse("subject", endpoint.subject.as_deref(), ".*> ")
}

fn credentials(endpoint: &Endpoint) -> Result<ConnectOptions, String> {
    let options = ConnectOptions::new();
    match (&endpoint.username, &endpoint.token, &endpoint.credentials) {
        (None, None, None) => Ok(options),
        (Some(name), None, None) => {
            let password = endpoint.password.as_ref().map_or("", Secret::expose);
            Ok(options.user_and_password(name.clone(), password.to_owned()))
        }
        (None, Some(token), None) => Ok(options.token(token.expose().to_owned())),
        (None, None, Some(file)) => options
            .credentials(file.expose())
            .map_err(|_| "credentials is not the content of a .creds file".into()),
        _ => Err("give only one of username, token and credentials".into()),
    }
}

pub(crate) async fn connect(to: &Destination, dialer: &Dialer) -> Result<Box<dyn Sink>, Failure> {
    let endpoint = &to.endpoint;
    let urls = endpoint.urls().map_err(misconfigured)?;
    let servers = dialer
        .usable(urls.iter().map(|url| Server::of(url, DEFAULT_PORT)))
        .await?;
    let servers: Vec<_> = servers.iter().map(Server::to_string).collect();
    let options = credentials(endpoint)
        .map_err(misconfigured)?
        .name(format!("roost {} {}", to.hub, to.partition))
        .require_tls(first_url(endpoint).map_err(misconfigured)?.scheme() == "tls")
        .tls_client_config(tls::client_config(endpoint).map_err(misconfigured)?)
        .ignore_discovered_servers()
        // The lane connects anew.
        .max_reconnects(1);
    let client = Box::pin(options.connect(servers)).await.map_err(|error| {
        let kind = match error.kind() {
            ConnectErrorKind::Authentication | ConnectErrorKind::AuthorizationViolation => {
                FailureKind::Unauthorized
            }
            ConnectErrorKind::TimedOut => FailureKind::Timeout,
            _ => FailureKind::Transient,
        };
        Failure::new(kind, describe(&error))
    })?;
    Ok(Box::new(JetStream {
        context: jetstream::new(client),
        hub: to.hub.clone(),
        subject: subject(endpoint).map_err(misconfigured)?,
    }))
}

/// Leaves out names that NATS cannot carry, and those by which a device could command the stream.
pub(crate) fn nats_headers(hub: &HubName, message: &RoutedMessage) -> HeaderMap {
    let mut all = HeaderMap::new();
    for (name, value) in headers(hub, message) {
        if let Ok(valid) = name.parse::<HeaderName>()
            && !name.is_empty()
            && !has_prefix(name, "nats-")
        {
            all.insert(valid, &*value);
        }
    }
    all.insert(async_nats::header::NATS_MESSAGE_ID, global_id(hub, message));
    all
}

impl Sink for JetStream {
    fn send<'a>(
        &'a mut self,
        messages: &'a [RoutedMessage],
        _: Timestamp,
    ) -> BoxFuture<'a, Result<Vec<Verdict>, Failure>> {
        Box::pin(async move {
            let mut pending = Vec::new();
            for message in of_distinct_senders(messages, WINDOW) {
                let (subject, headers) =
                    (self.subject.fill(message), nats_headers(&self.hub, message));
                let sent = self.context.publish_with_headers(
                    subject.clone(),
                    headers,
                    message.event.body.clone(),
                );
                pending.push((subject, sent.await));
            }
            let mut verdicts = Vec::new();
            for (subject, sent) in pending {
                let stored = async { sent?.await }.await;
                verdicts.push(
                    stored.map_or_else(
                        |error| refusal(&subject, &error),
                        |_| Ok(Verdict::Accepted),
                    )?,
                );
            }
            Ok(verdicts)
        })
    }
}

fn refusal(subject: &str, error: &PublishError) -> Result<Verdict, Failure> {
    let of_stream = error
        .source()
        .and_then(|cause| cause.downcast_ref::<jetstream::Error>());
    let too_large = [
        ErrorCode::STREAM_MESSAGE_EXCEEDS_MAXIMUM,
        ErrorCode::STREAM_HEADER_EXCEEDS_MAXIMUM,
    ];
    let kind = match error.kind() {
        PublishErrorKind::MaxPayloadExceeded => return Ok(Verdict::Refused(describe(error))),
        _ if of_stream.is_some_and(|cause| too_large.contains(&cause.error_code())) => {
            return Ok(Verdict::Refused(describe(error)));
        }
        PublishErrorKind::StreamNotFound => FailureKind::NotFound,
        PublishErrorKind::TimedOut => FailureKind::Timeout,
        _ => FailureKind::Transient,
    };
    Err(Failure::new(
        kind,
        format!("subject {subject}: {}", describe(error)),
    ))
}
