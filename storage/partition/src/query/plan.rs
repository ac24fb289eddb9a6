//! Query planning.

use std::fmt;

use bincode::{Decode, Encode};
use roost_model::DeviceId;
use roost_model::customer::CUSTOMER_TAG;
use roost_model::query::{Equality, Lookup, Program, Source};

use super::RowSource;
use crate::error::PartitionError;
use crate::index::{self, Catalog, IndexPath};
use crate::table;

/// Maximum index rows counted to estimate selectivity.
const MAX_SAMPLED_ROWS: usize = 256;

/// A description of the chosen plan, for display.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum QueryPlan {
    /// A scan of every row.
    Scan,
    /// A direct lookup of the ids that the condition names.
    Ids,
    /// A lookup in the index of this path.
    Index(String),
    /// No scan: the result comes from stored counters.
    Counters,
}

impl fmt::Display for QueryPlan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Scan => f.write_str("scan"),
            Self::Ids => f.write_str("ids"),
            Self::Index(path) => write!(f, "index {path}"),
            Self::Counters => f.write_str("counters"),
        }
    }
}

/// An access path that yields candidates in key order.
#[derive(Debug)]
pub(super) struct Plan {
    pub(super) name: QueryPlan,
    pub(super) access: Access,
    /// The index used, if any.
    pub(super) index: Option<IndexPath>,
}

#[derive(Debug)]
pub(super) enum Access {
    /// Sorted, disjoint key ranges.
    Ranges {
        ranges: Vec<KeyRange>,
        /// Whether to scan only stored twins, because default twins cannot match or are counted separately.
        stored_twins: bool,
    },
    /// The key prefixes of the matching index rows. In each row's key, an identity key follows the prefix.
    Index(Vec<Vec<u8>>),
    /// Sorted, disjoint key ranges of job records.
    Records(Vec<std::ops::Range<Vec<u8>>>),
}

/// A range of keys to scan.
#[derive(Debug)]
pub(super) struct KeyRange {
    /// The inclusive lower bound.
    pub(super) from: Vec<u8>,
    /// The exclusive upper bound, or `None` to scan to the end.
    pub(super) to: Option<Vec<u8>>,
}

impl Plan {
    pub(super) fn choose(
        source: &RowSource<'_>,
        program: &Program,
        catalog: &Catalog,
    ) -> Result<Self, PartitionError> {
        if program.source == Source::Jobs {
            return Ok(Self::records(program));
        }
        if let Some(ranges) = ids(program) {
            return Ok(Self {
                name: QueryPlan::Ids,
                access: Access::Ranges {
                    ranges,
                    stored_twins: false,
                },
                index: None,
            });
        }
        let mut usable = Vec::from_iter(program.equalities.iter().filter_map(|equality| {
            let path = IndexPath::of(program.lookup(equality.slot))?;
            let prefixes = index_prefixes(catalog.usable(&path)?, equality);
            Some((path, prefixes))
        }));
        // Estimating selectivity reads each index, so it is done only if there is a choice.
        if usable.len() > 1 {
            let best = most_selective(source, &usable)?;
            usable.swap(0, best);
        }
        let Some((path, prefixes)) = usable.into_iter().next() else {
            return Ok(Self::scan(!program.may_keep_new_twins()));
        };
        Ok(Self {
            name: QueryPlan::Index(path.to_string()),
            access: Access::Index(prefixes),
            index: Some(path),
        })
    }

    fn records(program: &Program) -> Self {
        let kind = table::job::Kind::Record;
        let (name, ranges) = match program.named_jobs() {
            Some(ids) => (
                QueryPlan::Ids,
                ids.into_iter().map(|id| kind.targets_of(id)).collect(),
            ),
            None => (QueryPlan::Scan, vec![kind.all()]),
        };
        Self {
            name,
            access: Access::Records(ranges),
            index: None,
        }
    }

    /// Returns a scan of all identities, or only of those with `stored_twins`.
    pub(super) fn scan(stored_twins: bool) -> Self {
        Self {
            name: QueryPlan::Scan,
            access: Access::Ranges {
                ranges: vec![KeyRange {
                    from: Vec::new(),
                    to: None,
                }],
                stored_twins,
            },
            index: None,
        }
    }

    pub(super) fn scans_all_identities(&self) -> bool {
        self.name == QueryPlan::Scan
            && matches!(self.access, Access::Ranges { stored_twins, .. } if !stored_twins)
    }

    /// Returns the equality paths that have no usable index. Empty for a lookup by id.
    pub(super) fn unindexed(&self, program: &Program, catalog: &Catalog) -> Vec<IndexPath> {
        if self.name == QueryPlan::Ids {
            return Vec::new();
        }
        let mut lookups =
            Vec::from_iter(program.equalities.iter().map(|it| program.lookup(it.slot)));
        // The first condition of a customer's query is this one. Its others must not take up the hub's indexes.
        if matches!(lookups.first(), Some(Lookup::Tags(names)) if names == &[CUSTOMER_TAG]) {
            lookups.truncate(1);
        }
        let paths = lookups.into_iter().filter_map(IndexPath::of);
        paths
            .filter(|path| catalog.usable(path).is_none())
            .collect()
    }
}

/// Returns the sorted key prefixes of the rows of the index `id` that may satisfy an equality.
fn index_prefixes(id: u32, equality: &Equality) -> Vec<Vec<u8>> {
    let values = equality.values.iter();
    let mut prefixes = Vec::from_iter(values.filter_map(|one| index::prefix_of_literal(id, one)));
    prefixes.sort();
    prefixes.dedup();
    prefixes
}

/// Returns the position of the first index with the fewest rows under its prefixes.
fn most_selective(
    source: &RowSource<'_>,
    indexes: &[(IndexPath, Vec<Vec<u8>>)],
) -> Result<usize, PartitionError> {
    let mut best = (usize::MAX, 0);
    for (position, (_, prefixes)) in indexes.iter().enumerate() {
        let rows = index::count(source.view, source.prefix, prefixes, MAX_SAMPLED_ROWS)?;
        best = best.min((rows, position));
    }
    Ok(best.1)
}

/// Returns the key ranges to scan if the condition restricts the query to specific device ids.
fn ids(program: &Program) -> Option<Vec<KeyRange>> {
    let range = |device: &DeviceId| {
        let (first_module, end) = table::identity::module_range(device);
        let (from, to) = match program.source {
            Source::Devices => (table::identity::device_key(device).to_vec(), first_module),
            Source::Modules | Source::Jobs => (first_module, end),
        };
        KeyRange { from, to: Some(to) }
    };
    Some(program.named_devices()?.iter().map(range).collect())
}
