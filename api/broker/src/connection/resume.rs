//! Resumes a kept session.

use std::collections::BTreeSet;
use std::sync::Arc;

use roost_edge::Refusal;
use roost_model::Timestamp;
use roost_model::plain::EventSelection;

use super::Connection;
use super::replay::Replay;
use crate::command::last_purge;
use crate::filter::Filter;
use crate::grant;
use crate::kept::{self, KeptRights, StoredSession};
use crate::message::Message;
use crate::selection::select;
use crate::subscription::{Cursors, SubscriptionOptions, clamp, is_before};

/// The events that were stored before a session resumed.
#[derive(Debug)]
pub(super) struct Backlog {
    pub(super) ends: Cursors,
    /// The sequence numbers of the backlog's commands that were still in the device's queue.
    commands: BTreeSet<u64>,
    /// When the device's queue was last purged.
    purged_at: Option<Timestamp>,
    /// The session's earlier rights, each with the time at which they were replaced, oldest first.
    pub(super) rights: Vec<(KeptRights, Timestamp)>,
}

impl Backlog {
    pub(super) fn contains(&self, message: &Message) -> bool {
        is_before(&self.ends, message.partition, message.sequence)
    }

    /// Returns whether the copy of a command was still queued.
    pub(super) fn queues(&self, command: u64) -> bool {
        self.commands.contains(&command)
    }

    /// Returns whether the device's queue was purged after a message was published.
    pub(super) fn precedes_purge(&self, message: &Message) -> bool {
        self.purged_at.is_some_and(|at| message.enqueued_at <= at)
    }

    /// Returns whether the session was allowed to receive a message when it was published.
    pub(super) fn allows(&self, message: &Message) -> bool {
        let topic = &message.publish.topic;
        let rights = self
            .rights
            .iter()
            .find(|(_, until)| message.enqueued_at <= *until);
        rights.is_none_or(|(rights, _)| rights.may_receive(topic))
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
        let resumed = self.resume_subscriptions(&stored.subscriptions, &stored.progress.cursors);
        let ends = Box::pin(resumed).await?;
        self.record_refused(&stored);
        let mut progress = stored.progress;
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
        let purged_at = if self.merges_commands() {
            Box::pin(last_purge(self.hub.edge.client(), self.identity())).await?
        } else {
            None
        };
        if self.subscriber.is_some() {
            self.backlog = Some(Box::new(Backlog {
                ends,
                commands,
                purged_at,
                rights: progress.earlier_rights,
            }));
        }
        self.resume_deliveries(progress.deliveries);
        Box::pin(self.update_channels(&[])).await?;
        if progress.cursors.is_empty() && self.is_kept() && self.needs_cursors() {
            // A session that was stored in version 1 needs cursors now, because publishers rely on it to read the log.
            self.save(true).await?;
        }
        Ok(())
    }

    /// Returns the events that may wait for a session with these subscriptions, each given as its allowed parts. It
    /// must include all that `on_event` delivers from a backlog, or settles.
    pub(super) fn backlog_selection<'a>(
        &self,
        subscriptions: impl Iterator<Item = (&'a [Filter], SubscriptionOptions)>,
    ) -> EventSelection {
        let keeps_qos_0 = !self.merges_commands() && self.profile.queues_qos0();
        // A command, which is published with QoS 1 or 2, can wait for a subscription of any QoS.
        let needs_all_filters = keeps_qos_0 || self.merges_commands();
        let mut selection = EventSelection::default();
        for (parts, _) in subscriptions.filter(|(_, it)| needs_all_filters || it.qos > 0) {
            for part in parts {
                select(
                    &mut selection,
                    part,
                    keeps_qos_0 || self.profile.upgrade_qos,
                );
            }
        }
        selection
    }

    /// Records the loss of waiting messages, if the session has been resumed with other rights or fewer subscriptions.
    fn record_refused(&self, stored: &StoredSession) {
        let members = self.shared.iter().flat_map(|shared| &shared.members);
        let has_all = self.subscriptions.len() + members.count() == stored.subscriptions.len();
        let rights = stored.extension.as_ref().and_then(|it| it.rights.as_ref());
        if has_all && rights.is_none_or(|rights| *rights == self.kept_rights()) {
            return;
        }
        let filters = self.subscriptions.iter().map(|it| it.filter.clone());
        let (client, rights) = (self.hub.edge.client(), Arc::clone(&self.rights));
        kept::record_refused(client, self.identity(), stored, rights, filters.collect());
    }
}
