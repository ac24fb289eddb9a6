//! How messages reach a device's actor, and what happens to those that do not.

use std::sync::Arc;

use ractor::ActorRef;
use roost_cluster::SpawnBoxed as _;

use super::DeviceMessage;
use crate::leader::Leadership;
use crate::leader::activity::{Activity, ActivityGuard};
use crate::wire::error::Refused;

/// The address of a device's actor.
#[derive(Debug, Clone)]
pub(in crate::leader) struct DeviceRef {
    pub(in crate::leader) actor: ActorRef<(Envelope, ActivityGuard)>,
    pub(in crate::leader) activity: Arc<Activity>,
}

/// A message that has not been handled yet.
///
/// An actor that panics, or whose term ends, drops its mailbox. The requests in it were not started, so they are refused
/// in the way that makes their senders retry.
pub(crate) struct Envelope(Option<Box<DeviceMessage>>);

// === impl DeviceRef ===

impl DeviceRef {
    /// Queues a message, which keeps the actor running until it is handled.
    pub(in crate::leader) fn send(&self, envelope: Envelope) {
        let guard = ActivityGuard::begin(&self.activity);
        let _ = self.actor.cast((envelope, guard));
    }

    /// Makes the actor check whether it has messages to deliver.
    pub(super) fn wake_pump(&self) {
        self.send(Envelope::new(DeviceMessage::WakePump));
    }
}

// === impl Envelope ===

impl Envelope {
    pub(crate) fn new(message: DeviceMessage) -> Self {
        Self(Some(Box::new(message)))
    }

    /// Returns whether the message starts an actor that is not running.
    pub(in crate::leader) fn starts_actor(&self) -> bool {
        match self.0.as_deref() {
            Some(DeviceMessage::Session(_)) | None => false,
            Some(DeviceMessage::Subscribed { has_messages }) => *has_messages,
            Some(_) => true,
        }
    }

    /// Handles a message that does not [start an actor](Self::starts_actor), for a device that has none.
    pub(in crate::leader) fn serve_without_actor(self, leadership: &Leadership) {
        if let Some(DeviceMessage::Session(request)) = self.open() {
            let task = request.serve(leadership.clone());
            leadership.context.runtime.spawn_boxed(task);
        }
    }

    pub(super) fn open(mut self) -> Option<DeviceMessage> {
        self.0.take().map(|message| *message)
    }
}

impl Drop for Envelope {
    fn drop(&mut self) {
        match self.0.take().map(|message| *message) {
            Some(DeviceMessage::Request(request)) => request.refuse(Refused::NotLeader(None)),
            Some(DeviceMessage::Session(request)) => request.refuse(Refused::NotLeader(None)),
            _ => {}
        }
    }
}

/// Defines an enum whose variants each hold a request of the same name and its reply port, and implements `ForDevice`
/// for those requests.
macro_rules! requests {
    (
        $(#[$meta:meta])*
        enum $name:ident in DeviceMessage::$kind:ident {
            $($(#[$doc:meta])* $request:ident for $($field:ident).+,)*
        }
    ) => {
        $(#[$meta])*
        pub(crate) enum $name {
            $($(#[$doc])* $request($request, ReplyPort<<$request as Request>::Answer>),)*
        }

        impl $name {
            fn refuse(self, refused: Refused) {
                match self {
                    $(Self::$request(_, reply) => reply.refuse(refused),)*
                }
            }
        }

        $(impl ForDevice for $request {
            fn identity(&self) -> &Identity {
                &self.$($field).+
            }

            fn into_message(self, reply: ReplyPort<Self::Answer>) -> DeviceMessage {
                DeviceMessage::$kind($name::$request(self, reply))
            }
        })*
    };
}

pub(super) use requests;
