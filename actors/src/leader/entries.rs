//! Serves key-value entries and connection histories at the leader.

use roost_model::ETag;
use roost_model::kv::Keyspace;
use roost_partition::operation::{CommitEntries, RecordCloseCause, RemoveRetained};

use super::{Leadership, ServeAtLeader};
use crate::node::offload;
use crate::wire::entries::{
    CountEntries, EntryWrite, FindRetained, ListEntries, ReadEntries, ReadEntryPage, ReadHistory,
    WriteEntries,
};
use crate::wire::error::{not_found, storage_error};
use crate::wire::request::Answer;

impl ServeAtLeader for ReadEntries {
    fn is_served_at_standby(&self) -> bool {
        matches!(self.0.as_slice(), [key] if key.keyspace == Keyspace::Audit)
    }

    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        leadership.barrier().await?;
        let reader = leadership.reader().clone();
        let count = self.0.len();
        let read = move || {
            self.0
                .iter()
                .map(|key| reader.entry(key).map_err(storage_error))
                .collect()
        };
        offload::run(count, read).await?
    }
}

impl ServeAtLeader for ReadEntryPage {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        leadership.barrier().await?;
        leadership
            .read(move |reader| reader.entry_page(&self.0))
            .await
    }
}

impl ServeAtLeader for ListEntries {
    fn is_served_at_standby(&self) -> bool {
        self.prefix.keyspace == Keyspace::Audit
    }

    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        leadership.barrier().await?;
        let Self {
            prefix,
            after,
            limit,
        } = self;
        leadership
            .read(move |reader| reader.entries(&prefix, after.as_deref(), limit as usize))
            .await
    }
}

impl ServeAtLeader for CountEntries {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        leadership.barrier().await?;
        leadership
            .read(move |reader| reader.count_entries(&self.0))
            .await
    }
}

impl ServeAtLeader for FindRetained {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        leadership.barrier().await?;
        leadership
            .read(move |reader| reader.find_retained(&self.ranges, self.after.as_deref()))
            .await
    }
}

impl ServeAtLeader for WriteEntries {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        match self.0 {
            EntryWrite::Commit(transaction) => leadership.propose(CommitEntries(transaction)).await,
            EntryWrite::RemoveRetained(topics) => {
                leadership.propose(RemoveRetained(topics)).await?;
                Ok(ETag::default())
            }
        }
    }
}

impl ServeAtLeader for RecordCloseCause {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        leadership.propose(self).await
    }
}

impl ServeAtLeader for ReadHistory {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        leadership.barrier().await?;
        let connections = leadership
            .reader()
            .connections(&self.0)
            .map_err(storage_error)?;
        connections.ok_or_else(|| not_found(&self.0))
    }
}
