//! Decides whether a client gets an event that its filters match.

use std::sync::Arc;
use std::time::Duration;

use roost_model::{Identity, Level, Settlement};

use super::Connection;
use super::outgoing::{AckTarget, Content};
use crate::command::{Tag, WILL_TAG};
use crate::kept::Location;
use crate::loss::Cause;
use crate::message::{Message, is_expired};

impl Connection {
    pub(super) fn on_event(&mut self, message: &Arc<Message>) {
        let publish = &message.publish;
        let device = self.identity().device.as_str();
        let tag = message
            .tags
            .iter()
            .filter_map(|tag| Tag::parse(tag))
            .find(|tag| tag.device == device && Some(tag.session) == self.session_id);
        let command = tag.and_then(|tag| tag.number);
        let comes_from_queue = tag.is_none()
            && message.sender != *self.identity()
            && publish.qos > 0
            && self
                .profile
                .commands
                .iter()
                .any(|template| template.capture_for(device, &publish.topic).is_some())
            && !message.tags.iter().any(|tag| tag == WILL_TAG);
        let backlog = self
            .backlog
            .as_ref()
            .filter(|backlog| backlog.contains(message));
        let has_no_copy = tag.is_some() && command.is_none();
        if comes_from_queue
            || (has_no_copy && backlog.is_some_and(|backlog| backlog.precedes_purge(message)))
            || backlog.is_some_and(|backlog| !backlog.allows(message))
            || self.withholds(&message.sender, &publish.topic, &message.tags)
        {
            return;
        }
        let is_queued = command.is_some_and(|it| backlog.is_none_or(|backlog| backlog.queues(it)));
        let has_expired = (publish.expires_at.is_some() && is_expired(publish, self.now()))
            || (backlog.is_some() && tag.is_some() && !is_queued && self.is_past_ttl(message));
        let delivers_qos0 = backlog.is_none()
            || (self.profile.queues_qos0() && (!self.merges_commands() || tag.is_some()));
        let is_local = self.is_local(&message.sender);
        let mut matching = self.matching(&publish.topic, |subscription| {
            subscription.started_before_event(message.partition, message.sequence)
                && !(is_local && subscription.options.no_local)
                && (delivers_qos0 || self.delivery_qos(subscription.options, publish) > 0)
        });
        if has_expired && !matching.is_empty() {
            matching.clear();
            if publish.qos > 0 && self.rights.may_receive(&publish.topic) {
                self.count_loss(None, Cause::MessageExpired);
            }
        }
        if command.is_some() && !is_queued {
            // The command's copy has expired, or was delivered or purged.
            return;
        }
        if self.backlog.is_some() {
            self.release_commands_until(message.enqueued_at);
        }
        let location = Location::Event(message.partition, message.sequence);
        let last = self.queue_packets(
            &Content::Logged(Arc::clone(message)),
            Some(location),
            matching,
        );
        let Some(sequence) = command else {
            return;
        };
        match last {
            Some(last) => {
                last.acknowledgement.0 = AckTarget::Command(sequence);
                self.commands.mark_sent(sequence);
            }
            None => self.settle_command(sequence, Settlement::Reject),
        }
    }

    /// Returns whether the profile withholds another device's message from this client.
    pub(super) fn withholds(&self, sender: &Identity, topic: &str, tags: &[String]) -> bool {
        let (client, device) = (self.hub.edge.client(), &self.identity().device);
        self.profile.withholds(client, device, sender, topic, tags) && !self.is_local(sender)
    }

    /// Returns whether a sender is this connection or one of its children.
    fn is_local(&self, sender: &Identity) -> bool {
        let children = self.children.as_ref().filter(|_| !sender.is_module());
        sender == self.identity()
            || children.is_some_and(|children| children.attached.contains_key(&sender.device))
    }

    /// Returns whether a command is older than the time to live of the device's queue.
    fn is_past_ttl(&self, command: &Message) -> bool {
        let client = self.hub.edge.client();
        let ttl = Duration::from_secs(client.limits().devicebound_ttl_seconds.into());
        self.now().since(command.enqueued_at) >= ttl && client.level() >= Level::V0_8
    }
}
