//! Tables of the state database: one column family for each kind of row.

/// A table, by its index in the list that the store was opened with.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TableId(pub usize);

/// The name and storage layout of a table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TableSpec {
    /// Name of the column family; never given to another kind of row.
    pub name: &'static str,
    /// Whether the table's rows are appended, read in order and deleted from the start, for each key prefix of eight
    /// bytes. They are compressed in large blocks, and old rows share no file with another prefix.
    pub large_values: bool,
}

/// The rows of a table whose keys begin with the same two bytes, kept in a column family of their own. They share no
/// file with other rows, so their disk space is freed independently. See
/// [`StateStore::create_shard`](crate::StateStore::create_shard).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Shard {
    /// A table with [large values](TableSpec::large_values).
    pub table: TableId,
    /// The first two bytes of the keys, big-endian.
    pub prefix: u16,
}
