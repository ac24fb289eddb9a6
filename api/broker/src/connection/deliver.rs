//! Delivers messages to a client.

use std::future::{pending, ready};
use std::sync::Arc;
use std::time::Duration;

use roost_edge::{Delivery, Refusal};
use roost_model::Identity;
use roost_model::plain::Publish;
use tokio::time::{sleep, sleep_until};

use super::Connection;
use super::outgoing::{AckTarget, Content, Outgoing};
use super::publish::profile_changed;
use super::replay;
use super::resend::Contents;
use super::save::Saved;
use crate::filter::visit_matching;
use crate::kept::Location;
use crate::loss::Cause;
use crate::message::{is_expired, take_tags};
use crate::retained::RetainedMessage;
use crate::shared::SharedMessage;
use crate::subscription::{Subscription, SubscriptionOptions, merge_by_identifier};
use crate::task;

/// How often to check whether the tails (the tasks that follow each partition's log) have reached the offsets that a
/// backlog or replay is waiting for. They must be polled, because they signal only matching events.
const BARRIER_POLL: Duration = Duration::from_millis(10);

/// The reason [`Connection::wait`] woke up.
enum Wakeup {
    Feed,
    SaveDue,
    Saved(Saved),
    ReceiptsDeleted(usize),
    ResumedRead(Contents),
    Delivery(Identity, Delivery),
    Shared(SharedMessage),
}

/// Waits for the future, or forever if there is none.
async fn or_pending<T>(future: Option<impl Future<Output = T>>) -> T {
    match future {
        Some(future) => future.await,
        None => pending().await,
    }
}

impl Connection {
    /// Resolves when [`Self::try_next`] or [`Self::next_handshake`] may have a packet. While `can_send` is false it
    /// takes no messages from the hub. Cancel-safe.
    ///
    /// # Errors
    /// The connection must end: 400027 after a takeover, 401003, 403012 and 404001 after a revocation, 503001 when the
    /// node stops or has lost the cluster.
    pub async fn wait(&mut self, can_send: bool) -> Result<(), Refusal> {
        let required = self.window.required_save();
        if self
            .saver
            .as_ref()
            .is_some_and(|saver| saver.is_urgent(required))
        {
            self.start_save();
        }
        self.delete_receipts();
        self.read_resumed();
        let wakeup = self.next_wakeup(can_send).await?;
        self.may_have_more = true;
        match wakeup {
            Wakeup::Feed => {}
            Wakeup::SaveDue => self.start_save(),
            Wakeup::Saved(saved) => self.on_saved(saved)?,
            Wakeup::ReceiptsDeleted(count) => self.on_receipts_deleted(count),
            Wakeup::ResumedRead(contents) => self.on_resumed_read(&contents),
            Wakeup::Delivery(target, delivery) => self.on_delivery(&target, delivery),
            Wakeup::Shared(message) => self.on_shared(message),
        }
        Ok(())
    }

    async fn next_wakeup(&mut self, can_send: bool) -> Result<Wakeup, Refusal> {
        let can_receive = can_send && !self.has_waiting_message() && self.window.has_room();
        let edge = &self.hub.edge;
        let rights = &self.rights;
        let is_replaying = self.replays.front().is_some_and(|replay| replay.is_due);
        let should_poll = !is_replaying
            && (self.backlog.is_some() || !self.replays.is_empty())
            && self
                .subscriber
                .as_ref()
                .is_none_or(|subscriber| !subscriber.awaits_page());
        let due_at = self
            .saver
            .as_ref()
            .filter(|saver| saver.running.is_none())
            .map(|saver| saver.due_at);
        let saving = self
            .saver
            .as_mut()
            .and_then(|saver| saver.running.as_mut())
            .map(|(_, saving)| saving);
        let deleting = self
            .receipts
            .as_mut()
            .and_then(|receipts| receipts.deleting.as_mut());
        let reading = self.reading_resumed.as_mut();
        let children = self
            .children
            .as_mut()
            .map(|children| children.deliveries.recv());
        let shared = self.shared.as_mut().map(|shared| shared.messages.recv());
        let retained = is_replaying.then(|| replay::wait(&mut self.replays, edge, rights));
        let arrived = self
            .subscriber
            .as_ref()
            .map(|subscriber| subscriber.arrived());
        let wakeup = tokio::select! {
            biased;
            reason = self.session.closed() => return Err(reason.into()),
            () = self.revoked.cancelled() => return Err(profile_changed()),
            saved = or_pending(saving) => Wakeup::Saved(saved.map_err(|_| task::stopping())?),
            count = or_pending(deleting) => Wakeup::ReceiptsDeleted(count.map_err(|_| task::stopping())?),
            read = or_pending(reading) => Wakeup::ResumedRead(read.map_err(|_| task::stopping())??),
            () = or_pending(due_at.map(|at| Box::pin(sleep_until(at)))) => Wakeup::SaveDue,
            delivery = self.session.next_delivery(), if can_receive => {
                Wakeup::Delivery(self.session.identity().clone(), delivery)
            }
            Some(child) = or_pending(children), if can_receive => {
                let (id, delivery) = *child;
                Wakeup::Delivery(Identity::device(id), delivery)
            }
            read = or_pending(retained), if can_receive => read.map(|()| Wakeup::Feed)?,
            Some(message) = or_pending(shared), if can_receive => Wakeup::Shared(message),
            () = ready(()), if can_send && self.may_have_more => Wakeup::Feed,
            () = or_pending(arrived), if can_receive && !is_replaying => Wakeup::Feed,
            () = or_pending(should_poll.then(|| Box::pin(sleep(BARRIER_POLL)))), if can_receive => Wakeup::Feed,
        };
        Ok(wakeup)
    }

