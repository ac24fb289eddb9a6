//! Verifies an archive by reading every object once.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};

use anyhow::Context;
use roost_model::Timestamp;
use roost_model::file::{FileContent, FilePiece};
use roost_partition::BackupRow;

use super::event_range::EventRange;
use super::late_files::{FileEnd, FileTracker};
use super::object::{self, Damaged, LOG, Object, decode};
use super::plan::{LogItem, read_segment};
use super::range_reader::{RANGE_REMEDY, read_range};
use super::store::{Archive, is_failed_request};
use super::timeline::{Chain, Timeline, format_time};
use crate::backup::{Backup, Found, read_frames};
use crate::output::{Bar, reasons};

/// A chain is abandoned once the requests for this many consecutive segments have failed, each after its retries.
const MAX_FAILED_REQUESTS: u32 = 5;

/// The result of [`Archive::verify`].
#[derive(Debug, Default)]
pub struct Verification {
    /// The objects that are missing, damaged or from another archive.
    pub problems: Vec<String>,
    /// The number of encrypted objects that were only checksummed, because no key was given.
    pub undecrypted: u64,
    /// The number of files that no node could read when they were archived, and that were not archived later.
    pub unreadable_files: u64,
}

struct Verifier<'a> {
    archive: &'a Archive,
    key: Option<&'a Path>,
    bar: Bar,
    bytes: u64,
    result: Verification,
    files: Files,
    /// The stored ranges of the current timeline that have not been read, with their sizes.
    unread_ranges: BTreeMap<EventRange, u64>,
}

/// The files of one timeline.
#[derive(Default)]
struct Files {
    tracker: FileTracker,
    /// The files that were unreadable, and of which no copy has followed.
    lacking: BTreeSet<FileContent>,
    /// The files in the last base, which was read while the segments after it were written.
    in_base: BTreeSet<FileContent>,
}

impl Archive {
    /// Checks the checksums, the continuity of the segments and the contents of `timelines`.
    ///
    /// # Errors
    /// The thread that reads them fails.
    pub async fn verify(
        &self,
        timelines: Vec<Timeline>,
        key: Option<PathBuf>,
    ) -> anyhow::Result<Verification> {
        key.as_deref().map_or(Ok(()), object::check_key_file)?;
        self.run(move |archive| {
            let mut verifier = Verifier {
                archive,
                key: key.as_deref(),
                bar: Bar::bytes(Some(timelines.iter().map(Timeline::bytes).sum())),
                bytes: 0,
                result: Verification::default(),
                files: Files::default(),
                unread_ranges: BTreeMap::new(),
            };
            for timeline in &timelines {
                verifier.result.problems.extend_from_slice(&timeline.damage);
                verifier.unread_ranges.clone_from(&timeline.event_ranges);
                for chain in &timeline.chains {
                    verifier.check_chain(timeline, chain);
                }
                let lacking = std::mem::take(&mut verifier.files).lacking;
                verifier.result.unreadable_files += lacking.len() as u64;
            }
            Ok(verifier.result)
        })
        .await
    }
}

impl Files {
    /// Records a piece from a segment.
    fn push(&mut self, piece: &FilePiece) {
        match self.tracker.push(piece) {
            Some(FileEnd::Complete(content)) => {
                self.lacking.remove(&content);
            }
            Some(FileEnd::Unreadable(content)) if !self.in_base.contains(&content) => {
                self.lacking.insert(content);
            }
            _ => {}
        }
    }
}

