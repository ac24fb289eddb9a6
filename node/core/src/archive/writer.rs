//! Appends log segments and bases (full backups) to a timeline. A timeline is a hub's history between two restores.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use anyhow::{Context, ensure};
use bytes::Bytes;
use parking_lot::Mutex;
use roost_cluster::HubRecordReader;
use roost_model::lineage::HubLineage;
use roost_model::{PartitionId, Timestamp};
use roost_partition::{EntryDigest, LogEntry, LogPage};

use super::event_range::EventRange;
use super::object::{BASE, END, Footer, LOG, Object, ZSTD_LEVEL, hash_recipients, key, write_body};
use super::plan::advance;
use super::store::{Archive, is_timeline};
use super::timeline::Timeline;
use crate::backup::{Frame, Kind, Output, Recipient};

/// A segment is full at this size before compression.
const SEGMENT_BYTES: usize = 64 << 20;

/// The destination of one timeline's objects.
#[derive(Debug, Clone)]
pub struct TimelineWriter {
    pub archive: Archive,
    pub timeline: String,
    pub hub: String,
    pub lineage: Option<HubLineage>,
    /// The epoch in which the site is the hub's primary.
    pub site_epoch: u64,
    pub recipients: Vec<Recipient>,
}

/// A stored base.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Base {
    /// The number of the segment from which it is replayed.
    pub number: u64,
    pub ended: Timestamp,
    /// Whether the base has the same recipients as the writer.
    pub has_current_keys: bool,
    /// Whether all ranges with its events exist, and neither they nor the base are known to be damaged.
    pub is_whole: bool,
}

/// Remembers whether each base (by its digest) and each range (by its key) that pruning has read is intact, so that a
/// refused delete causes no further download.
#[derive(Debug, Clone, Default)]
pub struct CheckedBases(pub(super) Arc<Mutex<BTreeMap<String, bool>>>);

/// Buffers the next segment, and stores it.
#[derive(Debug)]
pub struct LogWriter {
    destination: TimelineWriter,
    number: u64,
    footer: Footer,
    /// The time up to which each partition's log is complete.
    times: Vec<u64>,
    frames: Vec<Frame>,
    bytes: usize,
    /// The encoded segment and its digest. Kept for retries, because encryption is randomized.
    sealed: Option<(Bytes, String)>,
}

/// The next segment exists already, with other contents.
#[derive(Debug, thiserror::Error)]
#[error("the archive is in use: another `roost backup --follow` has written {0}")]
pub struct SecondWriter(String);

// === impl TimelineWriter ===

impl TimelineWriter {
    pub(super) async fn scan(&self) -> anyhow::Result<Timeline> {
        let id = self.timeline.clone();
        self.archive
            .run(move |archive| Ok(archive.scan(Some(&id))?.pop().unwrap_or_default()))
            .await
    }

    /// Checks the archive before the first write. `archived_slot` is the slot's name, if it has a restorable time.
    ///
    /// # Errors
    /// The archive is unreadable, lacks that slot's timeline, or is encrypted while the writer has no recipients.
    pub async fn check_target(&self, archived_slot: Option<&str>) -> anyhow::Result<()> {
        let timelines = self.archive.run(|archive| archive.scan(None)).await?;
        if let Some(slot) = archived_slot {
            // The path may be wrong or unmounted. Starting a new archive here would advance the slot, and leave a gap
            // in the existing archive.
            ensure!(
                timelines
                    .iter()
                    .any(|timeline| timeline.id == self.timeline),
                "{} lacks the archive of the slot {slot}: check the path, and that it is mounted; for a new archive, \
                 use another --slot, or first run `roost backup slot delete {slot}`",
                self.archive
            );
        }
        let is_encrypted = timelines
            .last()
            .and_then(|timeline| timeline.chains.last())
            .is_some_and(|chain| chain.last.footer.encrypted);
        ensure!(
            !is_encrypted || !self.recipients.is_empty(),
            "{} is encrypted: add --encrypt-to, or use another folder for an unencrypted archive",
            self.archive
        );
        Ok(())
    }

    /// Returns whether the archived log reaches the backup slot's `positions`, so that it can go on without a gap.
    ///
    /// # Errors
    /// The archive is unreadable.
    pub async fn reaches(&self, positions: &[u64]) -> anyhow::Result<bool> {
        let timeline = self.scan().await?;
        let last = timeline.open_chain().map(|chain| &chain.last);
        Ok(last.is_some_and(|last| last.footer.reaches(positions)))
    }

