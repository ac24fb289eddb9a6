//! Twin indexes, which map a value at a path to the identities whose twins may have it.
//!
//! Paths are indexed on demand from queries. An index is built incrementally through the log and updated on every twin
//! write, so it is identical on all replicas. Rows store only a digest of the value, so a query must check each
//! candidate's twin. A *key suffix* is a row's key without the replica's prefix.
//!
//! ```text
//! suffix  0                                                            Catalog
//!         1, index u32 BE, digest of the value u64 BE, identity key    (no value)
//! ```

mod catalog;
mod entry;
mod path;

pub(crate) use catalog::{Catalog, Progress};
pub(crate) use entry::{count, end_of, entry_of, identity_key, prefix_of_index, prefix_of_literal};
pub use path::IndexPath;
