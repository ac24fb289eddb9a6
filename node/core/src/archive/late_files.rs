//! Finds files that were archived after the log entries that commit them, because no node could read them at first.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use roost_model::Timestamp;
use roost_model::file::{FileContent, FilePiece};

use super::object::{Object, decode};
use super::plan::{LogItem, RestorePlan, read_segment};
use crate::backup::{Found, read_frames};
use crate::output::{Bar, reasons};

/// How far past the next base the segments are searched. It exceeds the time for which an unreadable file is retried.
const RETRY_PERIOD: Duration = Duration::from_secs(2 * 3600);

/// Follows a sequence of file pieces, and recognizes the complete files.
#[derive(Debug, Default)]
pub(super) struct FileTracker {
    /// The file that has begun.
    current: Option<FileContent>,
}

/// The end of a file in a sequence of pieces.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum FileEnd {
    Complete(FileContent),
    Unreadable(FileContent),
}

struct Search<F> {
    wanted: BTreeSet<FileContent>,
    tracker: FileTracker,
    visit: F,
    /// The first error of `visit`, which ends the search.
    failure: Option<anyhow::Error>,
}

impl FileTracker {
    pub(super) fn push(&mut self, piece: &FilePiece) -> Option<FileEnd> {
        match piece {
            FilePiece::Begin(content) => {
                self.current = Some(*content);
                None
            }
            FilePiece::Bytes(_) => None,
            FilePiece::End => self.current.take().map(FileEnd::Complete),
            FilePiece::Unreadable(_) => self.current.take().map(FileEnd::Unreadable),
        }
    }
}

impl RestorePlan {
    /// Searches the segments and bases after the planned time for the `wanted` files, and passes their pieces to
    /// `visit`. Only a complete file has an end piece. Unusable objects are skipped with a warning. Blocks.
    ///
    /// # Errors
    /// `visit` fails.
    pub(crate) fn read_late_files(
        &self,
        key: Option<&Path>,
        wanted: BTreeSet<FileContent>,
        visit: impl FnMut(FilePiece) -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        let mut search = Search {
            wanted,
            tracker: FileTracker::default(),
            visit,
            failure: None,
        };
        let until = self.later_bases.first().map_or(Timestamp::MAX, |base| {
            Timestamp(base.footer.time).saturating_add(RETRY_PERIOD)
        });
        let later = self.later_segments.iter().copied();
        let mut previous: Option<Object> = None;
        for segment in Object::read_ahead(&self.archive, &self.timeline, later) {
            let read = segment.and_then(|segment| {
                search.read_segment(&segment, previous.as_ref(), key)?;
                Ok(segment)
            });
            previous = read
                .inspect_err(|error| warn("a later segment", error))
                .ok();
            let is_past = |segment: &Object| segment.footer.time > until.0;
            if previous.as_ref().is_some_and(is_past) || search.has_ended() {
                break;
            }
        }
        for base in &self.later_bases {
            if search.has_ended() {
                break;
            }
            let read = search.read_base(base, key);
            read.unwrap_or_else(|error| warn(&base.footer.key, &error));
        }
        search.failure.map_or(Ok(()), Err)
    }
}

impl<F: FnMut(FilePiece) -> anyhow::Result<()>> Search<F> {
    fn has_ended(&self) -> bool {
        self.wanted.is_empty() || self.failure.is_some()
    }

    fn push(&mut self, piece: FilePiece) {
        let is_wanted = match self.tracker.push(&piece) {
            Some(FileEnd::Complete(content)) => self.wanted.remove(&content),
            _ => self
                .tracker
                .current
                .is_some_and(|content| self.wanted.contains(&content)),
        };
        if is_wanted && self.failure.is_none() {
            self.failure = (self.visit)(piece).err();
        }
    }

    fn read_segment(
        &mut self,
        segment: &Object,
        previous: Option<&Object>,
        key: Option<&Path>,
    ) -> anyhow::Result<()> {
        if previous.is_none_or(|previous| segment.require_follows(previous).is_err()) {
            // A file cannot be continued across a missing segment.
            self.tracker = FileTracker::default();
        }
        read_segment(segment, key, |item| {
            if let LogItem::File(_, piece) = item {
                self.push(piece);
            }
            Ok(())
        })
    }

    fn read_base(&mut self, base: &Object, key: Option<&Path>) -> anyhow::Result<()> {
        let visit = |found: Found| {
            if let Found::File(_, piece) = found {
                self.push(piece);
            }
            Ok(())
        };
        let backup = read_frames(decode(base, key)?, "cannot use it", |_| {}, visit)?;
        // A file that this base does not list had been deleted, so no later base has it.
        self.wanted.retain(|content| {
            let mut partitions = backup.partitions.iter();
            partitions.any(|partition| partition.files().missing().contains(content))
        });
        Ok(())
    }
}

fn warn(object: &str, error: &anyhow::Error) {
    Bar::bytes(None).note(&format!(
        "warning: cannot search {object} for missing files: {}",
        reasons(error)
    ));
}
