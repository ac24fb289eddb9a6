//! Commits a transaction on key-value entries.

use bincode::{Decode, Encode};
use roost_model::ETag;
use roost_model::kv::Transaction;

use crate::context::{Context, Stop};
use crate::rejection::OperationError;
use crate::table::{PARTITION, entry};

/// Writes entries if all conditions hold, and returns their entity tag.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct CommitEntries(pub Transaction);

impl CommitEntries {
    pub(crate) fn apply(self, context: &mut Context<'_>) -> Result<ETag, Stop> {
        let Self(transaction) = self;
        for (key, expected) in transaction.conditions {
            let row = context.tx.get(PARTITION, &entry::suffix(&key))?;
            let found = row.map(|row| entry::decode(key, &row)).transpose()?;
            if found.map(|found| found.etag) != expected {
                return Err(OperationError::EntryChanged.into());
            }
        }
        if transaction
            .writes
            .iter()
            .any(|(key, _)| !key.keyspace.is_writable())
        {
            return Err(OperationError::ReadOnlyKeyspace.into());
        }
        let etag = context.row.next_etag();
        for (key, value) in transaction.writes {
            match value {
                Some(value) => {
                    context
                        .tx
                        .put(PARTITION, &entry::suffix(&key), entry::encode(etag, &value))
                }
                None => context.delete_entry(&key),
            }
        }
        Ok(etag)
    }
}