    /// Returns the time up to which the archived log is complete.
    ///
    /// # Errors
    /// The archive is unreadable.
    pub async fn archived_time(&self) -> anyhow::Result<Timestamp> {
        let timeline = self.scan().await?;
        let last = timeline.chains.last().map(|chain| &chain.last);
        Ok(Timestamp(last.map_or(0, |last| last.footer.time)))
    }

    /// Continues the log, or starts a new chain of segments if the backup slot's `positions` are past the end of the
    /// archived log.
    ///
    /// # Errors
    /// The archive is unreadable.
    pub async fn resume(&self, positions: &[u64]) -> anyhow::Result<LogWriter> {
        ensure!(
            is_timeline(&self.timeline),
            "the hub's timeline id is malformed"
        );
        let timeline = self.scan().await?;
        let id = self.timeline.clone();
        self.archive
            .run(move |archive| Ok(archive.create_folder(&id)?))
            .await?;
        let number = timeline.last_number() + 1;
        let mut footer = Footer {
            chain_start: number,
            through: positions.to_vec(),
            newest_base: timeline.bases.keys().next_back().copied(),
            ..self.footer()
        };
        if let Some(last) = timeline.open_chain().map(|chain| &chain.last)
            && last.footer.reaches(positions)
        {
            footer.chain_start = last.footer.chain_start;
            footer.previous = Some(last.digest.clone());
            footer.through.clone_from(&last.footer.through);
            footer.last_commands.clone_from(&last.footer.last_commands);
            footer.time = last.footer.time;
            footer.devices = last.footer.devices;
        }
        footer.after.clone_from(&footer.through);
        Ok(LogWriter {
            destination: self.clone(),
            number,
            times: vec![footer.time; positions.len()],
            footer,
            frames: Vec::new(),
            bytes: 0,
            sealed: None,
        })
    }

    /// Returns the newest base from which the log is unbroken.
    ///
    /// # Errors
    /// The archive is unreadable.
    pub async fn newest_base(&self, checked: &CheckedBases) -> anyhow::Result<Option<Base>> {
        let timeline = self.scan().await?;
        let newest = timeline
            .open_chain()
            .and_then(|chain| chain.bases.last_key_value());
        let is_damaged = |id: &str| checked.0.lock().get(id) == Some(&false);
        let is_usable = |range: &EventRange| {
            timeline.event_ranges.contains_key(range) && !is_damaged(&range.key(&self.timeline))
        };
        Ok(newest.map(|(&number, base)| Base {
            number,
            ended: Timestamp(base.footer.time),
            has_current_keys: base.footer.recipients_sha256 == hash_recipients(&self.recipients),
            is_whole: !is_damaged(&base.digest) && base.footer.ranges.iter().all(is_usable),
        }))
    }

    /// Starts a base whose `footer` may get more ranges until the last frame.
    pub(super) fn create_base_with(&self, number: u64, footer: Arc<Mutex<Footer>>) -> Output {
        let destination = self.clone();
        let name = key(&self.timeline, BASE, number);
        Output::spawn(name.clone().into(), move |mut queue| {
            let is_created = destination.archive.create(&name, |out| {
                let mut records = HubRecordReader::default();
                let mut ended = None;
                let frames = std::iter::from_fn(|| queue.blocking_recv()).inspect(|frame| {
                    if frame.kind == Kind::Hub
                        && let Ok(Some(hub)) = records.push(&frame.payload)
                    {
                        ended = Some(hub.at.0);
                    }
                });
                let body_sha256 = write_body(out, &destination.recipients, frames, ZSTD_LEVEL)?;
                let time = ended.ok_or_else(|| io::Error::other("it holds no hub"))?;
                let footer = Footer {
                    key: name.clone(),
                    time,
                    body_sha256,
                    ..footer.lock().clone()
                };
                footer.write(out).map(drop)
            })?;
            if is_created {
                Ok(())
            } else {
                Err(io::ErrorKind::AlreadyExists.into())
            }
        })
    }

    pub(super) fn footer(&self) -> Footer {
        Footer {
            hub: self.hub.clone(),
            lineage: self.lineage.clone(),
            encrypted: !self.recipients.is_empty(),
            recipients_sha256: hash_recipients(&self.recipients),
            is_incremental: true,
            ..Footer::default()
        }
    }
}

// === impl LogWriter ===

impl LogWriter {
    /// Returns whether the next segment does not continue the stored ones.
    pub fn follows_gap(&self) -> bool {
        self.number > 1 && self.footer.previous.is_none()
    }

    /// Returns each partition's last index, including buffered entries.
    pub fn positions(&self) -> &[u64] {
        &self.footer.through
    }

    /// Identifies a partition's last command, including buffered entries.
    pub fn last_command(&self, id: PartitionId) -> Option<EntryDigest> {
        self.footer.last_commands.get(&id.get()).copied()
    }

