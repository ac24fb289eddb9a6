//! The bounds of a partition's event stream, and the checkpoints of consumer groups.

pub(super) mod fallback_clock;
pub(super) mod retention;

use roost_partition::{DeleteCheckpoint, Reader, SetCheckpoint};

use super::{Leadership, ServeAtLeader};
use crate::wire::error::storage_error;
use crate::wire::events::{
    Checkpoint, ReadCheckpoint, ReadGaps, ReadPartitionInfo, RemoveCheckpoint, WriteCheckpoint,
};
use crate::wire::request::Answer;

impl ServeAtLeader for ReadPartitionInfo {
    const IS_SERVED_AT_STANDBY: bool = true;

    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        leadership.barrier().await?;
        Ok(leadership.reader().bounds().into())
    }
}

impl ServeAtLeader for ReadGaps {
    const IS_SERVED_AT_STANDBY: bool = true;

    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        leadership.barrier().await?;
        leadership.read(Reader::gaps_from_start).await
    }
}

impl ServeAtLeader for ReadCheckpoint {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        leadership.barrier().await?;
        let stored = leadership.reader().checkpoint(&self.group);
        Ok(stored.map_err(storage_error)?.map(Checkpoint::from))
    }
}

impl ServeAtLeader for WriteCheckpoint {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        let Self { group, sequence } = self;
        let stored = leadership.propose(SetCheckpoint { group, sequence }).await;
        stored.map(Checkpoint::from)
    }
}

impl ServeAtLeader for RemoveCheckpoint {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        let Self { group } = self;
        leadership.propose(DeleteCheckpoint { group }).await
    }
}
