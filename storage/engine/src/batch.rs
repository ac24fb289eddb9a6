//! Atomic write batches for the state database.

use crate::table::TableId;

/// An ordered list of changes, which [`crate::StateStore::write`] applies atomically.
#[derive(Debug, Default, Clone)]
pub struct Batch {
    /// Concatenated keys and values, which avoids two allocations per row.
    bytes: Vec<u8>,
    parts: Vec<Part>,
}

/// One change in a batch. `first` and `second` are the lengths of its key and value, or of its two range bounds.
#[derive(Debug, Clone, Copy)]
struct Part {
    kind: Kind,
    table: TableId,
    first: usize,
    second: usize,
}

#[derive(Debug, Clone, Copy)]
enum Kind {
    Put,
    Delete,
    DeleteRange,
}

/// One change of a batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Change<'a> {
    Put { key: &'a [u8], value: &'a [u8] },
    Delete { key: &'a [u8] },
    DeleteRange { from: &'a [u8], to: &'a [u8] },
}

// === impl Change ===

impl Change<'_> {
    pub(crate) fn first_key(&self) -> &[u8] {
        match self {
            Change::Put { key, .. } | Change::Delete { key } => key,
            Change::DeleteRange { from, .. } => from,
        }
    }
}

// === impl Batch ===

impl Batch {
    /// Writes a row.
    pub fn put(&mut self, table: TableId, key: &[u8], value: &[u8]) {
        self.push(Kind::Put, table, key, value);
    }

    /// Writes a row whose value is `head` followed by a long `body`.
    pub fn put_concatenated(&mut self, table: TableId, key: &[u8], head: &[u8], body: &[u8]) {
        /// Room for a small row after this one, which would otherwise move `body` to a larger buffer.
        const SPARE_BYTES: usize = 256;
        let second = head.len() + body.len();
        self.bytes.reserve(key.len() + second + SPARE_BYTES);
        for bytes in [key, head, body] {
            self.bytes.extend_from_slice(bytes);
        }
        self.parts.push(Part {
            kind: Kind::Put,
            table,
            first: key.len(),
            second,
        });
    }

    /// Removes a row, if there is one.
    pub fn delete(&mut self, table: TableId, key: &[u8]) {
        self.push(Kind::Delete, table, key, &[]);
    }

    /// Removes the rows from `from` (inclusive) to `to` (exclusive). Does nothing if the range is empty.
    pub fn delete_range(&mut self, table: TableId, from: &[u8], to: &[u8]) {
        if from < to {
            self.push(Kind::DeleteRange, table, from, to);
        }
    }

    /// Returns whether the batch has no changes.
    pub fn is_empty(&self) -> bool {
        self.parts.is_empty()
    }

    /// Returns the total size of all keys and values, in bytes.
    pub(crate) fn byte_len(&self) -> usize {
        self.bytes.len()
    }

    /// Returns an upper bound on the batch's size in RocksDB's encoding, including the batch and per-change headers.
    pub(crate) fn encoded_len_hint(&self) -> usize {
        const MAX_HEADER_BYTES: usize = 16;
        self.bytes.len() + (1 + self.parts.len()) * MAX_HEADER_BYTES
    }

    pub(crate) fn changes(&self) -> impl Iterator<Item = (TableId, Change<'_>)> {
        let mut rest = &self.bytes[..];
        self.parts.iter().map(move |part| {
            let (first, tail) = rest.split_at(part.first);
            let (second, tail) = tail.split_at(part.second);
            rest = tail;
            let change = match part.kind {
                Kind::Put => Change::Put {
                    key: first,
                    value: second,
                },
                Kind::Delete => Change::Delete { key: first },
                Kind::DeleteRange => Change::DeleteRange {
                    from: first,
                    to: second,
                },
            };
            (part.table, change)
        })
    }

    fn push(&mut self, kind: Kind, table: TableId, first: &[u8], second: &[u8]) {
        self.bytes.reserve(first.len() + second.len());
        self.bytes.extend_from_slice(first);
        self.bytes.extend_from_slice(second);
        self.parts.push(Part {
            kind,
            table,
            first: first.len(),
            second: second.len(),
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_in_two_parts_is_stored_as_one() {
        let (mut parts, mut whole) = (Batch::default(), Batch::default());
        parts.put_concatenated(TableId(1), b"key", b"val", b"ue");
        whole.put(TableId(1), b"key", b"value");
        for batch in [&mut parts, &mut whole] {
            batch.delete(TableId(0), b"next");
        }
        assert!(parts.changes().eq(whole.changes()));
    }

    #[test]
    fn changes_keep_their_order() {
        let mut batch = Batch::default();
        assert!(batch.is_empty());
        batch.put(TableId(1), b"key", b"value");
        batch.delete(TableId(0), b"");
        batch.delete_range(TableId(2), b"a", b"b");
        batch.delete_range(TableId(2), b"b", b"b");
        batch.put(TableId(0), b"", b"");
        let changes: Vec<_> = batch.changes().collect();
        assert_eq!(
            changes,
            [
                (
                    TableId(1),
                    Change::Put {
                        key: b"key",
                        value: b"value"
                    }
                ),
                (TableId(0), Change::Delete { key: b"" }),
                (
                    TableId(2),
                    Change::DeleteRange {
                        from: b"a",
                        to: b"b"
                    }
                ),
                (
                    TableId(0),
                    Change::Put {
                        key: b"",
                        value: b""
                    }
                ),
            ]
        );
    }
}
