//! Resends dead letters with the current routes and enrichments, and the twins of their arrival. A message that fails
//! again stays dead-lettered.

use std::collections::BTreeSet;
use std::sync::Arc;

use roost_model::routing::{Failure, FailureKind, FileSettings, RoutedMessage, Seal};

use super::dead_letters;
use super::rules::Rules;
use super::worker::{RouteWorker, with_timeout};

/// After this many consecutive failures, the endpoint is considered down and the request is dropped.
const MAX_FAILURES_IN_A_ROW: usize = 10;

impl RouteWorker {
    /// Resends the requested dead letters, if any, from one page of events.
    pub(super) async fn resend(&mut self, files: Option<&FileSettings>) -> Result<(), Failure> {
        let Some(range) = self.control.resend.lock().first().cloned() else {
            return Ok(());
        };
        let listed = dead_letters::list(&self.leadership, self.id, range.clone()).await;
        let listed = listed.map_err(|_| {
            Failure::new(
                FailureKind::InternalError,
                "the dead letters cannot be read at the moment",
            )
        })?;
        let listed: BTreeSet<_> = listed.iter().map(|letter| letter.sequence).collect();
        let mut resent_to = range.end;
        if let Some((first, last)) = listed.first().zip(listed.last()) {
            self.settled = self.settled.split_off(&self.cursor());
            let rules = Rules {
                selector: Arc::clone(&self.selector),
                ..self.rules_at(*first).await?
            };
            let mut page = self
                .select_among(&rules, *first..last.next(), |sequence| {
                    listed.contains(&sequence)
                })
                .await?;
            let should_continue = match files {
                Some(settings) => {
                    page.messages.retain(|message| self.admit(message));
                    self.resend_as_file(&page.messages, settings)
                        .await
                        .map(|()| true)?
                }
                None => self.resend_each(page.messages).await?,
            };
            if should_continue {
                resent_to = page.covers.end.max(first.next());
            }
        }
        let mut ranges = self.control.resend.lock();
        ranges[0].start = resent_to;
        ranges.retain(|range| !range.is_empty());
        Ok(())
    }

    /// Returns `false` if it gave up after too many failures. Throttling is an error, so the worker retries later.
    async fn resend_each(&mut self, mut pending: Vec<RoutedMessage>) -> Result<bool, Failure> {
        let mut failures = 0;
        while !pending.is_empty() && failures < MAX_FAILURES_IN_A_ROW {
            let is_single = pending.len().min(self.window.size()) == 1;
            let sent = self.send_batch(&mut pending).await;
            for sequence in &sent.accepted {
                self.leadership
                    .state
                    .route_workers
                    .remove_dead_letter(self.id, *sequence);
                failures = 0;
            }
            self.record_delivered(sent.accepted.len() as u64);
            for (message, reason) in &sent.refused {
                self.dead_letter(message, reason);
            }
            match sent.failure {
                Some(failure) if failure.kind == FailureKind::Throttled => return Err(failure),
                Some(failure) if is_single => {
                    self.dead_letter(&pending.remove(0), &failure.reason);
                    failures += 1;
                }
                _ => {}
            }
        }
        Ok(pending.is_empty())
    }

    async fn resend_as_file(
        &mut self,
        messages: &[RoutedMessage],
        settings: &FileSettings,
    ) -> Result<(), Failure> {
        let Some(first) = messages.first() else {
            return Ok(());
        };
        let seal = Seal {
            first: first.sequence,
            first_enqueued_at: first.enqueued_at,
            end: first.sequence.next(),
        };
        let destination = &mut self.destination;
        destination.file_name =
            settings.file_name(destination.hub.short(), destination.partition, &seal);
        loop {
            self.send(messages).await?;
            let Some(mut sink) = self.sink.take() else {
                return Ok(());
            };
            match with_timeout(self.timeout(), sink.finish()).await {
                Ok(()) => break,
                Err(failure) => {
                    self.destination.file_name = sink.other_name().ok_or(failure)?.to_owned()
                }
            }
        }
        for message in messages {
            self.leadership
                .state
                .route_workers
                .remove_dead_letter(self.id, message.sequence);
        }
        self.record_delivered(messages.len() as u64);
        Ok(())
    }
}
