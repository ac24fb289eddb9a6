//! Builds an index over a path, a step at a time.

use std::sync::Arc;

use roost_model::TwinRef;

use crate::context::{Context, Stop};
use crate::error::PartitionError;
use crate::index::{self, IndexPath, Progress};
use crate::table::{INDEX, TWIN};

/// Maximum twins per step, because a step delays all later log entries.
const MAX_STEP: u32 = 4096;

/// Indexes the next batch of twins, creating the index first if needed. Does nothing if the index is complete, or if
/// the limit on indexes keeps it from being created.
#[derive(Debug, Clone, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct BuildIndex {
    pub path: IndexPath,
    /// The maximum number of indexes.
    pub most: u32,
    /// The index to evict if that maximum is reached.
    pub instead_of: Option<IndexPath>,
    /// How many twins this step may look at, 1 to 4,096.
    pub step: u32,
}

/// The result of one step of building an index.
#[derive(Debug, Clone, Copy, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub enum IndexStep {
    /// Twins are left for another step.
    Unfinished,
    /// Every twin is in the index.
    Built,
    /// The index limit is reached and none could be evicted.
    NoRoom,
}

impl BuildIndex {
    pub(crate) fn apply(self, context: &mut Context<'_>) -> Result<IndexStep, Stop> {
        if context.catalog.find(&self.path).is_none() && !self.create(context) {
            return Ok(IndexStep::NoRoom);
        }
        let Some(index) = context.catalog.find(&self.path) else {
            return Ok(IndexStep::NoRoom);
        };
        let Progress::UpTo(done) = &index.progress else {
            return Ok(IndexStep::Built);
        };
        let id = index.id;
        let mut from = done.clone();
        if !from.is_empty() {
            from.push(0);
        }
        let step = self.step.clamp(1, MAX_STEP) as usize;
        let twins = context.tx.first_from(TWIN, &from, step)?;
        for (key, bytes) in &twins {
            let twin = TwinRef::parse(bytes).map_err(|error| PartitionError::row("twin", error))?;
            if let Some(suffix) = index::entry_of(id, &self.path, &twin, key) {
                context.tx.put_unread(INDEX, &suffix, &[]);
            }
        }
        let full = twins.len() == step;
        let progress = match twins.into_iter().next_back() {
            Some((last, _)) if full => Progress::UpTo(last),
            _ => Progress::Built,
        };
        let built = progress == Progress::Built;
        if let Some(index) = Arc::make_mut(&mut context.catalog).find_mut(&self.path) {
            index.progress = progress;
        }
        context.put_catalog();
        Ok(if built {
            IndexStep::Built
        } else {
            IndexStep::Unfinished
        })
    }

    /// Creates the index, evicting `instead_of` if needed. Returns `false` if there is no room.
    fn create(&self, context: &mut Context<'_>) -> bool {
        if context.catalog.indexes.len() >= self.most as usize {
            let Some(id) = self
                .instead_of
                .as_ref()
                .and_then(|path| Arc::make_mut(&mut context.catalog).remove(path))
            else {
                return false;
            };
            let rows = index::prefix_of_index(id);
            let end = index::end_of(&rows);
            context.tx.delete_range_unread(INDEX, &rows, &end);
        }
        Arc::make_mut(&mut context.catalog).add(self.path.clone());
        true
    }
}
