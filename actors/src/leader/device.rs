//! The device actor: owns one device's or module's twin, cloud-to-device queue and connection state.
//!
//! ```text
//!  request ─► partition actor ─► mailbox ─► Device::serve ─► task ─► read barrier or proposal ─► reply
//!                                   ▲            │
//!  connects, jobs ── notices ───────┘            └─► pump ─► the device's session
//! ```
//!
//! The actor is virtual. It runs at the leader of the device's partition, is started by a request, and stops when it is
//! idle or the term ends. It can stop at any of these times because the partition's tables hold all durable state: the
//! log is the authority, `apply` checks every rule, and a read first passes the read barrier.
//!
//! A handler never waits for consensus. It spawns a task that does, and that replies. These tasks run concurrently, so
//! the log decides the order of writes. Only [`reports`] and the [`Pump`], which stores and delivers cloud-to-device
//! messages, keep the order of arrival.
//!
//! When the term ends, the requests in the mailbox are refused, and their senders retry at the next leader. The pump is
//! cancelled, and other tasks run to their end.
//!
//! Telemetry of sessions, imports, bulk calls and jobs concern many devices, and write to the log in batches instead.
//!
//! # Adding an operation
//!
//! An operation that [`ReadTwin`] or [`ChangeTwin`] can express, such as clearing the tags, needs none of these steps.
//!
//! 1. Define the request in [`crate::wire::twin`] or one of its siblings. Give it a row in the table of [`crate::wire`]
//!    with `AtDeviceActor`, a new tag, a retry rule and the [`Level`](roost_model::Level) that introduces it. The rule
//!    is `Always` if repeating the request is harmless, and `IfNotStarted` otherwise. Add a sample to
//!    `wire/samples.txt`; a test fails without one.
//! 2. Add it to [`DeviceRequest`], and add an arm to [`Device::serve`]. The crate does not compile without both.
//! 3. Write the handler in [`twin`] or one of its siblings. [`twin::read`] is an example of a read, and
//!    [`twin::change`] of a write. A read must call [`Leadership::barrier`] first, or it may return stale data. A
//!    write proposes one of the operations in [`roost_partition::operation`].
//! 4. Send the request from a method of [`crate::HubClient`] for back ends, or [`crate::DeviceClient`] for devices.

mod mailbox;
mod method;
mod queue;
mod queue_admin;
mod reports;
mod session;
mod stream;
mod telemetry;
mod twin;

use std::sync::Arc;

use futures::FutureExt as _;
use futures::future::BoxFuture;
use ractor::{Actor, ActorProcessingErr, ActorRef};
use roost_model::{Gcra, Identity};
use tokio::sync::oneshot;

use super::activity::{Activity, ActivityGuard};
use super::connection::ConnectionState;
use super::pump::Pump;
use super::{Leadership, registry};
use crate::wire::device_stream::FindStreamSession;
use crate::wire::error::Refused;
use crate::wire::method::InvokeMethod;
use crate::wire::queue::{
    ListDeadLetters, ListMessages, PurgeMessages, ReceiveMessage, RemoveDeadLetters,
    ResubmitMessage, SendMessage, SettleReceived,
};
use crate::wire::registry::{ChangeIdentity, ReadConnection, RegisterIdentity, RemoveIdentity};
use crate::wire::reply::ReplyPort;
use crate::wire::request::Request;
use crate::wire::session::{ConnectSession, DetachSession, ProveCredential, SetSubscriptions};
use crate::wire::telemetry::SendEvents;
use crate::wire::twin::{ChangeTwin, FetchOwnTwin, ReadTwin, ReportProperties};
pub(super) use mailbox::DeviceRef;
pub(crate) use mailbox::Envelope;
use mailbox::requests;

/// A message to a device's actor.
pub(crate) enum DeviceMessage {
    Request(DeviceRequest),
    Session(SessionRequest),
    /// The device has connected or subscribed.
    Subscribed {
        has_messages: bool,
    },
    /// The queue may have messages to deliver.
    WakePump,
    /// Makes the actor panic on its next request. Only the simulation sends this.
    InjectPanic,
}

