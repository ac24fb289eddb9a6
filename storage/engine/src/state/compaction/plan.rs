//! Chooses the files of one column family to split, move and merge.

use crate::options::STATE_PREFIX_BYTES;

const LAST_LEVEL: usize = 6;
/// A split is due at this many flushed files, however small they are.
const SPLIT_FILES: usize = 12;
/// The fewest files that are worth a merge, unless they reach [`Sizes::merged_bytes`].
const MERGE_FILES: usize = 16;

/// The thresholds. Tests use smaller ones.
#[derive(Debug, Clone, Copy)]
pub(in crate::state) struct Sizes {
    /// A split is due once the flushed files have this size.
    pub(in crate::state) split_bytes: u64,
    /// A smaller file stays in the base level, and grows with the next split.
    pub(in crate::state) min_file_bytes: u64,
    /// The size that a merge aims at.
    pub(in crate::state) merged_bytes: u64,
    /// Above this number of files in the database, files of ordinary size are merged too. Each flush takes time in
    /// proportion to that number.
    pub(in crate::state) max_files: usize,
}

#[derive(Debug)]
pub(super) struct File {
    pub(super) level: usize,
    pub(super) bytes: u64,
    pub(super) first: Vec<u8>,
    pub(super) last: Vec<u8>,
    pub(super) has_tombstones: bool,
    pub(super) is_damaged: bool,
}

/// The files of each level, ordered by their first keys. Below level 0, the files of a level do not overlap.
#[derive(Debug)]
pub(super) struct Levels {
    files: [Vec<File>; LAST_LEVEL + 1],
    sizes: Sizes,
}

impl Sizes {
    pub(in crate::state) const DEFAULT: Self = Self {
        split_bytes: 32 << 20,
        min_file_bytes: 256 << 10,
        merged_bytes: 48 << 20,
        max_files: 16_000,
    };

    pub(in crate::state) fn is_split_due(self, files: usize, bytes: u64) -> bool {
        files >= SPLIT_FILES || bytes >= self.split_bytes
    }
}

impl File {
    /// Returns the key ranges that select this file for a compaction, to be tried in order.
    ///
    /// RocksDB compacts a range in every level, so the file's own range would rewrite all older files within it. The
    /// empty range between two of its prefixes selects no file that has been split. Otherwise one key serves, but the
    /// last selects nothing if it is the exclusive end of a range delete.
    pub(super) fn selectors(&self) -> Vec<(Vec<u8>, Vec<u8>)> {
        let mut pairs = self.first.iter().zip(&self.last).take(STATE_PREFIX_BYTES);
        match pairs.position(|(first, last)| first != last) {
            Some(at) if self.level == 0 => vec![(
                [&self.first[..=at], &[0xff; 2 * STATE_PREFIX_BYTES]].concat(),
                [&self.first[..at], &[self.first[at] + 1]].concat(),
            )],
            _ => Vec::from([&self.last, &self.first].map(|key| (key.clone(), key.clone()))),
        }
    }
}

impl Levels {
    pub(super) fn new(mut all: Vec<File>, sizes: Sizes) -> Self {
        all.sort_by(|a, b| a.first.cmp(&b.first));
        let mut files: [Vec<File>; LAST_LEVEL + 1] = Default::default();
        for file in all {
            files[file.level.min(LAST_LEVEL)].push(file);
        }
        Self { files, sizes }
    }

    pub(super) fn file_count(&self) -> usize {
        self.files.iter().map(Vec::len).sum()
    }

    pub(super) fn flushed_bytes(&self) -> u64 {
        total_bytes(&self.files[0])
    }

    /// Returns a flushed file to split, to which RocksDB adds all that overlap it.
    ///
    /// A file of one prefix, such as a repaired one, is due at once, because damage in level 0 cannot be repaired.
    pub(super) fn split(&self) -> Option<&File> {
        let flushed = &self.files[0];
        if self.sizes.is_split_due(flushed.len(), self.flushed_bytes()) {
            return flushed
                .iter()
                .min_by_key(|file| is_one_prefix(&file.first, &file.last));
        }
        flushed.iter().find(|file| {
            is_one_prefix(&file.first, &file.last) && file.bytes >= self.sizes.min_file_bytes
        })
    }

