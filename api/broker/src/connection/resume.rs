//! Resumes a kept session.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::stream::BoxStream;
use futures::{StreamExt as _, stream};
use roost_actors::ReadFrom;
use roost_edge::{Edge, Refusal};
use roost_model::{SequenceNumber, Timestamp};

use super::Connection;
use super::outgoing::{Content, Outgoing};
use super::replay::Replay;
use crate::filter::Filter;
use crate::grant;
use crate::kept::{KeptDelivery, KeptRights, Location, StoredSession};
use crate::message::{Message, is_expired, take_tags};
use crate::retained::RetainedScan;
use crate::subscription::{Cursors, clamp, is_before};
use crate::template::DEVICE;

/// Maximum number of unacknowledged messages that are read concurrently.
const READ_CONCURRENCY: usize = 32;
/// For this long after a disconnect, a publisher may still store commands as if the device were connected.
const DISCONNECT_MARGIN: Duration = Duration::from_secs(30);

/// The events that were stored before a session resumed.
#[derive(Debug)]
pub(super) struct Backlog {
    pub(super) ends: Cursors,
    /// The sequence numbers of the backlog's commands that were still in the device's queue.
    commands: BTreeSet<u64>,
    /// The session's earlier rights, each with the time at which they were replaced, oldest first.
    pub(super) rights: Vec<(KeptRights, Timestamp)>,
}

impl Backlog {
    pub(super) fn contains(&self, message: &Message) -> bool {
        is_before(&self.ends, message.partition, message.sequence)
    }

    /// Returns whether the session was allowed to receive a message when it was published and, for a command, whether
    /// its copy is still queued.
    pub(super) fn allows(&self, message: &Message, command: Option<u64>) -> bool {
        let topic = &message.publish.topic;
        let rights = self
            .rights
            .iter()
            .find(|(_, until)| message.enqueued_at <= *until);
        rights.is_none_or(|(rights, _)| rights.may_receive(topic))
            && command.is_none_or(|sequence| self.commands.contains(&sequence))
    }
}

impl Connection {
    /// Restores the parts of a kept session that the profile still allows. Must run on the hub's runtime.
    pub(super) async fn resume(
        &mut self,
        stored: StoredSession,
        profile: &str,
    ) -> Result<(), Refusal> {
        self.is_resumed = true;
        if let Some(session) = stored.id() {
            self.load_unreleased(session).await?;
        }
        let disconnected_at = stored
            .extension
            .as_ref()
            .filter(|previous| !previous.is_connected)
            .map(|previous| previous.saved_at);
        let mut progress = stored.progress;
        let ends =
            Box::pin(self.resume_subscriptions(stored.subscriptions, &progress.cursors)).await?;
        let mut replay_ends = Arc::clone(&ends);
        for kept in progress.replays {
            if !kept.ends.is_empty() {
                replay_ends = clamp(&kept.ends, &ends);
            }
            if let Some(index) = self.find_subscription(&kept.filter) {
                let subscription = &self.subscriptions[index];
                let mut replay = Replay::new(
                    subscription.filter.clone(),
                    subscription.options,
                    Arc::clone(&replay_ends),
                );
                replay.after = kept.after;
                self.replays.push_back(replay);
            }
        }
        if let Some(previous) = stored.extension
            && let Some(rights) = previous.rights
            && rights != self.kept_rights()
        {
            let changed_at =
                grant::changed_at(self.hub.edge.client(), &self.identity().device, profile).await?;
            let until = changed_at
                .filter(|at| *at >= previous.rights_at)
                .unwrap_or_else(|| self.now());
            progress.earlier_rights.push((rights, until));
        }
        let has_commands = self.merges_commands()
            || !progress.completed_commands.is_empty()
            || progress
                .deliveries
                .iter()
                .any(|kept| kept.command.is_some());
        let commands = if has_commands {
            self.load_commands(&progress.completed_commands).await?
        } else {
            BTreeSet::new()
        };
        if let Some(subscriber) = &self.subscriber {
            // Every command for an offline device has a copy in its queue.
            if let Some(disconnected_at) = disconnected_at
                && commands.is_empty()
                && self.keeps_only_commands()
            {
                subscriber.skip_backlog_after(disconnected_at.saturating_add(DISCONNECT_MARGIN));
            }
            self.backlog = Some(Box::new(Backlog {
                ends,
                commands,
                rights: progress.earlier_rights,
            }));
        }
        self.resume_deliveries(progress.deliveries).await?;
        Box::pin(self.update_channels(&[])).await?;
        if progress.cursors.is_empty() && self.keeps_cursors() && self.subscriber.is_some() {
            // A session from before level 7 needs cursors now, because publishers rely on it to read the log.
            self.save(true).await?;
        }
        Ok(())
    }

