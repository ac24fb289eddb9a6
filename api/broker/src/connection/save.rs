//! Saves a kept (persistent) session while it is connected. Its main entry holds the subscriptions, and its delivery
//! progress can be saved separately.

use std::time::Duration;

use roost_edge::Refusal;
use roost_model::{ETag, ErrorCode};
use tokio::time::Instant;

use super::Connection;
use super::outgoing::Outgoing;
use super::replay;
use crate::kept::{HEARTBEAT_INTERVAL, KeptRights, KeptSession, KeptSubscription, Progress};
use crate::task::{self, Task};

/// How soon a session is saved after a message was sent or acknowledged.
const SAVE_DELAY: Duration = Duration::from_secs(1);
const RETRY_DELAY: Duration = Duration::from_millis(250);

/// The result of a save: the version of the session's main entry.
pub(super) type Saved = Result<Option<ETag>, Refusal>;

#[derive(Debug)]
pub(super) struct Saver {
    pub(super) kept: KeptSession,
    /// When the next save starts, unless a packet needs one earlier.
    pub(super) due_at: Instant,
    /// The number of the running save, and its task.
    pub(super) running: Option<(u64, Task<Saved>)>,
    /// When the main entry was last written.
    renewed_at: Instant,
    /// The version of the main entry, or `None` if the next save has to rewrite that entry.
    etag: Option<ETag>,
    /// The number of the latest save that has succeeded.
    last_durable: u64,
    has_changed: bool,
    has_failed: bool,
}

impl Saver {
    pub(super) fn new(kept: KeptSession) -> Box<Self> {
        Box::new(Self {
            kept,
            due_at: Instant::now() + HEARTBEAT_INTERVAL / 2,
            running: None,
            renewed_at: Instant::now(),
            etag: None,
            last_durable: 0,
            has_changed: false,
            has_failed: false,
        })
    }

    /// Returns whether the save numbered `required`, for which a packet waits, is outstanding and can start now.
    pub(super) fn is_urgent(&self, required: u64) -> bool {
        required > self.last_durable && self.running.is_none() && !self.has_failed
    }
}

impl Connection {
    /// Returns whether the session outlives the connection.
    pub(super) fn is_kept(&self) -> bool {
        !self.session_expiry().is_zero()
    }

    /// Schedules a save.
    pub(super) fn mark_changed(&mut self) {
        if self.is_kept()
            && let Some(saver) = &mut self.saver
            && !saver.has_changed
        {
            saver.has_changed = true;
            saver.due_at = saver.due_at.min(Instant::now() + SAVE_DELAY);
        }
    }

    /// Returns the number of the next save to start, or 0 if the session is not kept.
    pub(super) fn next_save(&self) -> u64 {
        let saver = self.saver.as_ref().filter(|_| self.is_kept());
        saver.map_or(0, |saver| saver.kept.last_save() + 1)
    }

    pub(super) fn last_durable_save(&self) -> u64 {
        self.saver.as_ref().map_or(0, |saver| saver.last_durable)
    }

    /// Saves both the main entry and the progress. Does nothing for a session that is not stored.
    pub(super) async fn save(&mut self, is_connected: bool) -> Result<(), Refusal> {
        let Some(saving) = self.save_all(is_connected) else {
            return Ok(());
        };
        let etag = saving.await.map_err(|_| task::stopping())??;
        if let Some(saver) = &mut self.saver {
            saver.last_durable = saver.kept.last_save();
            saver.etag = etag;
        }
        Ok(())
    }

    /// Starts a save in the background. Most saves write only the progress.
    pub(super) fn start_save(&mut self) {
        let saver = self
            .saver
            .as_ref()
            .filter(|saver| saver.renewed_at.elapsed() < HEARTBEAT_INTERVAL / 2);
        let saving = match self.session_id.zip(saver.and_then(|saver| saver.etag)) {
            Some((id, etag)) => {
                let progress = self.progress();
                self.saver
                    .as_mut()
                    .map(|saver| saver.kept.save_progress(id, etag, progress))
            }
            None => self.save_all(true),
        };
        if let (Some(saver), Some(saving)) = (&mut self.saver, saving) {
            saver.running = Some((saver.kept.last_save(), saving));
            saver.has_changed = false;
            saver.due_at = saver.renewed_at + HEARTBEAT_INTERVAL / 2;
        }
    }