requests! {
    /// A request that starts the device's actor if it is not running. `for` names the field with the device's identity.
    enum DeviceRequest in DeviceMessage::Request {
        /// A back end reads the twin.
        ReadTwin for identity,
        /// A back end changes tags and desired properties.
        ChangeTwin for identity,
        /// The device reads its twin.
        FetchOwnTwin for identity,
        /// The device changes its reported properties.
        ReportProperties for identity,

        /// A back end queues a message.
        SendMessage for identity,
        /// The device polls for a message over HTTPS.
        ReceiveMessage for identity,
        /// The device completes, rejects or abandons a message.
        SettleReceived for identity,
        /// A back end queues dead letters again.
        ResubmitMessage for identity,
        /// A back end lists the queue.
        ListMessages for identity,
        /// A back end empties the queue.
        PurgeMessages for identity,
        /// A back end lists the dead letters.
        ListDeadLetters for identity,
        /// A back end deletes dead letters.
        RemoveDeadLetters for identity,

        /// A back end reads the connection state.
        ReadConnection for identity,
        /// A back end calls a direct method.
        InvokeMethod for identity,
        /// A back end wants to open a stream.
        FindStreamSession for identity,
        /// The device sends telemetry without a session.
        SendEvents for identity,

        /// A back end creates the identity.
        RegisterIdentity for draft.identity,
        /// A back end updates the identity.
        ChangeIdentity for draft.identity,
        /// A back end deletes the identity.
        RemoveIdentity for identity,
    }
}

requests! {
    /// A step of connecting or disconnecting. It passes through a running actor, but does not start one: when a node
    /// fails, all of its devices take these steps at once.
    enum SessionRequest in DeviceMessage::Session {
        /// The device connects.
        ConnectSession for attach.identity,
        /// The device presents or renews a credential.
        ProveCredential for identity,
        /// The device changes its subscriptions.
        SetSubscriptions for identity,
        /// The device disconnects.
        DetachSession for identity,
    }
}

/// A request that a device's actor serves.
pub(crate) trait ForDevice: Request {
    fn identity(&self) -> &Identity;

    fn into_message(self, reply: ReplyPort<Self::Answer>) -> DeviceMessage;
}

/// The actor; its state is [`Device`].
#[derive(Debug)]
pub(super) struct DeviceActor;

/// The state of a running actor.
#[derive(Debug)]
pub(super) struct Device {
    leadership: Leadership,
    myself: DeviceRef,
    /// The session and its subscriptions.
    connection: Arc<ConnectionState>,
    /// The task that delivers the queue, if one has been started.
    pump: Option<Pump>,
    /// Closes when the latest reports have been committed. The next ones wait for it.
    last_reports: Option<oneshot::Receiver<()>>,
    /// The rate limiter for the device's sessionless telemetry, across all nodes.
    telemetry_rate: Arc<Gcra>,
    panics_on_request: bool,
}

impl Actor for DeviceActor {
    type Msg = (Envelope, ActivityGuard);
    type State = Device;
    type Arguments = (Leadership, Identity, Arc<Activity>);

    async fn pre_start(
        &self,
        actor: ActorRef<Self::Msg>,
        (leadership, identity, activity): Self::Arguments,
    ) -> Result<Device, ActorProcessingErr> {
        Ok(Device {
            myself: DeviceRef { actor, activity },
            connection: Arc::new(ConnectionState::new(leadership.reader().clone(), identity)),
            leadership,
            pump: None,
            last_reports: None,
            telemetry_rate: Arc::default(),
            panics_on_request: false,
        })
    }

    async fn handle(
        &self,
        _myself: ActorRef<Self::Msg>,
        (envelope, _guard): Self::Msg,
        device: &mut Device,
    ) -> Result<(), ActorProcessingErr> {
        if let Some(message) = envelope.open() {
            device.handle(message);
        }
        Ok(())
    }
}

// === impl Device ===

