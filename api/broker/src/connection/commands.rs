//! Delivers the commands in the device's queue.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use roost_edge::{Delivery, ReceivedMessage, Refusal};
use roost_model::{Event, Settlement, SystemProperty, Timestamp};
use tokio::time::{Instant, sleep_until};

use super::Connection;
use super::outgoing::{AckTarget, Content};
use crate::command::{Command, MAX_HELD, Tag, command_message};
use crate::kept::Location;
use crate::message::{is_expired, take_tags};
use crate::profile::Offline;
use crate::task;

/// A command that was queued at least this long after it was published is treated as a resubmitted dead letter.
const RESUBMITTED_AFTER: Duration = Duration::from_secs(30);
/// How long a closing connection waits for the locks of acknowledged commands.
const LOCK_TIMEOUT: Duration = Duration::from_secs(1);
const PAGE_MESSAGES: u32 = 100;

impl Connection {
    /// Returns whether commands are delivered in order with the messages from the event log.
    pub(super) fn merges_commands(&self) -> bool {
        self.profile.offline == Some(Offline::Queue)
    }

    /// Reads the queue without waiting for locks, so that newer messages cannot overtake its commands. Returns the
    /// sequence numbers of the commands that the session will read from the event log instead.
    pub(super) async fn load_commands(
        &mut self,
        completed: &[u64],
    ) -> Result<BTreeSet<u64>, Refusal> {
        self.commands.is_loaded = true;
        let mut logged = BTreeSet::new();
        let mut after = None;
        loop {
            let client = self.hub.edge.client().clone();
            let identity = self.identity().clone();
            let request = Box::pin(async move {
                client
                    .waiting_messages(&identity, after, PAGE_MESSAGES)
                    .await
                    .map_err(Refusal::from)
            });
            let page = task::run(self.hub.edge.client(), request).await?;
            if page.is_empty() {
                return Ok(logged);
            }
            for queued in page {
                let sequence = queued.sequence;
                let state = queued.message;
                after = Some(sequence);
                if completed.contains(&sequence) {
                    self.settle_command(sequence, Settlement::Complete);
                } else if state.expires_at > self.now()
                    && self.accept_command(
                        sequence,
                        queued.content,
                        state.enqueued_at,
                        state.expires_at,
                    )
                {
                    logged.insert(sequence);
                }
                if self.commands.held.len() == MAX_HELD {
                    // Dropping the command is safe: the partition delivers it again, together with its lock.
                    self.commands.held.pop_last();
                }
            }
        }
    }

    pub(super) fn on_command(&mut self, command: ReceivedMessage) {
        let sequence = command.sequence;
        if let Some(settlement) = self.commands.on_lock(sequence, command.lock) {
            return self.settle_command(sequence, settlement);
        }
        self.accept_command(
            sequence,
            command.content,
            command.enqueued_at,
            command.expires_at,
        );
        self.release_commands();
    }

    /// Holds or discards a queued command. Returns `true` instead if the session reads it from the log.
    fn accept_command(
        &mut self,
        sequence: u64,
        content: Event,
        enqueued_at: Timestamp,
        expires_at: Timestamp,
    ) -> bool {
        let is_published = content
            .system_property(SystemProperty::MqttDelivery)
            .is_some();
        let publish = command_message(content).filter(|publish| {
            self.rights.may_receive(&publish.topic) && !is_expired(publish, self.now())
        });
        let Some(mut publish) = publish else {
            // The command has expired, or was queued before the device got this profile.
            self.settle_command(sequence, Settlement::Reject);
            return false;
        };
        let tags = take_tags(&mut publish);
        if is_published && self.merges_commands() {
            let tag = tags.iter().find_map(|tag| Tag::parse(tag));
            let own_tag = tag.filter(|tag| Some(tag.session) == self.session_id);
            if let Some(published_at) = own_tag.and_then(|tag| tag.number).map(Timestamp)
                && enqueued_at.since(published_at) < RESUBMITTED_AFTER
                && self.now().since(published_at) < self.hub.settings().retention
            {
                return true;
            }
            let belongs_to_session = own_tag.is_some() || (tag.is_none() && self.is_resumed);
            if !belongs_to_session && !self.profile.queues_without_session() {
                self.settle_command(sequence, Settlement::Complete);
                return false;
            }
        }
        let publish = Arc::new(publish);
        self.commands.hold(
            sequence,
            Command {
                publish,
                is_published,
                enqueued_at,
                expires_at,
            },
        );
        false
    }

    /// Sends the held commands that a filter matches, unless they must be merged in order with the backlog.
    pub(super) fn release_commands(&mut self) {
        let must_wait = self.backlog.is_some() && self.merges_commands();
        self.release_commands_until(Timestamp(if must_wait { 0 } else { u64::MAX }));
    }

    /// Sends the held commands that a filter matches, except publishes that were queued after `time`.
    pub(super) fn release_commands_until(&mut self, time: Timestamp) {
        let mut held = std::mem::take(&mut self.commands.held);
        held.retain(|&sequence, command| {
            if command.is_published && command.enqueued_at > time {
                return true;
            }
            if command.expires_at <= self.now() || is_expired(&command.publish, self.now()) {
                return false;
            }
            let matching = self.matching(&command.publish.topic, |_| true);
            let content = Content::Direct(Arc::clone(&command.publish));
            let Some(last) =
                self.queue_packets(&content, Some(Location::Queue(sequence)), matching)
            else {
                return true;
            };
            last.acknowledgement.0 = AckTarget::Command(sequence);
            self.commands.mark_sent(sequence);
            false
        });
        self.commands.held = held;
    }

    pub(super) fn settle_command(&mut self, sequence: u64, settlement: Settlement) {
        if let Some(lock) = self.commands.settle(sequence, settlement) {
            self.session.settle(lock, settlement);
        }
    }

    /// Settles the commands that were acknowledged before their locks arrived.
    pub(super) async fn flush_commands(&mut self) {
        let deadline = Instant::now() + LOCK_TIMEOUT;
        while self.commands.awaits_locks() {
            let delivery = tokio::select! {
                biased;
                _ = self.session.closed() => return,
                () = sleep_until(deadline) => return,
                delivery = self.session.next_delivery() => delivery,
            };
            if let Delivery::Message(command) = delivery
                && let Some(settlement) = self.commands.on_lock(command.sequence, command.lock)
            {
                self.settle_command(command.sequence, settlement);
            }
        }
    }
}
