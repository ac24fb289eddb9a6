//! Stores the events of a base as ranges, and finds the stored ranges that it can share.
//!
//! The caller compares a range's [`Fingerprint`] with the hub before it [reuses](RangeWriter::reuse) the range.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, ensure};
use parking_lot::Mutex;
use ring::digest::{SHA256, digest};
use roost_model::{PartitionId, SequenceNumber};
use roost_partition::compression::STORING_LEVEL;
use roost_partition::page::{packed_len, unpacked_len};

use super::event_range::EventRange;
use super::object::{Footer, LOG, Object, ZSTD_LEVEL, key, write_body};
use super::timeline::is_damage;
use super::writer::{CheckedBases, TimelineWriter};
use crate::backup::page::{self, Fingerprint};
use crate::backup::{Frame, Output};
use crate::output::{Bar, reasons};

/// A range is full at this size before compression.
const RANGE_BYTES: usize = 64 << 20;
/// The checksum of each shared range is verified once in this period, or in the retention period if that is shorter.
const MAX_SCRUB_PERIOD: Duration = Duration::from_secs(30 * 86_400);

/// The events of a base that is being taken. Each partition's events must be added in order.
#[derive(Debug)]
pub struct RangeWriter {
    destination: TimelineWriter,
    checked: CheckedBases,
    /// `None` if all ranges are due.
    scrub: Option<Scrub>,
    /// The stored ranges that have not been considered yet.
    candidates: BTreeSet<EventRange>,
    /// The ranges of the previous base, which are all of one history.
    previous: BTreeSet<EventRange>,
    /// The fields that the base and its new ranges have in common.
    template: Footer,
    base: Arc<Mutex<Footer>>,
    frames: Vec<Frame>,
    bytes: usize,
    /// The sequence numbers of `frames`.
    events: Range<SequenceNumber>,
}

/// Spreads the verification of ranges over the bases of a period. Each range is due at a time that depends on its hash.
#[derive(Debug, Clone, Copy)]
struct Scrub {
    /// The starts of the previous base and of this one, in Unix milliseconds.
    times: [u64; 2],
    period: Duration,
}

impl Scrub {
    fn is_due(self, range: EventRange) -> bool {
        let period = (self.period.as_millis() as u64).max(1);
        let [previous, now] = self.times.map(|time| (time + range.hash % period) / period);
        previous != now
    }
}

impl TimelineWriter {
    /// Starts a base. Segment `number` must be stored before any row is read. The events go to the [`RangeWriter`],
    /// which must be flushed before the base's last frame.
    ///
    /// # Errors
    /// The archive is unreadable.
    pub async fn create_base(
        &self,
        number: u64,
        checked: &CheckedBases,
    ) -> anyhow::Result<(Output, RangeWriter)> {
        let timeline = self.scan().await?;
        let newest_base = timeline.bases.keys().next_back().copied();
        let id = self.timeline.clone();
        let scrub = self.archive.run(move |archive| {
            let keep = archive.read_retention()?.1.map(|retention| retention.keep);
            let period = keep.unwrap_or(Duration::MAX).min(MAX_SCRUB_PERIOD);
            let start = |base| {
                let segment = Object::find(archive, &key(&id, LOG, base)).ok()?;
                Some(segment.footer.time)
            };
            let times = newest_base.and_then(start).zip(start(number));
            Ok(times.map(|times| Scrub {
                times: times.into(),
                period,
            }))
        });
        let scrub = scrub.await?;
        let used = timeline.used_ranges.into_iter();
        let previous = used.filter(|(_, number)| Some(*number) == newest_base);
        let template = Footer {
            newest_base,
            ..self.footer()
        };
        let base = Arc::new(Mutex::new(template.clone()));
        let output = self.create_base_with(number, Arc::clone(&base));
        let ranges = RangeWriter {
            destination: self.clone(),
            checked: checked.clone(),
            scrub,
            candidates: timeline.event_ranges.into_keys().collect(),
            previous: previous.map(|(range, _)| range).collect(),
            template,
            base,
            frames: Vec::new(),
            bytes: 0,
            events: SequenceNumber::FIRST..SequenceNumber::FIRST,
        };
        Ok((output, ranges))
    }

    /// Stores a range, unless an intact one has its name. Replacing a damaged one repairs the bases that list it.
    fn store_range(&self, mut footer: Footer, frames: &[Frame]) -> anyhow::Result<()> {
        let (archive, name) = (&self.archive, footer.key.clone());
        let pages = || frames.iter().map(|frame| &frame.payload[..]);
        let packed: usize = pages().map(packed_len).sum();
        footer.has_packs = packed > 0;
        let is_compressed = packed > pages().map(<[u8]>::len).sum::<usize>() / 8 * 7;
        let level = if is_compressed {
            STORING_LEVEL
        } else {
            ZSTD_LEVEL
        };
        let mut create = || {
            archive.create(&name, |out| {
                let frames = frames.iter().cloned().chain([Frame::end()]);
                footer.body_sha256 = write_body(out, &self.recipients, frames, level)?;
                footer.write(out).map(drop)
            })
        };
        if create()? {
            return Ok(());
        }
        match Object::find(archive, &name).and_then(|object| object.check()) {
            Err(error) if is_damage(&error) => archive.delete(&name)?,
            checked => return checked,
        }
        ensure!(create()?, "the damaged object cannot be replaced");
        Ok(())
    }
}