impl Verifier<'_> {
    fn check_chain(&mut self, timeline: &Timeline, chain: &Chain) {
        let mut previous = None;
        let mut failed_requests = 0;
        // The end time of the oldest intact base (full backup) since the last problem.
        let mut base_time: Option<u64> = None;
        let sizes = timeline.segments.range(chain.numbers.clone());
        let listed = sizes.clone().map(|(number, size)| (*number, *size));
        let opened = Object::read_ahead(self.archive, &timeline.id, listed);
        for ((number, &size), segment) in sizes.zip(opened) {
            if let Some(base) = chain.bases.get(number) {
                self.bytes += base.size;
                match self.check_base(base) {
                    Ok(contents) => {
                        self.check_ranges(&timeline.id, base, contents);
                        base_time = base_time.or(Some(base.footer.time));
                    }
                    Err(error) => self.result.problems.push(format!(
                        "{}: {}",
                        base.footer.key,
                        reasons(&error)
                    )),
                }
            }
            let name = object::key(&timeline.id, LOG, *number);
            let has_failed = segment.as_ref().is_err_and(is_failed_request);
            failed_requests = if has_failed { failed_requests + 1 } else { 0 };
            if failed_requests > MAX_FAILED_REQUESTS {
                let problem = format!(
                    "the store keeps failing, so {name} and the rest of its chain were not checked"
                );
                return self.result.problems.push(problem);
            }
            match segment.and_then(|segment| self.check_segment(segment, previous.as_ref())) {
                Ok(segment) => previous = Some(segment),
                Err(error) => {
                    let mut problem = if error.is::<Damaged>() {
                        error.to_string()
                    } else {
                        format!("{name}: {}", reasons(&error))
                    };
                    if let Some((from, last)) = base_time.take().zip(previous.take())
                        && from <= last.footer.time
                    {
                        problem.push_str("; the last restorable time before it is ");
                        problem.push_str(&format_time(Timestamp(last.footer.time)));
                    }
                    self.result.problems.push(problem);
                }
            }
            self.bytes += size;
            self.bar.set_position(self.bytes);
        }
    }

    /// Checks the ranges of `base` that no older base has.
    fn check_ranges(&mut self, timeline: &str, base: &Object, mut contents: Option<Backup>) {
        for &range in &base.footer.ranges {
            let Some(size) = self.unread_ranges.remove(&range) else {
                continue;
            };
            let name = range.key(timeline);
            let check_rows = |found: Found| match found {
                Found::Rows(_, rows) => rows
                    .iter()
                    .try_for_each(BackupRow::check)
                    .with_context(|| name.clone()),
                _ => Ok(()),
            };
            let checked = match &mut contents {
                Some(base) => read_range(self.archive, timeline, range, self.key, base, check_rows),
                None => Object::find(self.archive, &name).and_then(|object| object.check()),
            };
            if let Err(error) = checked {
                let problem = format!("{}; {RANGE_REMEDY}", reasons(&error));
                self.result.problems.push(problem);
            }
            self.bytes += size;
            self.bar.set_position(self.bytes);
        }
    }

    /// Returns the contents of the base, unless they need a key.
    fn check_base(&mut self, base: &Object) -> anyhow::Result<Option<Backup>> {
        if base.footer.encrypted && self.key.is_none() {
            return self.check_checksum(base).map(|()| None);
        }
        let mut tracker = FileTracker::default();
        let mut stored = BTreeSet::new();
        let check_rows = |found: Found| match found {
            Found::Rows(id, rows) => rows
                .iter()
                .try_for_each(BackupRow::check)
                .with_context(|| format!("partition {id}")),
            Found::File(_, piece) => {
                if let Some(FileEnd::Complete(content)) = tracker.push(&piece) {
                    stored.insert(content);
                }
                Ok(())
            }
            _ => Ok(()),
        };
        let backup = read_frames(decode(base, self.key)?, "cannot use it", |_| {}, check_rows)?;
        let files = &mut self.files;
        files.lacking.retain(|content| !stored.contains(content));
        files.in_base = stored;
        for partition in &backup.partitions {
            files.lacking.extend(partition.files().missing());
        }
        Ok(Some(backup))
    }

    fn check_segment(
        &mut self,
        segment: Object,
        previous: Option<&Object>,
    ) -> anyhow::Result<Object> {
        if let Some(previous) = previous {
            segment.require_follows(previous)?;
        }
        if segment.footer.encrypted && self.key.is_none() {
            self.check_checksum(&segment)?;
        } else {
            read_segment(&segment, self.key, |item| {
                if let LogItem::File(_, piece) = item {
                    self.files.push(&piece);
                }
                Ok(())
            })?;
        }
        Ok(segment)
    }

    fn check_checksum(&mut self, object: &Object) -> anyhow::Result<()> {
        io::copy(&mut object.body(), &mut io::sink())?;
        self.result.undecrypted += 1;
        Ok(())
    }
}
