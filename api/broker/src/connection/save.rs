//! Saves a kept session while it is connected.

use std::time::Duration;

use roost_edge::Refusal;
use tokio::task::JoinHandle;
use tokio::time::Instant;

use super::Connection;
use crate::kept::{HEARTBEAT_INTERVAL, KeptSession, KeptSubscription, SessionState};
use crate::task;

/// How often the cursors of a `stream` session are saved if they have moved.
const CURSOR_SAVE_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(super) struct Saver {
    pub(super) kept: KeptSession,
    /// When [`Connection::save_if_due`] has something to check.
    pub(super) due_at: Instant,
    saved_at: Instant,
    saved_cursors: Vec<u64>,
    in_flight: Option<JoinHandle<Result<(), Refusal>>>,
}

impl Saver {
    pub(super) fn new(kept: KeptSession) -> Box<Self> {
        Box::new(Self {
            kept,
            due_at: Instant::now() + CURSOR_SAVE_INTERVAL,
            saved_at: Instant::now(),
            saved_cursors: Vec::new(),
            in_flight: None,
        })
    }
}

impl Connection {
    pub(super) fn is_kept_stream(&self) -> bool {
        self.saver
            .as_ref()
            .is_some_and(|saver| saver.kept.is_stream)
    }

    /// Stores the session, if it is kept.
    pub(super) fn save(
        &mut self,
        is_connected: bool,
    ) -> impl Future<Output = Result<(), Refusal>> + use<> {
        let state = self.saver.is_some().then(|| self.state());
        let saver = self.saver.as_mut().zip(state);
        let saving = saver.map(|(saver, state)| {
            task::run(
                self.hub.edge.client(),
                Box::pin(saver.kept.save(state, is_connected)),
            )
        });
        async move {
            match saving {
                Some(saving) => saving.await,
                None => Ok(()),
            }
        }
    }

    /// Starts a save if the cursors have moved or the heartbeat is due. A failed save is not retried, because the next
    /// one supersedes it.
    pub(super) fn save_if_due(&mut self) {
        let state = self.state();
        let Some(saver) = &mut self.saver else {
            return;
        };
        let interval = if saver.kept.is_stream {
            CURSOR_SAVE_INTERVAL
        } else {
            HEARTBEAT_INTERVAL / 4
        };
        saver.due_at = Instant::now() + interval;
        let is_due = state.cursors != saver.saved_cursors
            || saver.saved_at.elapsed() >= HEARTBEAT_INTERVAL / 2;
        if is_due && saver.in_flight.as_ref().is_none_or(JoinHandle::is_finished) {
            saver.saved_at = Instant::now();
            saver.saved_cursors.clone_from(&state.cursors);
            saver.in_flight = Some(self.hub.edge.client().spawn(saver.kept.save(state, true)));
        }
    }

    fn state(&self) -> SessionState {
        let subscriber = self.subscriber.as_ref().filter(|_| self.is_kept_stream());
        let mut cursors = subscriber
            .map(|subscriber| subscriber.cursors())
            .unwrap_or_default();
        for (partition, sequence) in &self.unacknowledged {
            if let Some(cursor) = cursors.get_mut(usize::from(partition.get())) {
                *cursor = (*cursor).min(*sequence);
            }
        }
        let own = self.subscriptions.iter().map(|subscription| {
            let lies_ahead = subscription
                .from
                .iter()
                .zip(&cursors)
                .any(|(from, cursor)| from > cursor);
            KeptSubscription {
                filter: subscription.filter.to_string(),
                options: subscription.options,
                from: if lies_ahead {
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
        let subscriptions = own.chain(shared).collect();
        SessionState {
            subscriptions,
            cursors,
        }
    }
}
