//! The messages that go to a client.

use std::future::{pending, ready};
use std::sync::Arc;

use roost_edge::{Delivery, ReceivedMessage, Refusal};
use roost_model::plain::Publish;
use roost_model::{Identity, LockToken, PartitionId, Settlement};
use tokio::time::sleep_until;

use super::Connection;
use super::publish::profile_changed;
use crate::command::command_message;
use crate::message::{Message, is_expired};
use crate::shared::{SharedMessage, Ticket};
use crate::subscription::{Subscription, SubscriptionOptions};

/// A message for the client.
#[derive(Debug)]
pub struct Outgoing {
    content: Content,
    /// 0 or 1.
    pub qos: u8,
    pub retain: bool,
    /// The identifiers of the matching subscriptions.
    pub identifiers: Vec<u32>,
    /// For [`Connection::acknowledge`]: after the client's PUBACK, or after the write if the QoS is 0.
    pub acknowledgement: Acknowledgement,
}

#[derive(Debug)]
enum Content {
    Logged(Arc<Message>),
    Direct(Box<Publish>),
}

/// A handle with which a delivered message is acknowledged or rejected.
#[derive(Debug)]
pub struct Acknowledgement(Source);

#[derive(Debug)]
enum Source {
    Untracked,
    Event(PartitionId, u64),
    Command(LockToken),
    Shared(Ticket),
}

/// The reason [`Connection::wait`] woke up.
enum Wakeup {
    Feed,
    SaveDue,
    Delivery(Identity, Delivery),
    Retained(Option<Result<Box<Publish>, Refusal>>),
    Shared(SharedMessage),
}

impl Outgoing {
    /// Returns the message. Its QoS and retain flag are the publisher's.
    pub fn publish(&self) -> &Publish {
        self.content.publish()
    }
}

impl Content {
    fn publish(&self) -> &Publish {
        match self {
            Self::Logged(message) => &message.publish,
            Self::Direct(publish) => publish,
        }
    }
}

/// Waits for the future, or forever if there is none.
async fn optional<T>(future: Option<impl Future<Output = T>>) -> T {
    match future {
        Some(future) => future.await,
        None => pending().await,
    }
}

impl Connection {
    /// Resolves when [`Self::try_next`] may have a message. While `accepts` is false it takes no messages from the hub.
    /// Cancel-safe.
    ///
    /// # Errors
    /// The connection must end: 400027 after a takeover, 401003, 403012 and 404001 after a revocation, 503001 when the
    /// node stops or has lost the cluster.
    pub async fn wait(&mut self, accepts: bool) -> Result<(), Refusal> {
        let takes = accepts && self.ready.is_empty();
        let edge = &self.hub.edge;
        let rights = &self.rights;
        let is_live = self.replays.is_empty();
        let due_at = self.saver.as_ref().map(|saver| saver.due_at);
        let children = self
            .children
            .as_mut()
            .map(|children| children.deliveries.recv());
        let shared = self.shared.as_mut().map(|shared| shared.messages.recv());
        let retained = self
            .replays
            .front_mut()
            .map(|replay| replay.next(edge, rights));
        let arrived = self
            .subscriber
            .as_ref()
            .map(|subscriber| subscriber.arrived());
        let wakeup = tokio::select! {
            biased;
            reason = self.session.closed() => return Err(reason.into()),
            () = self.revoked.cancelled() => return Err(profile_changed()),
            () = optional(due_at.map(|at| Box::pin(sleep_until(at)))) => Wakeup::SaveDue,
            delivery = self.session.next_delivery(), if takes => {
                Wakeup::Delivery(self.session.identity().clone(), delivery)
            }
            Some(child) = optional(children), if takes => {
                let (id, delivery) = *child;
                Wakeup::Delivery(Identity::device(id), delivery)
            }
            retained = optional(retained), if takes => Wakeup::Retained(retained),
            Some(message) = optional(shared), if takes => Wakeup::Shared(message),
            () = ready(()), if accepts && self.may_have_more => Wakeup::Feed,
            () = optional(arrived), if takes && is_live => Wakeup::Feed,
        };
        self.may_have_more = true;
        match wakeup {
            Wakeup::Feed => {}
            Wakeup::SaveDue => self.save_if_due(),
            Wakeup::Delivery(target, delivery) => self.on_delivery(&target, delivery),
            Wakeup::Retained(retained) => self.on_retained(retained.transpose()?),
            Wakeup::Shared(message) => self.on_shared(message),
        }
        Ok(())
    }