    /// Handles the result of the running save. A failed save is retried.
    pub(super) fn on_saved(&mut self, saved: Saved) -> Result<(), Refusal> {
        let Some(saver) = &mut self.saver else {
            return Ok(());
        };
        let Some((number, _)) = saver.running.take() else {
            return Ok(());
        };
        let had_failed = std::mem::take(&mut saver.has_failed);
        match saved {
            _ if number < saver.last_durable => {}
            Ok(etag) => {
                saver.last_durable = number;
                saver.etag = etag;
            }
            Err(error) if error.code() == ErrorCode::ConnectionForcefullyClosedOnNewConnection => {
                return Err(error);
            }
            Err(error) => {
                if !had_failed {
                    let hub = self.session.hub_label();
                    let id = self.session.identity();
                    tracing::info!(hub, %id, "cannot save the session; retrying: {error}");
                }
                // The failed write may still be applied. Rewriting the main entry changes its version, which makes a
                // late write fail.
                saver.etag = None;
                saver.has_failed = true;
                saver.due_at = Instant::now() + RETRY_DELAY;
            }
        }
        Ok(())
    }

    fn save_all(&mut self, is_connected: bool) -> Option<Task<Saved>> {
        let progress = self.saver.is_some().then(|| self.progress())?;
        let subscriptions = self.kept_subscriptions(&progress.cursors);
        let rights = self.kept_rights();
        let saver = self.saver.as_mut()?;
        saver.renewed_at = Instant::now();
        let saving = saver
            .kept
            .save(subscriptions, rights, progress, is_connected);
        Some(task::spawn(self.hub.edge.client(), Box::pin(saving)))
    }

    pub(super) fn kept_rights(&self) -> KeptRights {
        let (allowed, denied) = self.rights.subscribe_rules();
        KeptRights::new(allowed, denied)
    }

    /// Returns whether any event can wait for the session. Otherwise it stores no cursors, and so holds no events.
    pub(super) fn needs_cursors(&self) -> bool {
        let keeps_any_qos = self.profile.queues_qos0() || self.merges_commands();
        let mut subscriptions = self.subscriptions.iter();
        subscriptions.any(|subscription| keeps_any_qos || subscription.options.qos > 0)
    }

    fn progress(&self) -> Progress {
        if !self.is_kept() {
            return Progress::default();
        }
        let mut deliveries = self.window.to_kept();
        deliveries.extend(self.ready.iter().filter_map(Outgoing::to_kept));
        Progress {
            cursors: self
                .subscriber
                .as_ref()
                .filter(|_| self.needs_cursors())
                .map(|subscriber| subscriber.cursors())
                .unwrap_or_default(),
            deliveries,
            replays: replay::to_kept(&self.replays),
            completed_commands: self.commands.completed(),
            earlier_rights: self
                .backlog
                .as_ref()
                .map(|backlog| backlog.rights.clone())
                .unwrap_or_default(),
            ..Progress::default()
        }
    }

    fn kept_subscriptions(&self, cursors: &[u64]) -> Vec<KeptSubscription> {
        let unshared = self.subscriptions.iter().map(|subscription| {
            let starts_after_cursor = subscription
                .from
                .iter()
                .zip(cursors)
                .any(|(from, cursor)| from > cursor);
            KeptSubscription {
                filter: subscription.filter.to_string(),
                options: subscription.options,
                from: if starts_after_cursor {
                    subscription.from.to_vec()
                } else {
                    Vec::new()
                },
            }
        });
        let members = self.shared.iter().flat_map(|shared| &shared.members);
        let shared = members.map(|member| KeptSubscription {
            filter: member.name.to_string(),
            options: member.options,
            from: Vec::new(),
        });
        unshared.chain(shared).collect()
    }
}