impl RangeWriter {
    /// Returns the last range of a partition in the previous base.
    pub fn last_of_previous_base(&self, id: PartitionId) -> Option<EventRange> {
        self.previous
            .iter()
            .rfind(|range| range.partition == id.get())
            .copied()
    }

    pub fn is_in_previous_base(&self, range: EventRange) -> bool {
        self.previous.contains(&range)
    }

    /// Returns a stored range that has the first of the `missing` events, and none after the last. Each is returned once.
    pub fn take_candidate(
        &mut self,
        id: PartitionId,
        missing: &Range<SequenceNumber>,
    ) -> Option<EventRange> {
        let (start, end) = (missing.start.get(), missing.end.get());
        let range = self
            .candidates_of(id)
            .take_while(|range| range.start <= start)
            .filter(|range| start < range.end && range.end <= end)
            .max_by_key(|range| range.end)?;
        self.candidates.take(&range)
    }

    /// Returns the start of the first stored range that begins after `position`.
    pub fn next_start(&self, id: PartitionId, position: SequenceNumber) -> Option<SequenceNumber> {
        self.candidates_of(id)
            .map(|range| SequenceNumber(range.start))
            .find(|start| *start > position)
    }

    fn candidates_of(&self, id: PartitionId) -> impl Iterator<Item = EventRange> {
        let first = EventRange {
            partition: id.get(),
            ..EventRange::default()
        };
        self.candidates
            .range(first..)
            .copied()
            .take_while(move |range| range.partition == id.get())
    }

    /// Returns the fingerprint of a stored range, unless the range is damaged or has other recipients.
    ///
    /// # Errors
    /// The store fails.
    pub async fn fingerprint(&self, range: EventRange) -> anyhow::Result<Option<Fingerprint>> {
        let name = range.key(&self.destination.timeline);
        let was_damaged = self.checked.0.lock().get(&name) == Some(&false);
        let is_due = self.scrub.is_none_or(|scrub| scrub.is_due(range));
        let key = name.clone();
        let read = self.destination.archive.run(move |archive| {
            let object = Object::find(archive, &key)?;
            if was_damaged || is_due {
                object.check()?;
            }
            Ok(object.footer)
        });
        match read.await {
            Ok(footer) if footer.recipients_sha256 == self.template.recipients_sha256 => {
                Ok(footer.last_page)
            }
            Ok(_) => Ok(None),
            Err(error) if is_damage(&error) => {
                Bar::bytes(None).note(&format!(
                    "warning: {}; fetching its events again",
                    reasons(&error)
                ));
                self.checked.0.lock().insert(name, false);
                Ok(None)
            }
            Err(error) => Err(error),
        }
    }

    /// Adds a stored range to the base. No page may be buffered.
    pub fn reuse(&self, range: EventRange) {
        self.base.lock().ranges.push(range);
    }

    /// Buffers a page of events. A partition must be flushed before the next one begins.
    ///
    /// # Errors
    /// The page is malformed, or the store fails.
    pub async fn push(&mut self, frame: Frame) -> anyhow::Result<()> {
        let events = page::events(&frame.payload)?;
        // Retention may delete events between two pages.
        if self.bytes >= RANGE_BYTES || events.start != self.events.end {
            self.flush().await?;
        }
        if self.frames.is_empty() {
            self.events.start = events.start;
        }
        self.events.end = events.end;
        self.bytes += unpacked_len(&frame.payload);
        self.frames.push(frame);
        Ok(())
    }

    /// Stores the buffered pages durably, as a range of the base.
    ///
    /// # Errors
    /// The store fails. The base must then be abandoned.
    pub async fn flush(&mut self) -> anyhow::Result<()> {
        let frames = std::mem::take(&mut self.frames);
        self.bytes = 0;
        let Some(last) = frames.last() else {
            return Ok(());
        };
        let last_page = Fingerprint::of(&last.payload)?;
        let recipients = self
            .template
            .recipients_sha256
            .as_deref()
            .unwrap_or_default();
        let hash = digest(
            &SHA256,
            &[&last_page.sha256[..], recipients.as_bytes()].concat(),
        );
        let range = EventRange {
            partition: last.partition.get(),
            start: self.events.start.get(),
            end: self.events.end.get(),
            hash: u64::from_be_bytes(hash.as_ref()[..8].try_into()?),
        };
        let name = range.key(&self.destination.timeline);
        let footer = Footer {
            key: name.clone(),
            last_page: Some(last_page),
            ..self.template.clone()
        };
        let destination = self.destination.clone();
        let stored = self
            .destination
            .archive
            .run(move |_| destination.store_range(footer, &frames));
        stored
            .await
            .with_context(|| format!("cannot write {name}"))?;
        self.checked.0.lock().remove(&name);
        self.reuse(range);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_range_is_due_once_in_a_period_however_the_bases_are_spaced() {
        let (period, starts) = (Duration::from_secs(1), [7_300, 7_301, 7_650, 8_299, 8_300]);
        for hash in (0..1000).chain([u64::MAX]) {
            let range = EventRange {
                hash,
                ..EventRange::default()
            };
            let scrubs = starts.windows(2).map(|pair| Scrub {
                times: [pair[0], pair[1]],
                period,
            });
            assert_eq!(scrubs.filter(|scrub| scrub.is_due(range)).count(), 1);
        }
    }
}
