//! The row that marks a node's data as restored or rescued. It is local to that node, and never replicated.

use bincode::{Decode, Encode};
use roost_engine::{Batch, StateStore};
use roost_model::codec;
use roost_model::lineage::Lineage;

use crate::storage_error::StorageError;

const ROW: &[u8] = b"origin";
const VERSION: u8 = 1;

/// How a restored or rescued cluster came about.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct Origin {
    /// The cluster's id, and the id of the cluster whose data it has.
    pub(crate) lineage: Lineage<u128>,
    /// Whether enough nodes have joined that the cluster no longer gives way to another.
    pub(crate) is_established: bool,
    /// Whether the former cluster has since been seen with enough nodes to acknowledge writes.
    pub(crate) has_yielded: bool,
}

// === impl Origin ===

impl Origin {
    pub(crate) fn read(store: &StateStore) -> Result<Option<Origin>, StorageError> {
        let bytes = store.get(roost_partition::META_TABLE, ROW)?;
        let row = bytes.map(|bytes| codec::decode::<Origin>(VERSION, &bytes));
        Ok(row.transpose()?.map(|(_, origin)| origin))
    }

    /// Writes the row and flushes it to disk.
    pub(crate) fn write(&self, store: &StateStore) -> Result<(), StorageError> {
        let mut batch = Batch::default();
        batch.put(
            roost_partition::META_TABLE,
            ROW,
            &codec::encode(VERSION, self),
        );
        store.write(batch)?;
        Ok(store.flush()?)
    }
}
