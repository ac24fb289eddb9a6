//! One connected client.

mod acknowledge;
mod children;
mod commands;
mod deliver;
mod event;
mod losses;
mod mapping;
mod open;
mod outgoing;
mod publish;
mod receipts;
mod replay;
mod request;
mod resend;
mod resume;
mod save;
mod select;
mod subscribe;
mod unreleased;
mod window;

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use futures::future::{join, join_all};
use roost_actors::TroubleKind;
use roost_edge::{Departure, Refusal, Session};
use roost_model::plain::{will_delay, will_to_publish_at};
use roost_model::{Channels, Event, Identity, Timestamp};
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use self::children::Children;
use self::losses::Losses;
use self::mapping::PendingMethods;
pub use self::outgoing::{AckKind, Acknowledgement, Handshake, Outgoing, UnexpectedAck};
pub use self::publish::Receipt;
use self::receipts::Receipts;
use self::replay::Replay;
pub use self::request::{ConnectRequest, Transport, Will};
use self::resend::Contents;
use self::resume::Backlog;
use self::save::Saver;
pub(crate) use self::select::{Candidate, select_hub};
use self::window::Window;
use crate::command::Commands;
use crate::hub::Hub;
use crate::metrics;
use crate::profile::{Profile, Rights};
use crate::shared::{Membership, SharedMessage};
use crate::subscription::{Subscription, SubscriptionOptions};
use crate::tail::Subscriber;
use crate::task::Task;

/// The session of a plain MQTT client. The protocol layer calls it from one task.
///
/// Dropping it without [`Connection::close`] counts as a lost connection.
#[derive(Debug)]
pub struct Connection {
    hub: Arc<Hub>,
    session: Arc<Session>,
    profile: Arc<Profile>,
    rights: Arc<Rights>,
    /// Cancelled when the settings no longer allow the connection.
    revoked: CancellationToken,
    /// A copy of the will that the partition delays. It is due earlier if a DISCONNECT shortens the session's expiry.
    delayed_will: Option<Box<Event>>,
    is_resumed: bool,
    saver: Option<Box<Saver>>,
    /// The id of the stored session. `None` if the profile keeps no sessions.
    session_id: Option<u64>,
    /// The events that a resumed session has missed. `None` once it has caught up.
    backlog: Option<Box<Backlog>>,
    /// Whether the window has resumed deliveries whose read has not started.
    must_read_resumed: bool,
    reading_resumed: Option<Task<Result<Contents, Refusal>>>,
    /// `None` until the client has published with QoS 2.
    receipts: Option<Box<Receipts>>,

    /// The number of bytes that the subscriptions count against `mqtt.max_subscription_bytes`.
    subscription_bytes: usize,
    /// The subscriptions that are not shared, sorted by filter.
    subscriptions: Vec<Subscription>,
    /// Receives the matching events. `None` before the first subscription.
    subscriber: Option<Subscriber>,
    shared: Option<Box<SharedSubscriptions>>,
    /// The channels that the session is subscribed to.
    channels: Channels,

    /// Messages that are sent before all others.
    ready: VecDeque<Outgoing>,
    /// The retained messages of new subscriptions, which are sent before live ones.
    replays: VecDeque<Replay>,
    /// Whether the last call of [`Connection::try_next`] may have left messages.
    may_have_more: bool,
    window: Window,
    losses: Losses,
    commands: Commands,
    methods: PendingMethods,
    /// The version of the desired properties that was sent last.
    desired_version: u64,
    children: Option<Box<Children>>,
}

#[derive(Debug)]
struct SharedSubscriptions {
    members: Vec<SharedSubscription>,
    sender: mpsc::Sender<SharedMessage>,
    messages: mpsc::Receiver<SharedMessage>,
}

#[derive(Debug)]
struct SharedSubscription {
    name: Arc<str>,
    options: SubscriptionOptions,
    membership: Membership,
}

impl Connection {
    /// Returns the device, or the module that represents this connection.
    pub fn identity(&self) -> &Identity {
        self.session.identity()
    }

    /// Returns the name of the hub, for the log field `hub`.
    pub fn hub_label(&self) -> &str {
        self.session.hub_label()
    }

    /// Returns the current time on this node's clock.
    pub fn now(&self) -> Timestamp {
        self.session.now()
    }

    /// Returns whether a kept session was resumed.
    pub fn is_resumed(&self) -> bool {
        self.is_resumed
    }

    /// Returns how long the session outlives the connection.
    pub fn session_expiry(&self) -> Duration {
        self.saver
            .as_ref()
            .map_or(Duration::ZERO, |saver| saver.kept.expiry)
    }

    /// Changes the expiry of a kept session, as a DISCONNECT packet may.
    pub fn set_session_expiry(&mut self, expiry: Duration) {
        let max_expiry = self.hub.settings().mqtt.max_session_expiry_seconds;
        if self.is_kept()
            && let Some(saver) = &mut self.saver
        {
            saver.kept.expiry = expiry.min(Duration::from_secs(max_expiry.into()));
        }
    }

