//! Builds the index of child devices.

use bincode::{Decode, Encode};

use crate::context::{Context, Stop};
use crate::table::entry::{self, ChildIndex};
use crate::table::{self, IDENTITY};

/// The number of identities that one step scans.
const INDEX_STEP: usize = 2048;

/// Adds the next batch of devices to the child index.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct IndexChildren;

impl IndexChildren {
    pub(crate) fn apply(self, context: &mut Context<'_>) -> Result<(), Stop> {
        let key = entry::child_index_key();
        let from = match context.entry(&key)? {
            Some(ChildIndex::Complete) => return Ok(()),
            Some(ChildIndex::Building(from)) => from,
            None => Vec::new(),
        };
        let mut rows = context.tx.first_from(IDENTITY, &from, INDEX_STEP + 1)?;
        let next = rows.split_off(rows.len().min(INDEX_STEP)).pop();
        context.put_entry(
            &key,
            &next.map_or(ChildIndex::Complete, |(suffix, _)| {
                ChildIndex::Building(suffix)
            }),
        );
        for (_, row) in rows {
            let record = table::identity::decode(&row)?;
            context.reparent(&record.identity.device, &[], &record.parent_scopes)?;
        }
        Ok(())
    }
}