    /// Returns the next message, if one is ready.
    ///
    /// # Errors
    /// The connection must end: 403002 for a subscriber that is too slow.
    pub fn try_next(&mut self) -> Result<Option<Outgoing>, Refusal> {
        loop {
            if let Some(outgoing) = self.ready.pop_front() {
                self.ready.shrink_to(self.ready.len() * 4);
                return Ok(Some(outgoing));
            }
            let subscriber = self.subscriber.as_ref().filter(|_| self.replays.is_empty());
            if let Some(message) = subscriber
                .map(|subscriber| subscriber.pop())
                .transpose()?
                .flatten()
            {
                if let Some(outgoing) = self.match_event(message) {
                    return Ok(Some(outgoing));
                }
            } else if let Some(message) = self
                .shared
                .as_mut()
                .and_then(|shared| shared.messages.try_recv().ok())
            {
                self.on_shared(message);
            } else {
                self.may_have_more = false;
                return Ok(None);
            }
        }
    }

    /// Marks a message as delivered.
    pub fn acknowledge(&mut self, acknowledgement: Acknowledgement) {
        self.settle(acknowledgement, Settlement::Complete);
    }

    /// Discards a message that cannot be sent to the client. A command is dead-lettered.
    pub fn reject(&mut self, acknowledgement: Acknowledgement) {
        self.settle(acknowledgement, Settlement::Reject);
    }

    fn settle(&mut self, acknowledgement: Acknowledgement, how: Settlement) {
        match acknowledgement.0 {
            Source::Untracked => {}
            Source::Event(partition, sequence) => {
                self.unacknowledged.remove(&(partition, sequence));
            }
            Source::Command(lock) => self.session.settle(lock, how),
            Source::Shared(ticket) => ticket.complete(),
        }
    }

    fn match_event(&mut self, message: Arc<Message>) -> Option<Outgoing> {
        let partition = message.partition;
        let sequence = message.sequence;
        let publish = &message.publish;
        let sender = &message.sender;
        let is_own = sender == self.identity();
        let is_local = is_own
            || (!sender.is_module()
                && self
                    .children
                    .as_ref()
                    .is_some_and(|children| children.attached.contains_key(&sender.device)));
        let device = self.identity().device.as_str();
        let is_queued = !is_own
            && publish.qos > 0
            && self
                .profile
                .commands
                .iter()
                .any(|command| command.capture_for(device, &publish.topic).is_some());
        if is_queued || (publish.expires_at.is_some() && is_expired(publish, self.now())) {
            return None;
        }
        let matching = self.matching(&publish.topic).filter(|subscription| {
            subscription.precedes(partition, sequence)
                && !(is_local && subscription.options.no_local)
        });
        let matching = matching.map(|subscription| subscription.options);
        let mut outgoing = self.address(Content::Logged(Arc::clone(&message)), matching)?;
        if self.is_kept_stream() {
            self.unacknowledged.insert((partition, sequence));
            outgoing.acknowledgement = Acknowledgement(Source::Event(partition, sequence));
        }
        Some(outgoing)
    }

    fn matching<'a>(&'a self, topic: &'a str) -> impl Iterator<Item = &'a Subscription> {
        self.subscriptions
            .iter()
            .filter(move |subscription| subscription.filter.matches(topic))
    }