    /// Returns the next message, if one is ready and the client has room for it.
    ///
    /// # Errors
    /// The connection must end: 403002 for a subscriber that is too slow.
    pub fn try_next(&mut self) -> Result<Option<Outgoing>, Refusal> {
        let saved = self.last_durable_save();
        if let Some(outgoing) = self.window.pop_staged(saved) {
            return Ok(Some(outgoing));
        }
        if !self.may_have_more && self.has_no_message_source() {
            return Ok(None);
        }
        while self.window.has_room() {
            if let Some(outgoing) = self.window.take_next(&mut self.ready) {
                self.mark_changed();
                if let Some(outgoing) = self.window.admit(outgoing, self.next_save()) {
                    return Ok(Some(outgoing));
                }
            } else if self.has_waiting_message() {
                break;
            } else if !self.refill()? {
                self.ready.shrink_to_fit();
                self.window.shrink();
                break;
            }
        }
        self.may_have_more = false;
        self.record_losses();
        Ok(None)
    }

    /// Returns whether nothing is ready and [`Self::refill`] has nothing to read, as for a client that only publishes.
    fn has_no_message_source(&self) -> bool {
        self.subscriber.is_none()
            && self.shared.is_none()
            && self.backlog.is_none()
            && self.replays.is_empty()
            && !self.has_waiting_message()
    }

    fn has_waiting_message(&self) -> bool {
        !self.ready.is_empty() || self.window.is_resuming()
    }

    /// Processes the next event, replay or shared message, which may add packets to `ready`. Returns `false` if there
    /// is nothing to do.
    fn refill(&mut self) -> Result<bool, Refusal> {
        // Retained messages follow the events from before their subscription, and precede all later ones.
        let message = match (&self.subscriber, self.replays.front()) {
            (Some(subscriber), None) => subscriber.pop(&[])?,
            (Some(subscriber), Some(replay)) if !replay.is_due => subscriber.pop(&replay.ends)?,
            _ => None,
        };
        let ends_backlog = self.backlog.as_ref().is_some_and(|backlog| {
            message
                .as_ref()
                .is_none_or(|message| !backlog.contains(message))
                && self.has_read_up_to(&backlog.ends)
        });
        if ends_backlog {
            self.backlog = None;
            self.release_commands();
        }
        if let Some(message) = message {
            self.on_event(&message);
            return Ok(true);
        }
        self.start_replay();
        let replays = self.replays.len();
        if let Some((retained, options)) = replay::pop(&mut self.replays) {
            self.on_retained(retained, options);
            return Ok(true);
        }
        if let Some(message) = self
            .shared
            .as_mut()
            .and_then(|shared| shared.messages.try_recv().ok())
        {
            self.on_shared(message);
            return Ok(true);
        }
        Ok(ends_backlog || self.replays.len() < replays)
    }

    fn has_read_up_to(&self, ends: &[u64]) -> bool {
        self.subscriber.as_ref().is_none_or(|subscriber| {
            subscriber
                .cursors()
                .iter()
                .zip(ends)
                .all(|(cursor, end)| cursor >= end)
        })
    }

