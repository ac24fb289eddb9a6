//! A lane that writes files. Nothing is buffered while a file's span passes: the stream is the buffer.
//!
//! ```text
//!  wait until the span is over ─► stream its pages to the store ─► propose the seal ─► make the file visible
//! ```
//!
//! A leader that finds a seal writes that range again, under the same name, so no event is in two files.

use roost_model::routing::{Failure, FailureKind, FileSettings, Seal};
use roost_partition::{SaveLane, StoredLane};

use super::lane::{Lane, within};
use super::{first_event, read};

impl Lane {
    /// Writes the next file, or passes over a span without messages for the endpoint.
    pub(super) async fn write_file(&mut self, settings: &FileSettings) -> Result<(), Failure> {
        self.skip_lost(self.leadership.reader().bounds().begin);
        let sealed = self.inspect(|record| record.seal);
        let mut seal = match sealed {
            Some(seal) => seal,
            None => match self.await_span(settings).await? {
                Some(seal) => seal,
                None => return Ok(()),
            },
        };
        let to = &mut self.destination;
        to.file_name = settings.file_name(to.hub.short(), to.partition, &seal);
        let (mut at, mut accepted) = (seal.first, 0);
        while at < seal.end {
            let page = self.select(at..seal.end).await?;
            if page.covers.start > at {
                // Retention has overtaken the file, which begins anew.
                self.sink = None;
                return Ok(());
            }
            for mut rest in page.runs(self.size_limit()) {
                while !rest.is_empty() {
                    let (settled, taken) = self.send(rest).await?;
                    (rest, accepted) = (&rest[settled..], accepted + taken);
                }
            }
            at = page.covers.end;
            let bytes = self.sink.as_ref().map_or(0, |sink| sink.file_bytes());
            if sealed.is_none() && bytes >= settings.max_bytes {
                seal.end = at;
            }
        }
        if let Some(mut sink) = self.sink.take() {
            self.commit_seal(seal).await?;
            within(self.patience(), sink.finish()).await?;
        }
        self.advance(seal.end, accepted);
        Ok(())
    }

    /// Waits until the span of the next event is over, and gives its range. None if there is no event.
    async fn await_span(&mut self, settings: &FileSettings) -> Result<Option<Seal>, Failure> {
        let end_of_stream = self.leadership.reader().bounds().next;
        let Some((first, first_enqueued_at)) = first_event(&self.leadership, self.place()).await?
        else {
            self.advance(end_of_stream, 0);
            return Ok(None);
        };
        let over = first_enqueued_at.saturating_add(settings.span);
        tokio::time::sleep(over.since(self.leadership.now()).min(settings.span)).await;
        let end = read(&self.leadership, move |reader| {
            reader.sequence_at_or_after(over)
        })
        .await?;
        Ok(Some(Seal {
            first,
            first_enqueued_at,
            end: end.max(first.next()),
        }))
    }

    /// The record keeps the seal even if the proposal fails, because it may still be committed.
    async fn commit_seal(&mut self, seal: Seal) -> Result<(), Failure> {
        self.update(|record| record.seal = Some(seal));
        let lane = StoredLane {
            id: self.id,
            routing: self.routing,
            record: self.inspect(Clone::clone),
        };
        let saved = self.leadership.propose(SaveLane(lane)).await;
        saved.map_err(|_| {
            Failure::new(
                FailureKind::InternalError,
                "the partition takes no writes at the moment",
            )
        })
    }
}
