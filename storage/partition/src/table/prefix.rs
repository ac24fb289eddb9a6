//! The key prefix of one copy of a Raft group's data. Each installed snapshot creates a new copy.

use std::ops::Range;

use roost_engine::{GroupId, TableId};

use super::{EVENT, PARTITION};

/// The first byte in the key suffixes of the index of events.
pub(crate) const INDEX_TAG: u8 = 8;

/// The group id followed by the copy number, each a big-endian `u32`. The rest of a key is called its *key suffix*.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Prefix {
    bytes: [u8; Prefix::LEN],
    /// The copy that has the stream: the events and their index.
    stream: u32,
}

impl Prefix {
    pub(crate) const LEN: usize = 8;

    pub(crate) fn new(group: GroupId, copy: u32) -> Self {
        let number = u64::from(group.0) << 32 | u64::from(copy);
        Self {
            bytes: number.to_be_bytes(),
            stream: copy,
        }
    }

    pub(crate) fn with_stream(self, stream: u32) -> Self {
        Self { stream, ..self }
    }

    pub(crate) fn group(self) -> GroupId {
        GroupId((u64::from_be_bytes(self.bytes) >> 32) as u32)
    }

    pub(crate) fn copy(self) -> u32 {
        u64::from_be_bytes(self.bytes) as u32
    }

    /// Returns the prefix of the events and their index.
    pub(crate) fn stream(self) -> Self {
        Self::new(self.group(), self.stream)
    }

    /// Returns the prefix of a row that may belong to the stream.
    pub(crate) fn of(self, table: TableId, suffix: &[u8]) -> Self {
        if is_stream_row(table, suffix) {
            self.stream()
        } else {
            self
        }
    }

    /// Returns the keys of a table's rows from the suffix `from` on, in the order of their suffixes.
    pub(crate) fn key_ranges(
        self,
        table: TableId,
        from: &[u8],
        with_stream: bool,
    ) -> Vec<Range<Vec<u8>>> {
        let starts: &[&[u8]] = match table {
            PARTITION => &[&[], &[INDEX_TAG], &[INDEX_TAG + 1]],
            _ => &[&[]],
        };
        let ranges = starts.iter().enumerate().filter_map(|(index, start)| {
            let prefix = self.of(table, start);
            let end = starts.get(index + 1);
            let end = end.map_or_else(|| prefix.end().to_vec(), |end| prefix.key(end));
            let range = prefix.key(from.max(*start))..end;
            (!range.is_empty() && (with_stream || !is_stream_row(table, start))).then_some(range)
        });
        ranges.collect()
    }

    /// Returns the first key of this copy.
    pub(crate) fn start(&self) -> [u8; Self::LEN] {
        self.bytes
    }

    /// Returns the first key past this copy.
    pub(crate) fn end(&self) -> [u8; Self::LEN] {
        u64::from_be_bytes(self.bytes)
            .saturating_add(1)
            .to_be_bytes()
    }

    /// Returns the key of a row. For a row of the stream, call [`Prefix::of`] first.
    pub(crate) fn key(&self, suffix: &[u8]) -> Vec<u8> {
        let mut key = Vec::with_capacity(Self::LEN + suffix.len());
        key.extend_from_slice(&self.bytes);
        key.extend_from_slice(suffix);
        key
    }

    /// Returns a key without its prefix.
    pub(crate) fn suffix<'k>(&self, key: &'k [u8]) -> &'k [u8] {
        key.get(Self::LEN..).unwrap_or_default()
    }
}

pub(crate) fn is_stream_row(table: TableId, suffix: &[u8]) -> bool {
    table == EVENT || (table == PARTITION && suffix.first() == Some(&INDEX_TAG))
}

/// Returns the exclusive upper bound of a group's copies. This is the next group's bare id rather than its copy 0,
/// because that group's pointer row has the bare id as its key.
pub(crate) fn group_end(group: GroupId) -> [u8; 4] {
    group.0.saturating_add(1).to_be_bytes()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn copies_and_groups_do_not_overlap() {
        let first = Prefix::new(GroupId(7), 0);
        let second = Prefix::new(GroupId(7), 1);
        assert_eq!(first.end(), second.start());
        let end = group_end(GroupId(7));
        assert!(Prefix::new(GroupId(7), u32::MAX).key(&[0xff; 40])[..] < end[..]);
        assert!(
            end[..] <= GroupId(8).0.to_be_bytes()[..],
            "the next group's pointer"
        );
        assert!(first.key(&[0xff; 40]).as_slice() < second.start().as_slice());
    }

    #[test]
    fn a_key_suffix_reads_back_from_its_key() {
        let prefix = Prefix::new(GroupId(1), 2);
        assert_eq!(
            prefix.key(b"dev"),
            [0, 0, 0, 1, 0, 0, 0, 2, b'd', b'e', b'v']
        );
        assert_eq!(prefix.suffix(&prefix.key(b"dev")), b"dev");
        assert_eq!(prefix.suffix(b"foreign"), b"");
    }
}