    /// Makes the next replay due, if the events from before its subscription have been sent.
    fn start_replay(&mut self) {
        let first = self.replays.front();
        if first.is_some_and(|first| !first.is_due && self.has_read_up_to(&first.ends)) {
            self.replays[0].is_due = true;
        }
    }

    /// Returns the options of the subscriptions that match a topic and satisfy `applies`.
    pub(super) fn matching(
        &self,
        topic: &str,
        applies: impl Fn(&Subscription) -> bool,
    ) -> Vec<SubscriptionOptions> {
        let mut matching = Vec::new();
        let mut visit = |subscription: &Subscription| {
            if applies(subscription) {
                matching.push(subscription.options);
            }
        };
        visit_matching(&self.subscriptions, topic, &mut visit);
        matching
    }

    pub(super) fn delivery_qos(&self, options: SubscriptionOptions, publish: &Publish) -> u8 {
        if self.profile.upgrade_qos {
            options.qos
        } else {
            options.qos.min(publish.qos)
        }
    }

    /// Queues one packet for each subscription identifier, and returns the last, which has the highest QoS. Returns
    /// `None` if nothing matches or the client may not receive the topic.
    pub(super) fn queue_packets(
        &mut self,
        content: &Content,
        location: Option<Location>,
        mut matching: Vec<SubscriptionOptions>,
    ) -> Option<&mut Outgoing> {
        let publish = content.publish();
        if matching.is_empty() || !self.rights.may_receive(&publish.topic) {
            return None;
        }
        if matching.len() > 1 {
            merge_by_identifier(&mut matching);
        }
        // QoS 2 requires a message that a resumed session can read again.
        let max_qos = if location.is_some() { 2 } else { 1 };
        for options in matching {
            let qos = self.delivery_qos(options, publish).min(max_qos);
            let mut outgoing = Outgoing::new(content.clone(), location.clone(), qos);
            outgoing.retain = options.retain_as_published && publish.retain;
            outgoing.identifiers.extend(options.identifier);
            self.ready.push_back(outgoing);
        }
        self.may_have_more = true;
        self.ready.back_mut()
    }

    /// Sends a message that is not stored. Returns `false` if no subscription matches.
    pub(super) fn send_direct(&mut self, publish: Publish) -> bool {
        let matching = self.matching(&publish.topic, |_| true);
        self.queue_packets(&Content::Direct(Arc::new(publish)), None, matching)
            .is_some()
    }

    fn on_retained(&mut self, mut retained: RetainedMessage, options: SubscriptionOptions) {
        let topic = retained.publish.topic.clone();
        let tags = take_tags(&mut retained.publish);
        if self.withholds(&Identity::device(retained.device), &topic, &tags) {
            return;
        }
        let matching = vec![options];
        let location = Location::Retained(retained.partition, retained.sequence, topic);
        let content = Content::Direct(Arc::new(retained.publish));
        if let Some(outgoing) = self.queue_packets(&content, Some(location), matching) {
            outgoing.retain = true;
        }
    }

    fn on_shared(&mut self, shared: SharedMessage) {
        let SharedMessage {
            message,
            ack_handle,
        } = shared;
        if ack_handle.is_revoked() {
            return;
        }
        let (name, publish) = (&ack_handle.name, &message.publish);
        if self.withholds(&message.sender, &publish.topic, &message.tags) {
            return ack_handle.complete();
        }
        if is_expired(publish, self.now()) {
            if publish.qos > 0 {
                self.count_loss(Some(Arc::clone(name)), Cause::MessageExpired);
            }
            return ack_handle.complete();
        }
        let members = self.shared.iter().flat_map(|shared| &shared.members);
        let matching = members
            .filter(|member| member.name == *name)
            .map(|member| member.options)
            .collect();
        match self.queue_packets(&Content::Logged(Arc::from(message)), None, matching) {
            Some(outgoing) => outgoing.acknowledgement.0 = AckTarget::Shared(ack_handle),
            None => ack_handle.complete(),
        }
    }

    fn on_delivery(&mut self, target: &Identity, delivery: Delivery) {
        match delivery {
            Delivery::Message(command) => self.on_command(*command),
            Delivery::Method(request) => self.on_method(target, request),
            Delivery::Desired { version, patch } => self.on_desired(target, version, patch),
            Delivery::Stream(_) => {}
        }
    }
}
