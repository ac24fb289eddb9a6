//! Authenticates a client and attaches its session.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use roost_edge::{Authenticated, Departure, PlainOptions, Refusal, Secret, Session, TlsSuite};
use roost_model::plain::{self, Publish, TopicNames};
use roost_model::{Channels, DeviceId, ErrorCode, Event, Identity, Level, ModuleId};
use tokio_util::sync::CancellationToken;

use super::children::Children;
use super::losses::Losses;
use super::mapping::PendingMethods;
use super::publish::check_topic_name;
use super::save::Saver;
use super::window::Window;
use super::{ConnectRequest, Connection, Transport, Will};
use crate::command::{Commands, WILL_TAG, command_targets};
use crate::filter::excerpt;
use crate::hub::{Hub, Settings};
use crate::kept::{KeptSession, SlotKind};
use crate::login::make_gateway;
use crate::message::{COMMAND_PROPERTY, take_tags};
use crate::profile::{Offline, Profile, Rights};
use crate::user_name::{resolve_wildcards, user_of_device};

const ESCAPED_IN_MODULE_ID: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_');

fn denied(reason: impl Into<String>) -> Refusal {
    Refusal::new(ErrorCode::IotHubUnauthorizedAccess, reason)
}

/// A client that has passed every check that precedes the attach.
struct CheckedLogin {
    device: DeviceId,
    authenticated: Authenticated,
    rights: Rights,
    will: Option<Publish>,
    /// The client id as a module id, if the profile allows many connections.
    module: Option<ModuleId>,
    profile: Arc<Profile>,
    /// The longest time for which the hub keeps the client's session.
    max_expiry: Duration,
    revoked: CancellationToken,
}

impl CheckedLogin {
    /// Takes the secret and the will out of `request`, and checks them and the client id.
    async fn new(
        hub: &Hub,
        device: DeviceId,
        request: &mut ConnectRequest,
    ) -> Result<Self, Refusal> {
        let edge = &hub.edge;
        let device = resolve_wildcards(edge.client(), device).await?;
        let identity = Identity::device(device.clone());
        let record_refusal = |refusal: &Refusal| edge.note_claim(&identity, refusal);
        let is_plaintext = request.transport == Transport::Plaintext;
        if is_plaintext {
            check_plaintext(hub).inspect_err(record_refusal)?;
        }
        let secret = secret(request).inspect_err(record_refusal)?;
        let authenticated = edge.authenticate(device.clone(), secret).await?;

        let settings = hub.refresh()?;
        let name = authenticated.profile().to_owned();
        let active = settings.profiles.get(&name);
        let active =
            active.ok_or_else(|| denied(format!("the device's profile {name:?} does not exist")));
        let active = active.inspect_err(record_refusal)?;
        let rights = Rights::of_client(&active.profile, &device, &request.client_id)
            .inspect_err(record_refusal)?;
        let will = request.will.take();
        let will = will.map(|will| check_will(will, &rights, &settings, edge.client().level()));
        let mut will = will.transpose().inspect_err(record_refusal)?;
        if let Some(will) = &mut will {
            active.profile.tag_reply(edge.client(), will);
        }
        let module = active
            .profile
            .many_connections
            .then(|| module_id(&request.client_id));
        Ok(Self {
            device,
            authenticated,
            rights,
            will,
            module: module.transpose().inspect_err(record_refusal)?,
            profile: Arc::clone(&active.profile),
            max_expiry: match active.profile.offline_at(edge.client().level()) {
                Offline::None => Duration::ZERO,
                Offline::Queue | Offline::Stream => {
                    Duration::from_secs(settings.mqtt.max_session_expiry_seconds.into())
                }
            },
            revoked: if is_plaintext {
                active.plaintext_revoked.child_token()
            } else {
                active.revoked.child_token()
            },
        })
    }
}

impl Connection {
    /// Checks a client as [`Self::open`] does, without attaching it. Must run on the hub's runtime.
    pub(crate) async fn check_login(
        hub: Arc<Hub>,
        device: DeviceId,
        mut request: ConnectRequest,
    ) -> Result<(), Refusal> {
        CheckedLogin::new(&hub, device, &mut request)
            .await
            .map(drop)
    }

    /// Authenticates a client and attaches its session. Must run on the hub's runtime.
    pub(crate) async fn open(
        hub: Arc<Hub>,
        device: DeviceId,
        mut request: ConnectRequest,
        will_expiry: Option<Duration>,
        suite: Option<TlsSuite>,
    ) -> Result<Box<Self>, Refusal> {
        let edge = &hub.edge.clone().over_tls(suite);
        let will_delay = request.will.as_ref().map(|will| will.delay);
        let login = CheckedLogin::new(&hub, device, &mut request).await?;
        let device = login.device;
        let name = login.authenticated.profile().to_owned();
        let expiry = request.session_expiry.min(login.max_expiry);
        let will_delay = will_delay.unwrap_or_default().min(expiry);
        let will = login.will.map(|will| {
            let will = will.into_timed_will(will_delay, will_expiry);
            with_topic_names(will, &device, &request.client_id)
        });
        let delayed_will = will.as_ref().and_then(copy_if_delayed);
        let options = PlainOptions {
            client_id: login.module,
            will,
            peer: request.peer,
            websocket: request.transport == Transport::WebSocket,
            clean_start: request.clean_start,
        };
        if login.profile.has_children() {
            // Children may have been added to the profile after it was assigned to the device.
            make_gateway(edge.client(), &device).await?;
        }
        let session = edge.connect_plain(login.authenticated, options).await?;
        let mut connection = Self::new(&hub, session, &login.profile, login.rights, login.revoked);
        connection.delayed_will = delayed_will;
        let claimed = connection.claim_session(request.clean_start, expiry, &name);
        if let Err(refusal) = Box::pin(claimed).await {
            edge.note_claim(&Identity::device(device), &refusal);
            connection.set_close_cause(&refusal);
            connection.session.detach(Departure::Clean).await;
            return Err(refusal);
        }
        connection.show_subscriptions();
        Ok(connection)
    }

