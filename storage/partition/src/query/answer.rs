//! The request and result of a query slice: one bounded, resumable step of a partition's scan.

use bincode::{Decode, Encode};
use roost_model::limits::MAX_QUERY_ROW_BYTES;
use roost_model::query::{Accumulator, SortValue};

use super::plan::QueryPlan;
use crate::error::PartitionError;
use crate::index::IndexPath;

/// The cursor and limits of one slice.
#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
pub struct QuerySlice {
    /// Scan only rows after this key.
    pub after: Option<Vec<u8>>,
    /// With `ORDER BY`, return only rows after this sort position.
    pub beyond: Option<SortPlace>,
    /// The maximum number of rows. Does not limit groups.
    pub limit: u32,
    /// The byte budget for rows and their sort keys. At least one row is returned.
    pub bytes: u32,
}

/// A row's unique position in the sort order.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct SortPlace {
    /// The values of the `ORDER BY` keys.
    pub values: Vec<SortValue>,
    /// The identity's key.
    pub key: Vec<u8>,
}

/// The result of a slice.
#[derive(Debug, Clone, PartialEq)]
pub struct QueryRun {
    pub part: QueryPart,
    /// The key after which to resume; `None` at the end of the partition.
    pub next: Option<Vec<u8>>,
    /// How candidates were found.
    pub plan: QueryPlan,
    /// The number of candidates examined.
    pub looked_at: u64,
    /// The index that was used.
    pub used: Option<IndexPath>,
    /// Paths in equality conditions that have no usable index.
    pub unindexed: Vec<IndexPath>,
}

/// Rows or groups of a slice.
#[derive(Debug, Clone, PartialEq, Encode, Decode)]
pub enum QueryPart {
    /// Rows, in key order or `ORDER BY` order. `more` is set if matching rows were scanned but not returned.
    Rows { rows: Vec<QueryRow>, more: bool },
    /// Groups, in no particular order.
    Groups(Vec<GroupRow>),
}

/// A result row.
#[derive(Debug, Clone, PartialEq, Encode, Decode)]
pub struct QueryRow {
    /// The row's sort position. Without `ORDER BY`, only its key is set.
    pub place: SortPlace,
    /// The row as a JSON object.
    pub json: Vec<u8>,
}

/// A group of rows.
#[derive(Debug, Clone, PartialEq, Encode, Decode)]
pub struct GroupRow {
    /// The values grouped by, as JSON; `None` for an undefined value.
    pub keys: Vec<Option<Vec<u8>>>,
    /// The sort values of `keys`.
    pub places: Vec<SortValue>,
    /// The aggregates so far.
    pub aggregates: Vec<Accumulator>,
}

/// Why a slice failed.
#[derive(Debug, Clone, thiserror::Error)]
pub enum QueryFailure {
    /// The partition cannot be read.
    #[error(transparent)]
    Partition(#[from] PartitionError),
    /// The groups exceed their count or size limit.
    #[error("the answer has more than {limit} groups, or they are too large")]
    TooManyGroups { limit: usize },
    /// The columns of one row exceed [`MAX_QUERY_ROW_BYTES`].
    #[error("a row of the result is larger than {} MiB; select fewer or smaller columns", MAX_QUERY_ROW_BYTES >> 20)]
    RowTooLarge,
}

impl QueryRow {
    /// Returns the row's size in bytes, without its fixed overhead.
    pub(super) fn size(&self) -> usize {
        let values = self.place.values.iter().map(SortValue::heap_size);
        self.json.len() + self.place.key.len() + values.sum::<usize>()
    }
}

impl GroupRow {
    /// Returns the size in memory, which is also an upper bound on the encoded size.
    pub fn size(&self) -> usize {
        let keys = self.keys.iter().flatten().map(Vec::len);
        let places = self.places.iter().map(SortValue::heap_size);
        size_of::<Self>()
            + size_of_val(self.keys.as_slice())
            + size_of_val(self.places.as_slice())
            + keys.chain(places).sum::<usize>()
            + self.aggregates.iter().map(Accumulator::size).sum::<usize>()
    }
}

impl From<roost_engine::EngineError> for QueryFailure {
    fn from(error: roost_engine::EngineError) -> Self {
        Self::Partition(error.into())
    }
}
