//! Ordered reads of a key range.

use bytes::Bytes;
use rocksdb::{DBIteratorWithThreadMode, Direction, IteratorMode};

use super::families::Database;
use super::range::KeyRange;
use crate::error::EngineError;
use crate::failure::Failure;

/// A row's key and value.
pub type Row = (Box<[u8]>, Bytes);

/// The rows of a range, ascending. Ends after the first error. Sees the table as it was when the
/// scan began.
pub struct Scan<'a> {
    rows: Result<Rows<'a>, Option<EngineError>>,
}

struct Rows<'a> {
    inner: DBIteratorWithThreadMode<'a, Database>,
    /// Dropped after the iterator.
    range: KeyRange<'a>,
    failure: &'a Failure,
}

impl std::fmt::Debug for Scan<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Scan")
            .field("failed", &self.rows.is_err())
            .finish()
    }
}

// === impl Scan ===

impl<'a> Scan<'a> {
    pub(super) fn over(range: KeyRange<'a>, failure: &'a Failure) -> Scan<'a> {
        if range.from >= range.to {
            return Scan { rows: Err(None) };
        }
        let inner = range
            .db
            .iterator_cf_opt(&range.family, range.options(), IteratorMode::Start);
        Scan {
            rows: Ok(Rows {
                inner,
                range,
                failure,
            }),
        }
    }

    pub(super) fn failed(error: EngineError) -> Scan<'a> {
        Scan {
            rows: Err(Some(error)),
        }
    }
}

impl Iterator for Scan<'_> {
    type Item = Result<Row, EngineError>;

    fn next(&mut self) -> Option<Result<Row, EngineError>> {
        match &mut self.rows {
            Err(error) => error.take().map(Err),
            Ok(rows) => match rows.inner.next()? {
                Ok((key, value)) => Some(Ok((key, Bytes::from(value)))),
                Err(error) => {
                    let error = rows
                        .failure
                        .on_read(rows.range.explain(error, Direction::Forward));
                    self.rows = Err(None);
                    Some(Err(error))
                }
            },
        }
    }
}

/// The last row of a range.
pub(super) fn last(range: &KeyRange<'_>, failure: &Failure) -> Result<Option<Row>, EngineError> {
    if range.from >= range.to {
        return Ok(None);
    }
    match range
        .db
        .iterator_cf_opt(&range.family, range.options(), IteratorMode::End)
        .next()
    {
        None => Ok(None),
        Some(row) => {
            let (key, value) =
                row.map_err(|error| failure.on_read(range.explain(error, Direction::Reverse)))?;
            Ok(Some((key, Bytes::from(value))))
        }
    }
}
