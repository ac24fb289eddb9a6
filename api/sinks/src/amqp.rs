//! AMQP 1.0: RabbitMQ 4, Artemis, and Azure's Service Bus and Event Hubs, which take a policy's key by SASL PLAIN.

use fe2o3_amqp::Sender;
use fe2o3_amqp::connection::{Connection, ConnectionHandle, OpenError};
use fe2o3_amqp::link::SendError;
use fe2o3_amqp::sasl_profile::SaslProfile;
use fe2o3_amqp::session::{Session, SessionHandle};
use fe2o3_amqp::types::definitions::{AmqpError, ErrorCondition, LinkError};
use fe2o3_amqp::types::messaging::{
    ApplicationProperties, Data, Header, Message, MessageAnnotations, Outcome, Properties,
};
use futures::future::BoxFuture;
use roost_actors::sink::{Destination, Sink, Verdict};
use roost_model::routing::{
    ConnectionParts, Endpoint, Failure, FailureKind, RoutedMessage, Secret,
};
use roost_model::{HubName, SystemProperty, Timestamp};
use url::Url;

use crate::batching::of_distinct_senders;
use crate::dial::{Dialer, Server, first_url};
use crate::failure::{describe, misconfigured};
use crate::forms::{global_id, headers};
use crate::tls;

const WINDOW: usize = 100;

/// Where a link goes, from a URL or a connection string.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Target<'e> {
    pub(crate) server: Server,
    pub(crate) is_secure: bool,
    /// The path of the URL, which RabbitMQ reads from the host name of `open`.
    pub(crate) virtual_host: Option<String>,
    pub(crate) address: &'e str,
    pub(crate) login: Option<(&'e str, Secret)>,
}

/// Dropping the handles closes link, session and connection.
struct Link {
    sender: Sender,
    _session: SessionHandle<()>,
    _connection: ConnectionHandle<()>,
    hub: HubName,
}

pub(crate) fn check(endpoint: &Endpoint) -> Result<(), String> {
    Target::of(endpoint).map(drop)
}

impl<'e> Target<'e> {
    pub(crate) fn of(endpoint: &'e Endpoint) -> Result<Self, String> {
        let server = |url: &Url, is_secure| Server::of(url, if is_secure { 5671 } else { 5672 });
        if let Some(address) = &endpoint.address {
            let url = first_url(endpoint)?;
            let password = endpoint.password.clone().unwrap_or(Secret::new(""));
            let path = percent_encoding::percent_decode_str(url.path().trim_start_matches('/'))
                .decode_utf8_lossy();
            return Ok(Self {
                server: server(&url, url.scheme() == "amqps"),
                is_secure: url.scheme() == "amqps",
                virtual_host: (!path.is_empty()).then(|| format!("vhost:{path}")),
                address,
                login: endpoint.username.as_deref().map(|name| (name, password)),
            });
        }
        let parts = ConnectionParts::of(endpoint);
        let url = Url::parse(parts.require("Endpoint")?)
            .ok()
            .filter(Url::has_host);
        let is_secure = !parts
            .get("UseDevelopmentEmulator")
            .is_some_and(|value| value.eq_ignore_ascii_case("true"));
        Ok(Self {
            server: server(
                &url.ok_or("connectionString has no Endpoint such as sb://host/")?,
                is_secure,
            ),
            is_secure,
            virtual_host: None,
            address: endpoint
                .entity_path
                .as_deref()
                .map_or_else(|| parts.require("EntityPath"), Ok)?,
            login: Some((
                parts.require("SharedAccessKeyName")?,
                Secret::new(parts.require("SharedAccessKey")?),
            )),
        })
    }
}