    fn new(
        hub: &Arc<Hub>,
        session: Session,
        profile: &Arc<Profile>,
        rights: Rights,
        revoked: CancellationToken,
    ) -> Box<Self> {
        Box::new(Self {
            hub: Arc::clone(hub),
            session: Arc::new(session),
            profile: Arc::clone(profile),
            rights: Arc::new(rights),
            revoked,
            delayed_will: None,
            is_resumed: false,
            saver: None,
            session_id: None,
            backlog: None,
            must_read_resumed: false,
            reading_resumed: None,
            receipts: None,
            subscription_bytes: 0,
            subscriptions: Vec::new(),
            subscriber: None,
            shared: None,
            channels: Channels::NONE,
            ready: VecDeque::new(),
            replays: VecDeque::new(),
            may_have_more: true,
            window: Window::default(),
            losses: Losses::new(),
            commands: Commands::default(),
            methods: PendingMethods::default(),
            desired_version: 0,
            children: profile.has_children().then(|| Children::new(profile)),
        })
    }

    async fn claim_session(
        &mut self,
        clean_start: bool,
        mut expiry: Duration,
        profile: &str,
    ) -> Result<(), Refusal> {
        let edge = self.hub.edge.clone();
        let offline = self.profile.offline_at(edge.client().level());
        if offline == Offline::None {
            return Ok(());
        }
        let slot = SlotKind::of(&self.profile);
        if let Some(kind) = slot.filter(|_| !expiry.is_zero()) {
            let limit = self.hub.settings().mqtt.max_stream_sessions as usize;
            match Box::pin(self.hub.quota.acquire(&edge, kind, self.identity(), limit)).await {
                Err(full)
                    if kind == SlotKind::Default
                        && full.code() == ErrorCode::IotHubQuotaExceeded =>
                {
                    self.note_refused_request(&full);
                    expiry = Duration::ZERO;
                }
                acquired => acquired?,
            }
        }
        let is_stream_mode = offline == Offline::Stream;
        let mut kept = KeptSession::new(edge, &self.session, expiry, is_stream_mode, slot);
        let stored = Box::pin(kept.claim(&self.session, clean_start)).await?;
        self.session_id = Some(kept.id);
        if kept.is_stored() {
            self.saver = Some(Saver::new(kept));
        }
        if let Some(stored) = stored {
            Box::pin(self.resume(stored, profile)).await?;
        }
        Ok(())
    }
}

/// Records the user name (`%u`) and client id (`%c`) in the will, so that the partition can authorize it again if the
/// profile changes.
fn with_topic_names(mut will: Event, device: &DeviceId, client_id: &str) -> Event {
    TopicNames::new(device.as_str(), &user_of_device(device), Some(client_id)).record_in(&mut will);
    will
}

fn copy_if_delayed(will: &Event) -> Option<Box<Event>> {
    (!plain::will_delay(will).is_zero()).then(|| Box::new(will.clone()))
}

fn check_plaintext(hub: &Hub) -> Result<(), Refusal> {
    if hub.refresh()?.mqtt.plaintext {
        return Ok(());
    }
    Err(denied(
        "the hub does not allow MQTT without TLS: use port 8883, or set mqtt.plaintext",
    ))
}

/// Takes the request's credential. A password has precedence over a certificate.
fn secret(request: &mut ConnectRequest) -> Result<Secret, Refusal> {
    let password = request
        .password
        .take()
        .filter(|password| !password.is_empty());
    match (password, request.certificates.take()) {
        (Some(password), _) => Ok(Secret::Password(password.to_vec())),
        (None, Some(chain)) => Ok(Secret::Certificate(chain)),
        (None, None) => Err(Refusal::new(
            ErrorCode::IotHubUnauthorized,
            "a password or a certificate is required",
        )),
    }
}

fn module_id(client_id: &str) -> Result<ModuleId, Refusal> {
    let encoded = utf8_percent_encode(client_id, ESCAPED_IN_MODULE_ID).to_string();
    ModuleId::parse(&encoded).map_err(|error| {
        let reason = format!(
            "invalid client id {:?}: percent-encoded, {error}",
            excerpt(client_id)
        );
        Refusal::new(ErrorCode::IotHubFormatError, reason)
    })
}

fn check_will(
    will: Will,
    rights: &Rights,
    settings: &Settings,
    level: Level,
) -> Result<Publish, Refusal> {
    let mut publish = will.publish;
    take_tags(&mut publish);
    check_topic_name(&publish.topic, settings)
        .and_then(|()| rights.check_publish(&publish.topic))
        .map_err(|refusal| {
            Refusal::new(refusal.code(), format!("the will is refused: {refusal}"))
        })?;
    if command_targets(settings, &publish.topic).next().is_some() {
        // Wills are never queued as commands. Release 0.7 delivers one from the log only if it has QoS 0.
        if level >= Level::V0_8 {
            let tag = (COMMAND_PROPERTY.to_owned(), WILL_TAG.to_owned());
            publish.user_properties.push(tag);
        } else {
            publish.qos = 0;
        }
    }
    Ok(publish)
}
