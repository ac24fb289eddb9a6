//! Parses records just far enough to tell their writes apart, and to remove a file from a manifest.

// Field tags of a manifest record (an "edit"), from RocksDB's `version_edit.h`.
const COMPARATOR: u64 = 1;
const LOG_NUMBER: u64 = 2;
const NEXT_FILE_NUMBER: u64 = 3;
const LAST_SEQUENCE: u64 = 4;
const DELETED_FILE: u64 = 6;
const PREVIOUS_LOG_NUMBER: u64 = 9;
const MIN_LOG_NUMBER: u64 = 10;
const FAMILY: u64 = 200;
const ADDED_FAMILY: u64 = 201;
const MAX_FAMILY: u64 = 203;
const DATABASE_ID: u64 = (1 << 13) + 1;

/// The kind of records in a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Contents {
    /// A write-ahead log: changes of rows. Each record is a write of its own.
    Changes,
    /// A manifest: changes of the list of files. A flush of several tables writes one record per table, and syncs them
    /// together.
    Edits,
}

// === impl Contents ===

impl Contents {
    /// Returns the number that distinguishes a record's write from later writes: the sequence number of its first
    /// change, or the database's next file number. Some edits at the start of a manifest have none.
    pub(super) fn number(self, record: &[u8]) -> Option<u64> {
        match self {
            Contents::Changes => record
                .first_chunk()
                .map(|number| u64::from_le_bytes(*number)),
            Contents::Edits => next_file_number(record),
        }
    }
}

fn next_file_number(edit: &[u8]) -> Option<u64> {
    varint(&mut field(edit, NEXT_FILE_NUMBER)?)
}

/// Returns the id of the column family that an edit creates, if it has this name.
pub(super) fn added_family(edit: &[u8], name: &str) -> Option<u64> {
    let added = string(&mut field(edit, ADDED_FAMILY)?)?;
    varint(&mut field(edit, FAMILY)?).filter(|_| added == name.as_bytes())
}

/// Encodes an edit that removes a table file.
pub(super) fn deleted_file(family: u64, level: u64, number: u64) -> Vec<u8> {
    let mut edit = Vec::new();
    for mut value in [DELETED_FILE, level, number, FAMILY, family] {
        while value >= 0x80 {
            edit.push(value as u8 | 0x80);
            value >>= 7;
        }
        edit.push(value as u8);
    }
    edit
}

/// Returns the rest of an edit after a tag, unless a field that describes files precedes it.
fn field(mut edit: &[u8], wanted: u64) -> Option<&[u8]> {
    loop {
        match varint(&mut edit)? {
            tag if tag == wanted => return Some(edit),
            LOG_NUMBER | PREVIOUS_LOG_NUMBER | NEXT_FILE_NUMBER | LAST_SEQUENCE
            | MIN_LOG_NUMBER | FAMILY | MAX_FAMILY => {
                varint(&mut edit)?;
            }
            COMPARATOR | DATABASE_ID => {
                string(&mut edit)?;
            }
            _ => return None,
        }
    }
}

fn string<'a>(bytes: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length: usize = varint(bytes)?.try_into().ok()?;
    bytes.split_off(..length)
}

/// Decodes an unsigned LEB128 varint.
fn varint(bytes: &mut &[u8]) -> Option<u64> {
    let mut number = 0;
    for shift in (0..u64::BITS).step_by(7) {
        let byte = *bytes.split_off_first()?;
        number |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Some(number);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_next_file_number_is_parsed_from_a_manifest_edit() {
        let number = |edit: &[u8]| Contents::Edits.number(edit);
        assert_eq!(number(&[2, 0x80, 1, 9, 0, 3, 0xac, 2, 4, 7]), Some(300));
        assert_eq!(
            number(&[0x81, 0x40, 2, b'i', b'd', 1, 1, b'c', 3, 5]),
            Some(5)
        );
        assert_eq!(number(&[2, 5, 4, 9]), None);
        assert_eq!(number(&[1, 200, 1, 3, 5]), None);
        assert_eq!(number(&[3, 0x80]), None);
        assert_eq!(number(&[0xff; 20]), None);
    }
}
