//! The newest part of a group's log, and the log's metadata, in memory.
//!
//! ```text
//!   purged │ first ........ durable ........ not durable yet │ next
//!                    └ on disk ┘└──── in memory: `newest` ───┘
//! ```

use std::collections::VecDeque;
use std::ops::Range;

use bytes::Bytes;

use crate::error::EngineError;

/// Bytes of memory that an entry takes beside its payload.
const ENTRY_OVERHEAD: usize = 64;

/// The state of one group's log including queued changes that are not on disk yet.
#[derive(Debug, Default)]
pub(super) struct Tail {
    /// Indexes of the retained entries.
    range: Range<u64>,
    /// The newest entries, up to the end of `range`: at least all that are not durable.
    newest: VecDeque<CachedEntry>,
    newest_bytes: usize,
    /// The sequence number of the last append; `durable` is that of the last durable one. Log indexes cannot track
    /// durability, because an index can be truncated and appended again while its first append is still queued.
    appends: u64,
    durable: u64,
    /// Counts truncations and purges, so that a read from disk can detect a concurrent one.
    removals: u64,
    vote: Option<Bytes>,
    committed: Option<Bytes>,
    /// Whether `committed` has changed since it was last queued for writing.
    committed_unsaved: bool,
    purged: Option<Purged>,
    /// The end marker of the group's earlier, destroyed log.
    ended: Option<Bytes>,
    destroyed: bool,
}

#[derive(Debug)]
struct CachedEntry {
    entry: Bytes,
    append: u64,
}

/// The last purged index and the caller's marker for it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Purged {
    pub(super) upto: u64,
    pub(super) mark: Bytes,
}

/// A group's state as read from disk.
#[derive(Debug, Default)]
pub(super) struct Recovered {
    pub(super) range: Range<u64>,
    pub(super) vote: Option<Bytes>,
    pub(super) committed: Option<Bytes>,
    pub(super) purged: Option<Purged>,
    pub(super) ended: Option<Bytes>,
}

/// The write that makes a change of a [`Tail`] durable.
#[derive(Debug)]
pub(super) enum Change {
    Append {
        first: u64,
        entries: Vec<Bytes>,
        append: u64,
    },
    Vote(Bytes),
    Truncate(Range<u64>),
    Purge {
        removed: Range<u64>,
        purged: Purged,
    },
    /// Removes everything except the vote and the end marker, which `ended` replaces if set.
    Destroy {
        ended: Option<Bytes>,
    },
    /// Removes the entries and all metadata, including the vote.
    Remove,
    Nothing,
    /// A rejected change, queued only to keep completions in order.
    Refused(EngineError),
}

// === impl Tail ===

impl From<Recovered> for Tail {
    fn from(recovered: Recovered) -> Tail {
        let Recovered {
            range,
            vote,
            committed,
            purged,
            ended,
        } = recovered;
        Tail {
            range,
            vote,
            committed,
            purged,
            ended,
            ..Tail::default()
        }
    }
}

impl Tail {
    pub(super) fn range(&self) -> Range<u64> {
        self.range.clone()
    }

    pub(super) fn vote(&self) -> Option<Bytes> {
        self.vote.clone()
    }

    pub(super) fn committed(&self) -> Option<Bytes> {
        self.committed.clone()
    }

    pub(super) fn purged(&self) -> Option<Bytes> {
        self.purged.as_ref().map(|purged| purged.mark.clone())
    }

    pub(super) fn ended(&self) -> Option<Bytes> {
        self.ended.clone()
    }

    pub(super) fn removals(&self) -> u64 {
        self.removals
    }

    /// Returns whether the group has no entries and no metadata.
    pub(super) fn is_empty(&self) -> bool {
        self.range.is_empty()
            && self.vote.is_none()
            && self.committed.is_none()
            && self.purged.is_none()
            && self.ended.is_none()
    }

    /// Returns the approximate size of the entries in memory, and of the unused slots for more.
    pub(super) fn memory_bytes(&self) -> usize {
        let unused = self.newest.capacity() - self.newest.len();
        self.newest_bytes + unused * size_of::<CachedEntry>()
    }

    /// Index of the oldest entry in memory; the end of the log when there is none.
    pub(super) fn memory_start(&self) -> u64 {
        self.range.end - self.newest.len() as u64
    }

    /// Reads up to `budget` bytes of entries in `start..end` from memory. With `at_least_one`, the first entry may
    /// exceed that.
    pub(super) fn read_memory(
        &self,
        start: u64,
        end: u64,
        mut budget: usize,
        mut at_least_one: bool,
    ) -> Vec<(u64, Bytes)> {
        let Some(skip) = start.checked_sub(self.memory_start()) else {
            return Vec::new();
        };
        let mut entries = Vec::new();
        for (index, cached) in (start..end).zip(self.newest.iter().skip(skip as usize)) {
            match budget.checked_sub(cached.entry.len()) {
                Some(left) => budget = left,
                None if at_least_one => budget = 0,
                None => break,
            }
            at_least_one = false;
            entries.push((index, cached.entry.clone()));
        }
        entries
    }

