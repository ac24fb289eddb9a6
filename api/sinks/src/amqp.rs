//! AMQP 1.0: RabbitMQ 4, Artemis, and Azure's Service Bus and Event Hubs, which accept a policy's key via SASL PLAIN.

mod frames;
mod message;

use fe2o3_amqp::Sender;
use fe2o3_amqp::connection::{Connection, ConnectionHandle, OpenError};
use fe2o3_amqp::link::SendError;
use fe2o3_amqp::sasl_profile::SaslProfile;
use fe2o3_amqp::session::{Session, SessionHandle};
use fe2o3_amqp::types::definitions::{AmqpError, ErrorCondition, LinkError};
use fe2o3_amqp::types::messaging::{Outcome, Target};
use fe2o3_amqp::types::primitives::Symbol;
use futures::future::BoxFuture;
use roost_actors::sink::{Cause, Destination, Report, Sink, SinkError, Step, Verdict};
use roost_model::routing::{
    ConnectionParts, Endpoint, EndpointType, FailureKind, RoutedMessage, Secret,
};
use roost_model::{HubName, Timestamp};
use url::Url;

use crate::batching::{first_of_each_sender, place_verdicts};
use crate::dial::{Dialer, Server};
use crate::failure::{Deadline, cause_of, describe};
use crate::invalid::{InvalidSetting, first_url, invalid, parameter};
use crate::metered::Meter;
use crate::tls::{self, Tls};
use crate::transport::Transport;
use frames::{CheckedFrames, FrameErrorSlot};

const WINDOW: usize = 100;

/// The settings of an AMQP endpoint, from a URL or a connection string.
pub(crate) struct Settings {
    pub(crate) server: Server,
    pub(crate) tls: Option<Tls>,
    /// The RabbitMQ virtual host. It is taken from the URL's path, and sent as the host name in the `open` frame.
    virtual_host: Option<String>,
    pub(crate) address: String,
    /// The target capability, which determines whether Artemis creates a queue or a topic.
    capability: Option<String>,
    pub(crate) login: Option<(String, Secret)>,
}

/// An open sending link. Dropping it closes the link, its session and the connection.
struct Link {
    sender: Sender,
    _session: SessionHandle<()>,
    _connection: ConnectionHandle<()>,
    meter: Meter,
    frame_error: FrameErrorSlot,
    hub: HubName,
    kind: EndpointType,
}

impl Settings {
    pub(crate) fn parse(endpoint: &Endpoint) -> Result<Self, InvalidSetting> {
        let server = |url: &Url, is_secure| Server::of(url, if is_secure { 5671 } else { 5672 });
        if let Some(address) = &endpoint.address {
            let url = first_url(endpoint)?;
            let password = endpoint.password.clone().unwrap_or(Secret::new(""));
            let path = percent_encoding::percent_decode_str(url.path().trim_start_matches('/'))
                .decode_utf8_lossy();
            return Ok(Self {
                server: server(&url, url.scheme() == "amqps"),
                tls: Tls::parse_if(url.scheme() == "amqps", endpoint)?,
                virtual_host: (!path.is_empty()).then(|| path.into_owned()),
                address: address.clone(),
                capability: parameter(&url, "capability").filter(|name| name.is_ascii()),
                login: endpoint.username.clone().map(|name| (name, password)),
            });
        }
        let parts = ConnectionParts::of(endpoint);
        let part = |name| {
            parts
                .get(name)
                .ok_or(InvalidSetting::Requires("connectionString", name))
        };
        let url = Url::parse(part("Endpoint")?).ok().filter(Url::has_host);
        let url = url.ok_or_else(|| {
            invalid(
                "connectionString",
                "expected an Endpoint such as sb://host/",
            )
        })?;
        let is_secure = !parts
            .get("UseDevelopmentEmulator")
            .is_some_and(|value| value.eq_ignore_ascii_case("true"));
        let address = endpoint
            .entity_path
            .as_deref()
            .map_or_else(|| part("EntityPath"), Ok)?;
        Ok(Self {
            server: server(&url, is_secure),
            tls: Tls::parse_if(is_secure, endpoint)?,
            virtual_host: None,
            address: address.to_owned(),
            capability: None,
            login: Some((
                part("SharedAccessKeyName")?.to_owned(),
                Secret::new(part("SharedAccessKey")?),
            )),
        })
    }

    pub(crate) fn transport(&self) -> Transport {
        Transport::single(&self.server, self.tls.as_ref())
    }

    pub(crate) async fn probe(
        self,
        destination: &Destination,
        dialer: &Dialer,
        report: &mut Report,
    ) -> Result<(), SinkError> {
        let attached = format!("the server opened a link that sends to {}", self.address);
        Box::pin(self.connect(destination, dialer)).await?;
        report.pass(Step::Login, "the server accepts the login");
        report.pass(Step::Target, attached);
        report.skip(
            Step::Message,
            "a full queue or an unbound exchange refuses only a message",
        );
        Ok(())
    }