impl Device {
    fn handle(&mut self, message: DeviceMessage) {
        match message {
            DeviceMessage::Request(_) if self.panics_on_request => {
                // Unlike `panic!`, this skips the panic hook, with which the simulation detects real panics.
                std::panic::resume_unwind(Box::new("an injected panic"))
            }
            DeviceMessage::Request(request) => self.serve(request),
            DeviceMessage::Session(request) => self.spawn(request.serve(self.leadership.clone())),
            DeviceMessage::Subscribed { .. } => {
                self.connection.notify_subscribed();
                self.wake_pump();
            }
            DeviceMessage::WakePump => self.wake_pump(),
            DeviceMessage::InjectPanic => self.panics_on_request = true,
        }
    }

    fn serve(&mut self, request: DeviceRequest) {
        use DeviceRequest as R;
        let leader = self.leadership.clone();
        let connection = || Arc::clone(&self.connection);
        match request {
            R::ReadTwin(request, reply) => self.respond(reply, twin::read(leader, request)),
            R::ChangeTwin(request, reply) => self.respond(reply, twin::change(leader, request)),
            R::FetchOwnTwin(request, reply) => {
                self.respond(reply, twin::read_own(leader, connection(), request))
            }
            R::ReportProperties(request, reply) => self.report(request, reply),

            R::SendMessage(request, reply) => self.enqueue(request, reply),
            R::ReceiveMessage(request, reply) => {
                self.respond(reply, queue::lock_next_message(leader, request))
            }
            R::SettleReceived(request, reply) => self.settle(request, reply),
            R::ResubmitMessage(request, reply) => self.resubmit(request, reply),
            R::ListMessages(request, reply) => {
                self.respond(reply, queue_admin::list(leader, request))
            }
            R::PurgeMessages(request, reply) => {
                self.respond(reply, queue_admin::purge(leader, request))
            }
            R::ListDeadLetters(request, reply) => {
                self.respond(reply, queue_admin::list_dead_letters(leader, request))
            }
            R::RemoveDeadLetters(request, reply) => {
                self.respond(reply, queue_admin::remove_dead_letters(leader, request))
            }

            R::ReadConnection(request, reply) => {
                self.respond(reply, session::read(leader, request))
            }
            R::InvokeMethod(request, reply) => self.invoke_method(request, reply),
            R::FindStreamSession(request, reply) => {
                self.respond(reply, stream::find_session(leader, connection(), request))
            }
            R::SendEvents(request, reply) => self.send_events(request, reply),

            R::RegisterIdentity(request, reply) => {
                self.respond(reply, registry::create_identity(leader, request.draft))
            }
            R::ChangeIdentity(request, reply) => {
                self.respond(reply, registry::update_identity(leader, request))
            }
            R::RemoveIdentity(request, reply) => {
                self.respond(reply, registry::delete_identity(leader, request))
            }
        }
    }

    /// Spawns a task, and replies with its result.
    fn respond<A: 'static>(
        &self,
        reply: ReplyPort<A>,
        task: impl Future<Output = Result<A, Refused>> + Send + 'static,
    ) {
        // Boxed, so that tokio's task code is compiled once for all requests.
        self.spawn(reply.send_output(task).boxed());
    }

    /// Spawns a task, and keeps the actor running until it ends.
    fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        let guard = ActivityGuard::begin(&self.myself.activity);
        let runtime = &self.leadership.context.runtime;
        runtime.spawn(task.map(|()| drop(guard)));
    }
}

// === impl SessionRequest ===

impl SessionRequest {
    /// Returns the task that serves the request. It needs no state of the actor.
    fn serve(self, leader: Leadership) -> BoxFuture<'static, ()> {
        match self {
            Self::ConnectSession(request, reply) => {
                reply.send_output(session::connect(leader, request)).boxed()
            }
            Self::ProveCredential(request, reply) => {
                reply.send_output(session::prove(leader, request)).boxed()
            }
            Self::SetSubscriptions(request, reply) => reply
                .send_output(session::subscribe(leader, request))
                .boxed(),
            Self::DetachSession(request, reply) => {
                reply.send_output(session::detach(leader, request)).boxed()
            }
        }
    }
}
