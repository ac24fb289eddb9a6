//! Access to file contents for backups.

use std::io;
use std::time::Duration;

use bytes::Bytes;
use easy_ext::ext;
use futures::StreamExt as _;
use futures::future::join_all;
use futures::stream::BoxStream;
use roost_actors::wire::files::HoldFiles;
use roost_actors::{HubClient, HubError, ask};
use roost_model::PartitionId;
use roost_model::file::FileContent;

/// File contents for a backup or a standby.
#[ext(FileBackupExt)]
pub impl HubClient {
    /// Suspends garbage collection of file contents on all reachable nodes, so that a backup finds every file that its
    /// rows reference. Another call with the same `id` replaces the hold; a zero `duration` releases it.
    async fn hold_files(&self, id: u64, duration: Duration) {
        let context = &self.context;
        let request = HoldFiles { id, duration };
        let nodes = context.nodes().into_iter();
        join_all(
            nodes.map(|node| ask::node(context, node, request.clone(), ask::NODE_REQUEST_TIMEOUT)),
        )
        .await;
    }

    /// Streams a file's content in the backup format.
    ///
    /// # Errors
    /// Fails if this node has no file store. The stream yields all other errors.
    fn export_file(
        &self,
        partition: PartitionId,
        content: FileContent,
    ) -> Result<BoxStream<'static, io::Result<Bytes>>, HubError> {
        Ok(self
            .context
            .files
            .store()?
            .export(partition, content)
            .boxed())
    }
}
