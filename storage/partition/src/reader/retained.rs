//! Reads the retained messages of many filters.

use std::collections::BTreeMap;
use std::rc::Rc;

use roost_model::kv::{Key, Keyspace};
use roost_model::plain::{Retained, RetainedCursor, RetainedPage, TopicRange};

use super::Reader;
use crate::error::PartitionError;
use crate::table::rows::Rows;
use crate::table::{PARTITION, entry};

/// A page, and the scan of one prefix, ends with the row that reaches this size.
const PAGE_BYTES: usize = 1 << 20;
/// No further range is begun after this many bytes were read. A row that is compared again counts as one byte.
const MAX_READ_BYTES: usize = 4 << 20;

/// The rows that a range may contain.
struct Candidates {
    rows: Vec<Retained>,
    /// Whether no rows follow.
    is_complete: bool,
}

/// Reads the candidates of one page. Ranges with the same prefix share a scan.
struct Source<'a> {
    rows: &'a Rows,
    scans: BTreeMap<&'a str, Rc<Candidates>>,
    read_bytes: usize,
}

impl Reader {
    /// Returns the first page of rows in `ranges`. The first range begins after the topic `after`.
    ///
    /// # Errors
    /// Fails on a database error or a corrupt row.
    pub fn find_retained(
        &self,
        ranges: &[TopicRange],
        after: Option<&str>,
    ) -> Result<RetainedPage, PartitionError> {
        self.read(|rows, _| {
            let mut source = Source {
                rows,
                scans: BTreeMap::new(),
                read_bytes: 0,
            };
            let mut rows = Vec::new();
            let next = source.fill(ranges, after, &mut rows)?;
            Ok(RetainedPage { rows, next })
        })
    }
}

impl<'a> Source<'a> {
    /// Appends rows to `page` until it is full, and returns where to continue.
    fn fill(
        &mut self,
        ranges: &'a [TopicRange],
        mut after: Option<&str>,
        page: &mut Vec<(usize, Retained)>,
    ) -> Result<RetainedCursor, PartitionError> {
        let mut bytes = 0;
        for (index, range) in ranges.iter().enumerate() {
            if self.read_bytes >= MAX_READ_BYTES {
                return Ok(RetainedCursor::at(index));
            }
            let found = match range {
                TopicRange::Exact(topic) => Rc::new(self.get(topic, after.take())?),
                TopicRange::Prefix { prefix, .. } => self.shared_scan(prefix, after.take())?,
            };
            for row in found.rows.iter().filter(|row| range.contains(&row.topic)) {
                page.push((index, row.clone()));
                bytes += size(row);
                if bytes >= PAGE_BYTES {
                    return Ok(RetainedCursor::after(index, &row.topic));
                }
            }
            if let Some(last) = found.rows.last().filter(|_| !found.is_complete) {
                return Ok(RetainedCursor::after(index, &last.topic));
            }
        }
        Ok(RetainedCursor::at(ranges.len()))
    }

    fn get(&self, topic: &str, after: Option<&str>) -> Result<Candidates, PartitionError> {
        let suffix = entry::suffix(&Key::new(Keyspace::Retained, topic));
        let mut rows = Vec::new();
        if after < Some(topic)
            && let Some(value) = self.rows.get(PARTITION, &suffix)?
        {
            rows.push(entry::decode_internal(&value)?);
        }
        Ok(Candidates {
            rows,
            is_complete: true,
        })
    }

    fn shared_scan(
        &mut self,
        prefix: &'a str,
        after: Option<&str>,
    ) -> Result<Rc<Candidates>, PartitionError> {
        // Only the first range has `after`, so nothing is shared yet if it is set.
        if let Some(found) = self.scans.get(prefix) {
            self.read_bytes += found.rows.len();
            return Ok(Rc::clone(found));
        }
        let found = Rc::new(self.scan(prefix, after)?);
        if after.is_none() {
            self.scans.insert(prefix, Rc::clone(&found));
        }
        Ok(found)
    }

    fn scan(&mut self, prefix: &str, after: Option<&str>) -> Result<Candidates, PartitionError> {
        let (from, to) = entry::range_after(
            &Key::new(Keyspace::Retained, prefix),
            after.map(str::as_bytes),
        );
        let mut rows = Vec::new();
        let mut bytes = 0;
        for row in self.rows.scan(PARTITION, &from, &to) {
            let row: Retained = entry::decode_internal(&row?.1)?;
            bytes += size(&row);
            rows.push(row);
            if bytes >= PAGE_BYTES {
                break;
            }
        }
        self.read_bytes += bytes;
        Ok(Candidates {
            rows,
            is_complete: bytes < PAGE_BYTES,
        })
    }
}

fn size(row: &Retained) -> usize {
    row.topic.len() + row.record.raw().len()
}
