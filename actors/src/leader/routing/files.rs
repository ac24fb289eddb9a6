//! Routing to files. Each file covers a time span, whose events stay in the event stream instead of a buffer.
//!
//! ```text
//!  wait until the span is over ─► stream its pages to the store ─► propose the seal ─► make the file visible
//! ```
//!
//! A seal is the committed event range of a file. A new leader that finds one rewrites that range under the same name,
//! so no event is in two files. Streaming starts before the span ends if the backlog is enough to fill a file.

use std::time::Duration;

use roost_model::Timestamp;
use roost_model::routing::{Failure, FailureKind, FileSettings, Seal};
use roost_partition::{SaveRouteWorker, StoredRouteWorker};
use tokio::time::{Instant, sleep_until};

use super::worker::{RouteWorker, with_timeout};
use super::{dead_letters, first_event, read};

/// How often the backlog's size is checked while a span is open.
const SIZE_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Names tried per file: the plain name, one with the content's digest, and another in case the content changed meanwhile.
const MAX_NAMES: usize = 3;

/// The range of the next file.
struct Span {
    seal: Seal,
    /// Whether the size limit may still shorten the range.
    may_shrink: bool,
    /// When the span closes, on the cluster clock and the monotonic clock. `None` once it is closed.
    open_until: Option<(Timestamp, Instant)>,
}

impl Span {
    /// Sleeps until the next size check or the end of the span.
    async fn wait(&self) {
        if let Some((_, timer)) = self.open_until {
            sleep_until(timer.min(Instant::now() + SIZE_CHECK_INTERVAL)).await;
        }
    }
}

impl RouteWorker {
    /// Writes the next file, or skips a span that has no messages for the endpoint.
    pub(super) async fn write_file(&mut self, settings: &FileSettings) -> Result<(), Failure> {
        self.skip_lost(self.leadership.reader().bounds().begin);
        let span = match self.inspect(|record| record.seal) {
            Some(seal) => Some(Span {
                seal,
                may_shrink: false,
                open_until: None,
            }),
            None => self.await_span(settings).await?,
        };
        let Some(mut span) = span else {
            return Ok(());
        };
        let destination = &mut self.destination;
        destination.file_name =
            settings.file_name(destination.hub.short(), destination.partition, &span.seal);
        let mut names = 1;
        while let Some(count) = self.stream_span(&mut span, settings).await? {
            if let Some(mut sink) = self.sink.take() {
                self.commit_seal(span.seal).await?;
                if let Err(failure) = with_timeout(self.timeout(), sink.finish()).await {
                    let other_name = sink
                        .other_name()
                        .filter(|_| names < MAX_NAMES)
                        .ok_or(failure)?;
                    let name =
                        std::mem::replace(&mut self.destination.file_name, other_name.to_owned());
                    tracing::info!(
                        name,
                        other_name,
                        "the file name is in use; writing under another name"
                    );
                    names += 1;
                    span.may_shrink = false;
                    continue;
                }
            }
            self.advance(span.seal.end);
            self.record_delivered(count);
            self.clear_failure();
            break;
        }
        Ok(())
    }

    /// Streams the span's messages to a new file and returns their count, or `None` if retention has removed any.
    async fn stream_span(
        &mut self,
        span: &mut Span,
        settings: &FileSettings,
    ) -> Result<Option<u64>, Failure> {
        let mut offset = span.seal.first;
        let mut count = 0;
        while offset < span.seal.end || span.open_until.is_some() {
            if offset >= span.seal.end {
                span.wait().await;
                self.extend(span).await?;
                continue;
            }
            let mut page = self.select(offset..span.seal.end).await?;
            if page.covers.start > offset {
                self.sink = None;
                return Ok(None);
            }
            page.messages.retain(|message| self.admit(message));
            let mut remaining = &page.messages[..];
            while !remaining.is_empty() {
                remaining = remaining
                    .get(self.send(remaining).await?.len()..)
                    .unwrap_or_default();
            }
            offset = page.covers.end;
            count += page.messages.len() as u64;
            let bytes = self.sink.as_ref().map_or(0, |sink| sink.file_bytes());
            if span.may_shrink && bytes >= settings.max_bytes {
                span.seal.end = offset;
                span.open_until = None;
            }
        }
        Ok(Some(count))
    }

    /// Waits until the next event's span ends or has enough events to fill a file. `None` if there is no event.
    async fn await_span(&mut self, settings: &FileSettings) -> Result<Option<Span>, Failure> {
        let end_of_stream = self.leadership.reader().bounds().next;
        let Some((first, first_enqueued_at)) = first_event(&self.leadership, self.cursor()).await?
        else {
            self.note_missing(self.cursor()..end_of_stream);
            self.advance(end_of_stream);
            self.clear_failure();
            return Ok(None);
        };
        self.note_missing(self.cursor()..first);
        let closes_at = first_enqueued_at.saturating_add(settings.span);
        let timer = Instant::now() + closes_at.since(self.leadership.now()).min(settings.span);
        let mut span = Span {
            seal: Seal {
                first,
                first_enqueued_at,
                end: first.next(),
            },
            may_shrink: true,
            open_until: Some((closes_at, timer)),
        };
        while Instant::now() < timer
            && let (pending_bytes, half_of_retention) = self.backlog_bytes()
            && pending_bytes < settings.max_bytes.min(half_of_retention)
        {
            span.wait().await;
        }
        self.extend(&mut span).await?;
        Ok(Some(span))
    }

    /// Adds new events to the span. Closes it when its time is up, or before retention can remove its events.
    async fn extend(&mut self, span: &mut Span) -> Result<(), Failure> {
        let Some((closes_at, timer)) = span.open_until else {
            return Ok(());
        };
        let (pending_bytes, half_of_retention) = self.backlog_bytes();
        if Instant::now() >= timer || pending_bytes >= half_of_retention {
            span.open_until = None;
        }
        let end = read(&self.leadership, move |reader| {
            reader.sequence_at_or_after(closes_at)
        });
        span.seal.end = span.seal.end.max(end.await?);
        Ok(())
    }

    /// Commits a file's range. The record keeps the seal even if the proposal fails, because it may still commit.
    async fn commit_seal(&mut self, seal: Seal) -> Result<(), Failure> {
        self.update(|record| record.seal = Some(seal));
        let worker = StoredRouteWorker {
            id: self.id,
            routing: self.routing,
            record: self.inspect(Clone::clone),
        };
        let leadership = &self.leadership;
        let saved = async {
            dead_letters::save(leadership).await?;
            leadership.propose(SaveRouteWorker(worker)).await
        };
        saved.await.map_err(|_| {
            Failure::new(
                FailureKind::InternalError,
                "the partition is not accepting writes",
            )
        })
    }
}