    /// Returns whether the profile allows shared subscriptions.
    pub fn can_share(&self) -> bool {
        self.profile.can_share()
    }

    /// Returns the hub's maximum message size, in bytes.
    pub fn max_message_bytes(&self) -> usize {
        self.session.max_message_bytes()
    }

    /// Returns whether a publish past a limit is dropped like a denied one, as it is until the upgrade from 0.7 is
    /// finished.
    pub fn drops_past_limits(&self) -> bool {
        self.drops_denied() && self.hub.edge.client().level() < roost_model::Level::V0_8
    }

    /// Returns whether the profile requires a denied publish to be acknowledged and dropped. This applies if the
    /// protocol could otherwise only close the connection.
    pub fn drops_denied(&self) -> bool {
        self.profile.drops_denied()
    }

    /// Counts and logs a refused publish, and records it for the device's diagnostics.
    pub fn note_refused_message(&self, refusal: &Refusal) {
        self.record_refusal(TroubleKind::MessageRefused, refusal);
    }

    /// As [`Self::note_refused_message`], for any other request.
    pub fn note_refused_request(&self, refusal: &Refusal) {
        self.record_refusal(TroubleKind::RequestRefused, refusal);
    }

    fn record_refusal(&self, kind: TroubleKind, refusal: &Refusal) {
        note_refusal(&self.session, kind, refusal);
    }

    /// Sets the close cause of the connection and its children. See [`Session::set_close_cause`].
    pub fn set_close_cause(&self, cause: impl std::fmt::Display) {
        self.session.set_close_cause(&cause);
        for child in self
            .children
            .iter()
            .flat_map(|children| children.attached.values())
        {
            child
                .session
                .set_close_cause(format_args!("its gateway's connection ended: {cause}"));
        }
    }

    /// Updates the list of subscriptions that operators see.
    fn show_subscriptions(&self) {
        let unshared = self
            .subscriptions
            .iter()
            .map(|subscription| (subscription.filter.as_str(), subscription.options.qos));
        let members = self.shared.iter().flat_map(|shared| &shared.members);
        let shared = members.map(|subscription| (&*subscription.name, subscription.options.qos));
        self.session
            .show_subscriptions(shared.chain(unshared).collect());
    }

    /// Ends the connection. [`Departure::Lost`] publishes the will, after its delay.
    pub async fn close(self: Box<Self>, departure: Departure) {
        let _ = self.spawn_close(departure).await;
    }

    fn spawn_close(mut self: Box<Self>, departure: Departure) -> JoinHandle<()> {
        let client = self.hub.edge.client().clone();
        client.spawn(async move {
            self.flush_commands().await;
            let expiry = self.session_expiry();
            let early_will = self
                .delayed_will
                .take_if(|will| departure == Departure::Lost && expiry < will_delay(will));
            let hub = Arc::clone(&self.hub);
            let session = Arc::clone(&self.session);
            let revoked = self.revoked.clone();
            let is_delayed = early_will.is_some() && !expiry.is_zero();
            let detached = tokio::spawn(async move {
                if is_delayed {
                    let _ = timeout(expiry, session.closed()).await;
                }
                if let Some(will) = early_will
                    && !revoked.is_cancelled()
                    && let event = will_to_publish_at(&will, hub.edge.now())
                    && let Ok(receipt) = session.send_notice(event, false).await
                    && receipt.await.is_ok()
                {
                    // A clean detach discards the partition's copy of the will.
                    return session.detach(Departure::Clean).await;
                }
                session.detach(departure).await;
            });
            let children = self.children.take();
            let children = children.into_iter().map(|children| children.detach());
            join(join_all(children), self.suspend()).await;
            if !is_delayed {
                let _ = detached.await;
            }
        })
    }

    /// Saves the session and leaves the shared subscriptions.
    async fn suspend(&mut self) {
        self.record_losses();
        let saved = self.save(false).await;
        let expiry = self.session_expiry();
        let members = self
            .shared
            .take()
            .into_iter()
            .flat_map(|shared| shared.members);
        let leave_all = join_all(
            members
                .map(|member| member.membership.leave(expiry))
                .collect::<Vec<_>>(),
        );
        leave_all.await;
        if let Err(error) = saved {
            let hub = self.hub_label();
            let id = self.identity();
            tracing::info!(hub, %id, "cannot save the session; messages may be delivered again: {error}");
        }
    }
}

fn note_refusal(session: &Session, kind: TroubleKind, refusal: &Refusal) {
    let hub = session.hub_label();
    let id = session.identity();
    metrics::refused(hub, refusal.code());
    tracing::warn!(hub, %id, reason = %refusal, "request of a plain MQTT client refused");
    session.note_refusal(kind, refusal);
}
