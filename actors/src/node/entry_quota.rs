//! How many entries of a keyspace this node may add before it counts them again.

use std::collections::BTreeMap;

use roost_model::kv::Keyspace;
use tokio::time::Instant;

/// Locked during a count, so that only one runs at a time.
pub(crate) type EntryCredits = tokio::sync::Mutex<BTreeMap<Keyspace, EntryCredit>>;

/// A node's share of the quota that remained at the last count.
#[derive(Debug)]
pub(crate) struct EntryCredit {
    /// The quota at that time.
    pub(crate) limit: u64,
    pub(crate) entries: u64,
    /// A large keyspace that was full is not counted again before this time.
    pub(crate) full_until: Option<Instant>,
}