    /// Returns the time up to which the log is complete, including buffered entries.
    pub fn time(&self) -> Timestamp {
        Timestamp(self.times.iter().copied().min().unwrap_or(0))
    }

    pub fn is_full(&self) -> bool {
        self.bytes >= SEGMENT_BYTES
    }

    /// Sets the hub's name for the next segments.
    pub fn set_hub_name(&mut self, name: String) {
        self.footer.hub = name;
    }

    /// Sets the hub's number of devices for the next segments.
    pub fn set_devices(&mut self, count: u64) {
        self.footer.devices = Some(count);
    }

    /// Names a stored base in the next segments, so that its removal is noticed.
    pub fn set_newest_base(&mut self, number: u64) {
        self.footer.newest_base = Some(number);
    }

    /// Records the number of the last stored segment, so that its removal is noticed.
    ///
    /// # Errors
    /// The store fails.
    pub async fn mark_end(&self) -> anyhow::Result<()> {
        let Some(digest) = self.footer.previous.clone() else {
            return Ok(());
        };
        let name = key(&self.destination.timeline, END, self.number - 1);
        let stored = self.destination.archive.run(move |archive| {
            archive
                .create(&name, |out| out.write_all(digest.as_bytes()))
                .with_context(|| format!("cannot write {name} to {archive}"))
        });
        stored.await.map(drop)
    }

    /// Buffers a piece of a file or of the hub's record. All pieces of a record must be in one segment.
    pub fn push(&mut self, kind: Kind, partition: PartitionId, payload: Bytes) {
        debug_assert!(
            self.sealed.is_none(),
            "a failed flush must be retried first"
        );
        self.bytes += payload.len();
        self.frames.push(Frame {
            kind,
            partition,
            payload,
        });
    }

    /// Buffers a page, whose files must have been pushed.
    ///
    /// # Errors
    /// The page does not continue the partition's log.
    pub fn push_page(&mut self, id: PartitionId, page: &LogPage) -> anyhow::Result<()> {
        let index = usize::from(id.get());
        self.footer.through[index] = advance(self.footer.through[index], page)?;
        if let Some(digest) = page.entries.iter().rev().find_map(LogEntry::digest) {
            self.footer.last_commands.insert(id.get(), digest);
        }
        if let Some(at) = page.replicated_at {
            self.times[index] = self.times[index].max(at.0);
        }
        if !page.entries.is_empty() {
            self.push(Kind::Log, id, page.encode());
        }
        Ok(())
    }

    /// Stores the segment durably, and returns its number. Not cancel-safe.
    ///
    /// # Errors
    /// [`SecondWriter`], or the store fails. Retry before pushing more.
    pub async fn flush(&mut self) -> anyhow::Result<u64> {
        let name = key(&self.destination.timeline, LOG, self.number);
        let sealed = match self.sealed.take() {
            Some(sealed) => sealed,
            None => self.seal(name.clone()).await?,
        };
        let (bytes, digest) = self.sealed.insert(sealed).clone();
        let stored = self.destination.archive.run(move |archive| {
            let is_created = archive
                .create(&name, |out| {
                    bytes
                        .chunks(1 << 20)
                        .try_for_each(|part| out.write_all(part))
                })
                .with_context(|| format!("cannot write {name} to {archive}"))?;
            // An earlier attempt may have succeeded without a response.
            if !is_created && Object::open(archive, &name, archive.size(&name)?)?.digest != digest {
                return Err(SecondWriter(name).into());
            }
            Ok(digest)
        });
        self.footer.previous = Some(stored.await?);
        self.footer.after.clone_from(&self.footer.through);
        self.sealed = None;
        self.number += 1;
        Ok(self.number - 1)
    }

    async fn seal(&mut self, key: String) -> anyhow::Result<(Bytes, String)> {
        let mut frames = self.frames.clone();
        frames.push(Frame::end());
        let mut footer = Footer {
            key,
            time: self.time().0,
            site_epoch: Some(self.destination.site_epoch),
            ..self.footer.clone()
        };
        let recipients = self.destination.recipients.clone();
        let sealed = self
            .destination
            .archive
            .run(move |_| {
                let mut bytes = Vec::<u8>::new();
                footer.body_sha256 =
                    write_body(&mut bytes, &recipients, frames.into_iter(), ZSTD_LEVEL)?;
                let digest = footer.write(&mut bytes)?;
                Ok((Bytes::from(bytes), digest))
            })
            .await?;
        self.frames.clear();
        self.bytes = 0;
        Ok(sealed)
    }
}