    pub(crate) async fn connect(
        self,
        destination: &Destination,
        dialer: &Dialer,
    ) -> Result<Box<dyn Sink>, SinkError> {
        let meter = Meter::default();
        let frame_error = FrameErrorSlot::default();
        let stream = meter.attach(tls::open(dialer, &self.server, self.tls.as_ref()).await?);
        let profile = match &self.login {
            Some((name, password)) => SaslProfile::Plain {
                username: name.clone(),
                password: password.expose().to_owned(),
            },
            None => SaslProfile::Anonymous,
        };
        let name = format!(
            "roost-{}-{}-{}",
            destination.hub, destination.endpoint.name, destination.partition
        );
        let host = (self.virtual_host.as_ref())
            .map_or(self.server.host.clone(), |name| format!("vhost:{name}"));
        let builder = Connection::builder()
            .container_id(&name)
            .hostname(host.as_str())
            .sasl_profile(profile);
        let opened =
            Box::pin(builder.open_with_stream(CheckedFrames::new(stream, frame_error.clone())))
                .await;
        let mut connection = opened.map_err(|error| frame_error.or(self.open_failure(&error)))?;
        let session = Box::pin(Session::begin(&mut connection)).await;
        let mut session = session.map_err(|error| frame_error.or(failure(describe(&error))))?;
        let mut target = Target::builder().address(self.address.as_str()).build();
        target.capabilities = self.capability.map(|name| vec![Symbol::from(name)].into());
        let sender = Box::pin(
            Sender::builder()
                .name(name)
                .target(target)
                .attach(&mut session),
        )
        .await;
        let attach_error =
            |error| frame_error.or(failure(format!("{}: {}", self.address, describe(&error))));
        Ok(Box::new(Link {
            sender: sender.map_err(attach_error)?,
            _session: session,
            _connection: connection,
            meter,
            frame_error,
            hub: destination.hub.clone(),
            kind: destination.kind,
        }))
    }

    fn open_failure(&self, error: &OpenError) -> SinkError {
        match (error, &self.virtual_host) {
            (OpenError::SaslError { code, .. }, _) => SinkError::new(
                FailureKind::Unauthorized,
                format!("the server rejected the user name or password (SASL {code:?})"),
            ),
            // RabbitMQ closes the connection without a reason.
            (error, Some(name)) => SinkError::new(
                FailureKind::NotFound,
                format!(
                    "the virtual host {name} cannot be opened; it may not exist, or this user may lack access: {}",
                    describe(error)
                ),
            )
            .with_cause(cause_of(error).unwrap_or(Cause::UnknownNamespace)),
            (error, None) => failure(describe(error)).with_cause(cause_of(error)),
        }
    }
}

impl Sink for Link {
    fn send<'a>(
        &'a mut self,
        messages: &'a [RoutedMessage],
        _: Timestamp,
    ) -> BoxFuture<'a, Result<Vec<Verdict>, SinkError>> {
        Box::pin(async move {
            self.meter.reset();
            let indices = first_of_each_sender(messages, WINDOW);
            let deadline = Deadline::start();
            let mut pending = Vec::new();
            for index in &indices {
                let sent = match message::of(&self.hub, self.kind, &messages[*index]) {
                    // Sending waits for link credit from the server.
                    Ok(message) => match deadline
                        .run(async { Ok(self.sender.send_batchable(message).await) })
                        .await
                    {
                        Ok(sent) => sent.map_err(|error| verdict(Err(error))),
                        Err(timeout) => Err(Verdict::Failed(timeout)),
                    },
                    Err(too_large) => Err(Verdict::Unfit(too_large.to_string())),
                };
                let has_failed = matches!(sent, Err(Verdict::Failed(_)));
                pending.push(sent);
                if has_failed {
                    break;
                }
            }
            let mut verdicts = Vec::new();
            for sent in pending {
                let settled = async {
                    Ok(match sent {
                        Ok(delivery) => verdict(delivery.await),
                        Err(verdict) => verdict,
                    })
                };
                verdicts.push(match deadline.run(settled).await {
                    Ok(Verdict::Failed(failure)) | Err(failure) => {
                        Verdict::Failed(self.frame_error.or(failure))
                    }
                    Ok(verdict) => verdict,
                });
            }
            Ok(place_verdicts(&indices, verdicts))
        })
    }
}

/// Classifies an outcome by its error condition, because servers also reject messages when they are busy or full.
fn verdict(outcome: Result<Outcome, SendError>) -> Verdict {
    match outcome {
        Ok(Outcome::Accepted(_)) => Verdict::Accepted,
        Ok(Outcome::Rejected(rejected)) => match rejected.error {
            None => Verdict::Failed(SinkError::new(
                FailureKind::Throttled,
                "the server rejects messages without a reason; its queue may be full",
            )),
            Some(error) => match error.condition {
                ErrorCondition::LinkError(LinkError::MessageSizeExceeded)
                | ErrorCondition::AmqpError(AmqpError::DecodeError | AmqpError::InvalidField) => {
                    Verdict::Refused(error.to_string(), None)
                }
                _ => Verdict::Failed(failure(error.to_string())),
            },
        },
        Ok(_) => Verdict::Failed(failure(
            "the server releases messages; check that a queue is bound to the address".into(),
        )),
        Err(error @ SendError::MessageSizeExceeded(_)) => Verdict::Unfit(describe(&error)),
        Err(error) => Verdict::Failed(failure(describe(&error))),
    }
}

/// Classifies an error by its text: the library nests the peer's condition at varying depths, but always prints it.
fn failure(reason: String) -> SinkError {
    let kinds = [
        ("NotFound", FailureKind::NotFound),
        ("UnauthorizedAccess", FailureKind::Unauthorized),
        ("ResourceLimitExceeded", FailureKind::Throttled),
        ("server-busy", FailureKind::Throttled),
    ];
    let kind = kinds
        .iter()
        .find(|(condition, _)| reason.contains(condition));
    let kind = kind.map_or(FailureKind::Transient, |(_, kind)| *kind);
    let cause = (kind == FailureKind::Unauthorized).then_some(Cause::MissingRight);
    SinkError::new(kind, reason).with_cause(cause)
}