    /// Returns whether queued commands are the only messages that are kept while the client is offline.
    fn keeps_only_commands(&self) -> bool {
        // With `upgradeQos`, publishes of QoS 0 are kept too, and they are never queued.
        if !self.merges_commands() || self.profile.upgrade_qos {
            return false;
        }
        let values = [(DEVICE, self.identity().device.as_str())];
        let commands: Vec<Filter> = self
            .profile
            .commands
            .iter()
            .filter_map(|template| template.filter(&values))
            .collect();
        self.subscriptions
            .iter()
            .filter(|subscription| subscription.options.qos > 0)
            .flat_map(|subscription| self.rights.restrict(&subscription.filter))
            .all(|filter| commands.iter().any(|command| command.covers(&filter)))
    }

    /// Queues the unacknowledged messages before all others (MQTT 5.0, 4.4).
    async fn resume_deliveries(&mut self, deliveries: Vec<KeptDelivery>) -> Result<(), Refusal> {
        let (received, unreceived): (Vec<_>, Vec<_>) =
            deliveries.into_iter().partition(|kept| kept.is_received);
        for kept in received {
            self.window.release(kept, 0);
        }
        // The packets of a message, one for each subscription identifier, share its content.
        let mut locations: Vec<Location> = unreceived
            .iter()
            .map(|kept| kept.location.clone())
            .collect();
        locations.dedup();
        let mut contents = read_all(self.hub.edge.clone(), locations);
        let mut location = None::<Location>;
        let mut content = None::<Content>;
        for kept in unreceived {
            if location.as_ref() != Some(&kept.location) {
                location = Some(kept.location.clone());
                content = contents.next().await.transpose()?.flatten();
                if let Location::Queue(sequence) = &kept.location {
                    let held = self.commands.held.get(sequence);
                    content = held.map(|held| Content::Direct(Arc::clone(&held.publish)));
                }
            }
            self.resume_delivery(kept, content.clone());
        }
        Ok(())
    }

    fn resume_delivery(&mut self, kept: KeptDelivery, content: Option<Content>) {
        let content = content.filter(|content| {
            let publish = content.publish();
            // A message no longer expires once it has been sent (MQTT-3.3.2-5, MQTT-4.3.3-7).
            self.rights.may_receive(&publish.topic)
                && (kept.packet_id.is_some() || !is_expired(publish, self.now()))
        });
        match content {
            Some(content) => {
                if let Some(sequence) = kept.command {
                    self.commands.mark_sent(sequence);
                }
                self.ready.push_back(Outgoing::resumed(content, kept));
            }
            // The message is gone, but the client may still hold its packet identifier.
            None if kept.qos == 2 => self.window.release(kept, 0),
            None => {}
        }
    }
}

fn read_all(
    edge: Edge,
    locations: Vec<Location>,
) -> BoxStream<'static, Result<Option<Content>, Refusal>> {
    stream::iter(locations)
        .map(move |location| read(edge.clone(), location))
        .buffered(READ_CONCURRENCY)
        .boxed()
}

/// Reads a message from the log or, if retention has removed it, from the table of retained messages.
async fn read(edge: Edge, location: Location) -> Result<Option<Content>, Refusal> {
    let (partition, sequence, topic) = match location {
        Location::Event(partition, sequence) => (partition, sequence, None),
        Location::Retained(partition, sequence, topic) => (partition, sequence, Some(topic)),
        Location::Queue(_) => return Ok(None),
    };
    let from = ReadFrom::Sequence(SequenceNumber(sequence));
    let events = match edge
        .client()
        .read_events(partition, from, 1, Duration::ZERO)
        .await
        .map_err(Refusal::from)
    {
        Ok(page) => page.events,
        Err(refusal) if refusal.is_transient() => return Err(refusal),
        // The event may be missing if the partition was restored from an older backup.
        Err(_) => Vec::new(),
    };
    if let Some(event) = events
        .first()
        .filter(|event| event.sequence.get() == sequence)
    {
        let message = Message::of(partition, event);
        return Ok(message.map(|message| Content::Logged(Arc::new(message.with_copied_payload()))));
    }
    let Some(filter) = topic.and_then(|topic| Filter::parse(&topic).ok()) else {
        return Ok(None);
    };
    let retained = RetainedScan::new(edge, filter, None).next().await?;
    let retained = retained.filter(|row| (row.partition, row.sequence) == (partition, sequence));
    Ok(retained.map(|mut row| {
        take_tags(&mut row.publish);
        Content::Direct(Arc::new(row.publish))
    }))
}