pub(crate) async fn connect(to: &Destination, dialer: &Dialer) -> Result<Box<dyn Sink>, Failure> {
    let target = Target::of(&to.endpoint).map_err(misconfigured)?;
    let stream = tls::open(dialer, &target.server, target.is_secure, &to.endpoint).await?;
    let profile = match &target.login {
        Some((name, password)) => SaslProfile::Plain {
            username: (*name).to_owned(),
            password: password.expose().to_owned(),
        },
        None => SaslProfile::Anonymous,
    };
    let name = format!("roost-{}-{}-{}", to.hub, to.endpoint.name, to.partition);
    let builder = Connection::builder()
        .container_id(&name)
        .hostname(
            target
                .virtual_host
                .as_deref()
                .unwrap_or(&target.server.host),
        )
        .sasl_profile(profile);
    let mut connection = Box::pin(builder.open_with_stream(stream))
        .await
        .map_err(|error| match error {
            OpenError::SaslError { code, .. } => Failure::new(
                FailureKind::Unauthorized,
                format!("the server refuses name and password (SASL {code:?})"),
            ),
            error => failure(describe(&error)),
        })?;
    let mut session = Box::pin(Session::begin(&mut connection))
        .await
        .map_err(|error| failure(describe(&error)))?;
    let sender = Box::pin(Sender::attach(&mut session, name, target.address)).await;
    Ok(Box::new(Link {
        sender: sender
            .map_err(|error| failure(format!("{}: {}", target.address, describe(&error))))?,
        _session: session,
        _connection: connection,
        hub: to.hub.clone(),
    }))
}

impl Link {
    fn message(&self, message: &RoutedMessage) -> Message<Data> {
        let system = |name| message.event.system_property(name);
        let id = system(SystemProperty::MessageId)
            .map_or_else(|| global_id(&self.hub, message), str::to_owned);
        // These two are symbols, which hold ASCII only.
        let symbol = |name| system(name).filter(|text| text.is_ascii()).map(Into::into);
        let properties = Properties {
            message_id: Some(id.into()),
            correlation_id: system(SystemProperty::CorrelationId).map(|id| id.to_owned().into()),
            content_type: symbol(SystemProperty::ContentType),
            content_encoding: symbol(SystemProperty::ContentEncoding),
            ..Properties::default()
        };
        let application = headers(&self.hub, message).into_iter();
        let application = application
            .fold(ApplicationProperties::builder(), |all, (name, value)| {
                all.insert(name, value.into_owned())
            });
        // Event Hubs and Service Bus keep the order within a partition key.
        let annotations = MessageAnnotations::builder()
            .insert("x-opt-partition-key", message.sender.device.as_str());
        Message::builder()
            .header(Header::builder().durable(true).build())
            .message_annotations(annotations.build())
            .properties(properties)
            .application_properties(application.build())
            .data(message.event.body.to_vec())
            .build()
    }
}

impl Sink for Link {
    fn send<'a>(
        &'a mut self,
        messages: &'a [RoutedMessage],
        _: Timestamp,
    ) -> BoxFuture<'a, Result<Vec<Verdict>, Failure>> {
        Box::pin(async move {
            let mut pending = Vec::new();
            for message in of_distinct_senders(messages, WINDOW) {
                let message = self.message(message);
                pending.push(self.sender.send_batchable(message).await);
            }
            let mut verdicts = Vec::new();
            for sent in pending {
                verdicts.push(verdict(async { sent?.await }.await)?);
            }
            Ok(verdicts)
        })
    }
}

/// Servers also reject messages while they are busy or a queue is full, so the condition decides.
fn verdict(outcome: Result<Outcome, SendError>) -> Result<Verdict, Failure> {
    match outcome {
        Ok(Outcome::Accepted(_)) => Ok(Verdict::Accepted),
        Ok(Outcome::Rejected(rejected)) => {
            let Some(error) = rejected.error else {
                return Err(failure(
                    "the server rejects messages without a reason; its queue may be full".into(),
                ));
            };
            match error.condition {
                ErrorCondition::LinkError(LinkError::MessageSizeExceeded)
                | ErrorCondition::AmqpError(AmqpError::DecodeError | AmqpError::InvalidField) => {
                    Ok(Verdict::Refused(error.to_string()))
                }
                _ => Err(failure(error.to_string())),
            }
        }
        Ok(_) => Err(failure(
            "the server releases messages; no queue may be bound to the address".into(),
        )),
        Err(error @ SendError::MessageSizeExceeded(_)) => Ok(Verdict::Refused(describe(&error))),
        Err(error) => Err(failure(describe(&error))),
    }
}

/// The library's errors hold a peer's condition at many depths, and all of them print it.
fn failure(reason: String) -> Failure {
    let kinds = [
        ("NotFound", FailureKind::NotFound),
        ("UnauthorizedAccess", FailureKind::Unauthorized),
        ("ResourceLimitExceeded", FailureKind::Throttled),
        ("server-busy", FailureKind::Throttled),
    ];
    let kind = kinds
        .iter()
        .find(|(condition, _)| reason.contains(condition));
    Failure::new(
        kind.map_or(FailureKind::Transient, |(_, kind)| *kind),
        reason,
    )
}