    /// Returns the files that should leave the base level, which is the first one below level 0 that has any.
    ///
    /// Automatic compaction may have left large levels between it and the last. One file then stays, so that they do
    /// not become the base level, and their rows can expire where they are.
    pub(super) fn moves(&self) -> Vec<&File> {
        let mut middle = self.files[1..LAST_LEVEL]
            .iter()
            .filter(|files| !files.is_empty());
        let Some(base) = middle.next() else {
            return Vec::new();
        };
        let mut moves = Vec::from_iter(base.iter().filter(|file| self.should_move(file)));
        if moves.len() == base.len() && middle.next().is_some() {
            moves.sort_by_key(|file| (file.is_damaged, file.bytes));
            moves.remove(0);
        }
        moves
    }

    /// A file overlaps older ones if it has a range delete. Moving it then rewrites them, which must not delay the next
    /// split for long, or meet a damaged block.
    fn should_move(&self, file: &File) -> bool {
        let below = self.rewritten_with(file);
        let is_large = file.bytes >= self.sizes.min_file_bytes;
        if below.is_empty() {
            return is_large || file.is_damaged;
        }
        let rewritten = total_bytes(below.iter().copied());
        let is_within = |other: &&File| file.first <= other.first && other.last <= file.last;
        // A range delete that ends in another prefix has erased a whole replica.
        let frees_space = !is_one_prefix(&file.first, &file.last)
            && 2 * total_bytes(below.iter().copied().filter(is_within)) >= rewritten;
        (is_large || frees_space)
            && rewritten <= 4 * self.sizes.merged_bytes
            && !below.iter().chain([&file]).any(|it| it.is_damaged)
    }

    /// Returns the files that a file may be merged with on its way to the last level.
    pub(super) fn rewritten_with(&self, file: &File) -> Vec<&File> {
        let (mut first, mut last) = (&file.first, &file.last);
        let mut found = Vec::new();
        for level in &self.files[file.level + 1..] {
            for other in overlapping(level, first, last) {
                (first, last) = (first.min(&other.first), last.max(&other.last));
                found.push(other);
            }
        }
        found
    }

    /// Returns the first and last key of files in the last level that should be rewritten: small neighbours, or one
    /// with several prefixes. RocksDB moves a flushed file there uncut while there is no base level.
    pub(super) fn merge(&self, files_in_database: usize) -> Option<(&[u8], &[u8])> {
        let small_bytes = if files_in_database > self.sizes.max_files {
            self.sizes.merged_bytes / 3
        } else {
            self.sizes.min_file_bytes
        };
        let is_free = |file: &File| {
            let mut above = self.files[1..LAST_LEVEL].iter();
            !file.is_damaged
                && above.all(|level| overlapping(level, &file.first, &file.last).is_empty())
        };
        let files = &self.files[LAST_LEVEL];
        let is_uncut =
            |file: &&File| !is_one_prefix(&file.first, &file.last) && !file.has_tombstones;
        if let Some(file) = files.iter().find(is_uncut) {
            return Some((&file.last, &file.last));
        }
        let may_merge = |file: &File| file.bytes < small_bytes && is_free(file);
        let mut runs =
            files.chunk_by(|a, b| may_merge(a) && may_merge(b) && is_one_prefix(&a.first, &b.last));
        runs.find_map(|run| {
            let mut bytes = 0;
            let filling = run.iter().position(|file| {
                bytes += file.bytes;
                bytes >= self.sizes.merged_bytes
            });
            let last = filling.or((run.len() >= MERGE_FILES).then(|| run.len() - 1))?;
            (last > 0).then(|| (&run[0].first[..], &run[last].last[..]))
        })
    }
}

fn overlapping<'a>(level: &'a [File], first: &[u8], last: &[u8]) -> &'a [File] {
    let rest = &level[level.partition_point(|file| &file.last[..] < first)..];
    &rest[..rest.partition_point(|file| &file.first[..] <= last)]
}

fn is_one_prefix(first: &[u8], last: &[u8]) -> bool {
    first.get(..STATE_PREFIX_BYTES) == last.get(..STATE_PREFIX_BYTES)
}

fn total_bytes<'a>(files: impl IntoIterator<Item = &'a File>) -> u64 {
    files.into_iter().map(|file| file.bytes).sum()
}