    /// Builds one outgoing message for all matching subscriptions. Returns `None` if there are none or the client may
    /// not receive the topic.
    fn address(
        &self,
        content: Content,
        matching: impl Iterator<Item = SubscriptionOptions>,
    ) -> Option<Outgoing> {
        let mut granted = None;
        let mut keeps_retain = false;
        let mut identifiers = Vec::new();
        for options in matching {
            granted = granted.max(Some(options.qos));
            keeps_retain |= options.retain_as_published;
            identifiers.extend(options.identifier);
        }
        let granted = granted?;
        let publish = content.publish();
        if !self.rights.may_receive(&publish.topic) {
            return None;
        }
        Some(Outgoing {
            qos: if self.profile.upgrade_qos {
                granted
            } else {
                granted.min(publish.qos)
            },
            retain: keeps_retain && publish.retain,
            identifiers,
            acknowledgement: Acknowledgement(Source::Untracked),
            content,
        })
    }

    /// Sends a message that is not in the log. Returns `false` if no subscription matches.
    pub(super) fn send_direct(&mut self, publish: Publish) -> bool {
        let matching: Vec<_> = self
            .matching(&publish.topic)
            .map(|subscription| subscription.options)
            .collect();
        let Some(outgoing) = self.address(Content::Direct(Box::new(publish)), matching.into_iter())
        else {
            return false;
        };
        self.ready.push_back(outgoing);
        self.may_have_more = true;
        true
    }

    fn on_retained(&mut self, retained: Option<Box<Publish>>) {
        let (Some(publish), Some(replay)) = (retained, self.replays.front()) else {
            self.replays.pop_front();
            self.replays.shrink_to(self.replays.len());
            return;
        };
        if let Some(mut outgoing) =
            self.address(Content::Direct(publish), [replay.options].into_iter())
        {
            outgoing.retain = true;
            self.ready.push_back(outgoing);
        }
    }

    fn on_shared(&mut self, shared: SharedMessage) {
        let SharedMessage {
            name,
            message,
            ticket,
        } = shared;
        if ticket.is_void() {
            return;
        }
        let members = self.shared.iter().flat_map(|shared| &shared.members);
        let options = members
            .filter(|member| member.name == name)
            .map(|member| member.options);
        let is_current = !is_expired(&message.publish, self.now());
        let outgoing = self.address(Content::Logged(Arc::from(message)), options);
        match outgoing.filter(|_| is_current) {
            Some(mut outgoing) => {
                outgoing.acknowledgement = Acknowledgement(Source::Shared(ticket));
                self.ready.push_back(outgoing);
            }
            None => ticket.complete(),
        }
    }

    fn on_delivery(&mut self, target: &Identity, delivery: Delivery) {
        match delivery {
            Delivery::Message(command) if self.commands.is_new(&command) => {
                self.on_command(*command)
            }
            Delivery::Method(request) => self.on_method(target, request),
            Delivery::Desired { version, patch } => self.on_desired(target, version, patch),
            Delivery::Message(_) | Delivery::Stream(_) => {}
        }
    }

    /// Sends a command, or holds it until a filter matches.
    fn on_command(&mut self, command: ReceivedMessage) {
        let publish = command_message(command.content.clone());
        let publish = publish.filter(|publish| {
            self.rights.may_receive(&publish.topic) && !is_expired(publish, self.now())
        });
        let Some(publish) = publish else {
            // It has expired, or was queued before the device got this profile.
            return self.session.settle(command.lock, Settlement::Reject);
        };
        if !self.send_direct(publish) {
            self.commands.hold(command, self.session.now());
        } else if let Some(outgoing) = self.ready.back_mut() {
            outgoing.acknowledgement = Acknowledgement(Source::Command(command.lock));
        }
    }

    /// Tries the held commands again, after the subscriptions have changed.
    pub(super) fn release_commands(&mut self) {
        for command in self.commands.take_held(self.session.now()) {
            self.on_command(command);
        }
    }
}
