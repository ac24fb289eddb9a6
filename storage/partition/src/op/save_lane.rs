//! Remembers how far an endpoint has come, or forgets it. Both commands are known since level 5.

use roost_model::routing::LaneId;

use crate::context::{Context, Stop};
use crate::table::PARTITION;
use crate::table::lane::{self, StoredLane};

/// Never refused. A record that is behind the stored one changes nothing, so that a late one cannot undo a seal.
#[derive(Debug, Clone, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct SaveLane(pub StoredLane);

/// Never refused.
#[derive(Debug, Clone, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct DeleteLane(pub LaneId);

impl SaveLane {
    pub(crate) fn apply(self, context: &mut Context<'_>) -> Result<(), Stop> {
        let Self(lane) = self;
        let tail = lane::tail(lane.id);
        let stored = context.tx.get(PARTITION, &tail)?;
        let stored = stored.as_deref().map(StoredLane::decode).transpose()?;
        if stored.is_none_or(|stored| stored.record.progress() <= lane.record.progress()) {
            context.tx.put(PARTITION, &tail, lane.encode());
        }
        Ok(())
    }

    pub(crate) fn size_hint(&self) -> usize {
        let set_aside = self.0.record.set_aside.iter();
        set_aside.map(|one| one.reason.len()).sum()
    }
}

impl DeleteLane {
    pub(crate) fn apply(self, context: &mut Context<'_>) -> Result<(), Stop> {
        context.tx.delete(PARTITION, &lane::tail(self.0));
        Ok(())
    }
}