    pub(super) fn append(
        &mut self,
        first: u64,
        entries: Vec<Bytes>,
    ) -> Result<Change, EngineError> {
        self.check_live()?;
        if entries.is_empty() {
            return Ok(Change::Nothing);
        }
        let end = first
            .checked_add(entries.len() as u64)
            .ok_or_else(|| EngineError::refused("the log index overflows"))?;
        let purged = self
            .purged
            .as_ref()
            .is_some_and(|purged| first <= purged.upto);
        if purged || (!self.range.is_empty() && first != self.range.end) {
            let start = self.range.start;
            let next = self.range.end;
            let text = format!("cannot append at {first} to a log that holds {start}..{next}");
            return Err(EngineError::refused(text));
        }
        self.range = if self.range.is_empty() {
            first..end
        } else {
            self.range.start..end
        };
        self.appends += 1;
        let append = self.appends;
        self.newest_bytes += entries.iter().map(cost).sum::<usize>();
        self.newest.extend(entries.iter().map(|entry| CachedEntry {
            entry: entry.clone(),
            append,
        }));
        self.debug_assert_consistent();
        Ok(Change::Append {
            first,
            entries,
            append,
        })
    }

    pub(super) fn save_vote(&mut self, vote: Bytes) -> Result<Change, EngineError> {
        self.check_live()?;
        self.vote = Some(vote.clone());
        Ok(Change::Vote(vote))
    }

    pub(super) fn set_committed(&mut self, committed: Bytes) {
        if !self.destroyed {
            self.committed = Some(committed);
            self.committed_unsaved = true;
        }
    }

    /// Returns the committed mark if it has changed since the last call.
    pub(super) fn take_unsaved_committed(&mut self) -> Option<Bytes> {
        if !std::mem::take(&mut self.committed_unsaved) {
            return None;
        }
        self.committed.clone()
    }

    pub(super) fn truncate(&mut self, from: u64) -> Result<Change, EngineError> {
        self.check_live()?;
        let removed = from.max(self.range.start)..self.range.end;
        if removed.is_empty() {
            return Ok(Change::Nothing);
        }
        self.removals += 1;
        for _ in self.memory_start().max(removed.start)..removed.end {
            if let Some(cached) = self.newest.pop_back() {
                self.newest_bytes -= cost(&cached.entry);
            }
        }
        self.range.end = removed.start;
        self.debug_assert_consistent();
        Ok(Change::Truncate(removed))
    }

    pub(super) fn purge(&mut self, upto: u64, mark: Bytes) -> Result<Change, EngineError> {
        self.check_live()?;
        if self
            .purged
            .as_ref()
            .is_some_and(|purged| upto < purged.upto)
        {
            // These entries are already purged. Keep the marker of the higher index.
            return Ok(Change::Nothing);
        }
        self.removals += 1;
        let start = upto.saturating_add(1);
        // Deletes only existing entries: range deletes that contain each other make reads slow.
        let removed = self.range.start..self.range.end.min(start);
        while !self.newest.is_empty() && self.memory_start() < start {
            if let Some(cached) = self.newest.pop_front() {
                self.newest_bytes -= cost(&cached.entry);
            }
        }
        self.range.start = self.range.start.max(start);
        self.range.end = self.range.end.max(self.range.start);
        let purged = Purged { upto, mark };
        self.purged = Some(purged.clone());
        self.debug_assert_consistent();
        Ok(Change::Purge { removed, purged })
    }

    /// Destroys the tail. Returns the tail of the group's next log, with the vote and the end marker.
    pub(super) fn destroy(&mut self, ended: Option<Bytes>) -> Tail {
        let next = Tail {
            vote: self.vote.take(),
            ended: ended.or(self.ended.take()),
            ..Tail::default()
        };
        *self = Tail {
            destroyed: true,
            removals: self.removals + 1,
            ..Tail::default()
        };
        next
    }

    /// Marks an append as durable, and evicts durable entries until no more than `max_bytes` bytes are left.
    pub(super) fn durable(&mut self, append: u64, max_bytes: usize) {
        debug_assert!(self.destroyed || append <= self.appends);
        self.durable = self.durable.max(append);
        while self.newest_bytes > max_bytes
            && self
                .newest
                .front()
                .is_some_and(|cached| cached.append <= self.durable)
        {
            if let Some(cached) = self.newest.pop_front() {
                self.newest_bytes -= cost(&cached.entry);
            }
        }
    }

    fn debug_assert_consistent(&self) {
        debug_assert!(
            self.range.start <= self.memory_start(),
            "a removed entry is still in memory"
        );
        debug_assert_eq!(self.newest.is_empty(), self.newest_bytes == 0);
        if let Some(purged) = &self.purged {
            debug_assert!(self.range.is_empty() || purged.upto < self.range.start);
        }
    }

    fn check_live(&self) -> Result<(), EngineError> {
        if self.destroyed {
            Err(EngineError::Closed)
        } else {
            Ok(())
        }
    }
}

fn cost(entry: &Bytes) -> usize {
    entry.len() + ENTRY_OVERHEAD
}

#[cfg(test)]
mod tests;
