//! A lane that writes files. Nothing is buffered while a file's span passes: the stream is the buffer.
//!
//! ```text
//!  wait until the span is over ─► stream its pages to the store ─► propose the seal ─► make the file visible
//! ```
//!
//! A leader that finds a seal writes that range again, under the same name, so no event is in two files. Streaming
//! begins before the span is over once enough waits to fill a file.

use std::time::Duration;

use roost_model::Timestamp;
use roost_model::routing::{Failure, FailureKind, FileSettings, Seal};
use roost_partition::{SaveLane, StoredLane};
use tokio::time::{Instant, sleep_until};

use super::lane::{Lane, within};
use super::{dead_letters, first_event, read};

/// While a span is open, the lane looks this often how much waits.
const SIZE_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// A file's own name, that with the digest of its content, and one more in case a twin has changed between.
const MAX_NAMES: usize = 3;

/// The range of the next file.
struct Span {
    seal: Seal,
    /// Whether the file may still end earlier, by its size.
    may_shrink: bool,
    /// While later events can still belong to it: when it is over, by the cluster's clock and by this node's timer.
    open_until: Option<(Timestamp, Instant)>,
}

impl Span {
    /// Waits until the next look at the span's size, or until it is over.
    async fn wait(&self) {
        if let Some((_, timer)) = self.open_until {
            sleep_until(timer.min(Instant::now() + SIZE_CHECK_INTERVAL)).await;
        }
    }
}

impl Lane {
    /// Writes the next file, or passes over a span without messages for the endpoint.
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
        let to = &mut self.destination;
        to.file_name = settings.file_name(to.hub.short(), to.partition, &span.seal);
        let mut names = 1;
        while let Some(count) = self.stream_span(&mut span, settings).await? {
            if let Some(mut sink) = self.sink.take() {
                self.commit_seal(span.seal).await?;
                if let Err(failure) = within(self.timeout(), sink.finish()).await {
                    let other_name = sink
                        .other_name()
                        .filter(|_| names < MAX_NAMES)
                        .ok_or(failure)?;
                    let name =
                        std::mem::replace(&mut self.destination.file_name, other_name.to_owned());
                    tracing::info!(
                        name,
                        other_name,
                        "a file's name is taken by other content, which stays"
                    );
                    (names, span.may_shrink) = (names + 1, false);
                    continue;
                }
            }
            self.advance(span.seal.end);
            self.note_delivered(count);
            self.note_unblocked();
            break;
        }
        Ok(())
    }

    /// Sends the span's messages to a new file, and counts them. None if retention has overtaken the file.
    async fn stream_span(
        &mut self,
        span: &mut Span,
        settings: &FileSettings,
    ) -> Result<Option<u64>, Failure> {
        let (mut at, mut count) = (span.seal.first, 0);
        while at < span.seal.end || span.open_until.is_some() {
            if at >= span.seal.end {
                span.wait().await;
                self.extend(span).await?;
                continue;
            }
            let mut page = self.select(at..span.seal.end).await?;
            if page.covers.start > at {
                self.sink = None;
                return Ok(None);
            }
            page.messages.retain(|message| self.admit(message));
            let mut rest = &page.messages[..];
            while !rest.is_empty() {
                rest = rest.get(self.send(rest).await?.len()..).unwrap_or_default();
            }
            (at, count) = (page.covers.end, count + page.messages.len() as u64);
            let bytes = self.sink.as_ref().map_or(0, |sink| sink.file_bytes());
            if span.may_shrink && bytes >= settings.max_bytes {
                (span.seal.end, span.open_until) = (at, None);
            }
        }
        Ok(Some(count))
    }

    /// Waits until the span of the next event is over, or may fill a file. None if there is no event.
    async fn await_span(&mut self, settings: &FileSettings) -> Result<Option<Span>, Failure> {
        let end_of_stream = self.leadership.reader().bounds().next;
        let Some((first, first_enqueued_at)) = first_event(&self.leadership, self.place()).await?
        else {
            self.advance(end_of_stream);
            self.note_unblocked();
            return Ok(None);
        };
        let over = first_enqueued_at.saturating_add(settings.span);
        let timer = Instant::now() + over.since(self.leadership.now()).min(settings.span);
        let mut span = Span {
            seal: Seal {
                first,
                first_enqueued_at,
                end: first.next(),
            },
            may_shrink: true,
            open_until: Some((over, timer)),
        };
        while Instant::now() < timer
            && let (waiting, half_of_retention) = self.waiting_bytes()
            && waiting < settings.max_bytes.min(half_of_retention)
        {
            span.wait().await;
        }
        self.extend(&mut span).await?;
        Ok(Some(span))
    }

    /// Takes in the events that have come. The span closes when it is over, or before retention can overtake it.
    async fn extend(&mut self, span: &mut Span) -> Result<(), Failure> {
        let Some((over, timer)) = span.open_until else {
            return Ok(());
        };
        let (waiting, half_of_retention) = self.waiting_bytes();
        if Instant::now() >= timer || waiting >= half_of_retention {
            span.open_until = None;
        }
        let end = read(&self.leadership, move |reader| {
            reader.sequence_at_or_after(over)
        });
        span.seal.end = span.seal.end.max(end.await?);
        Ok(())
    }

    /// The record keeps the seal even if the proposal fails, because it may still be committed.
    async fn commit_seal(&mut self, seal: Seal) -> Result<(), Failure> {
        self.update(|record| record.seal = Some(seal));
        let lane = StoredLane {
            id: self.id,
            routing: self.routing,
            record: self.inspect(Clone::clone),
        };
        let leadership = &self.leadership;
        let saved = async {
            dead_letters::save(leadership).await?;
            leadership.propose(SaveLane(lane)).await
        };
        saved.await.map_err(|_| {
            Failure::new(
                FailureKind::InternalError,
                "the partition takes no writes at the moment",
            )
        })
    }
}
