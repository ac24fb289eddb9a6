//! The bytes of files, for a backup.

use std::io;
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt as _;
use futures::future::join_all;
use futures::stream::BoxStream;
use roost_model::PartitionId;
use roost_model::file::FileContent;

use crate::ask;
use crate::client::HubClient;
use crate::wire::error::HubError;
use crate::wire::files::HoldFiles;

impl HubClient {
    /// Keeps all reachable nodes from freeing the bytes of files for a while, so that a backup finds those that its rows
    /// name. A further call with the same id replaces the hold; a duration of zero ends it.
    pub async fn hold_files(&self, id: u64, duration: Duration) {
        let (context, request) = (&self.context, HoldFiles { id, duration });
        let nodes = context
            .nodes()
            .into_iter()
            .filter(|_| context.has_documents());
        join_all(nodes.map(|node| ask::node(context, node, request.clone(), ask::NODE_DEADLINE)))
            .await;
    }

    /// A content in the form that a restore reads.
    ///
    /// # Errors
    /// This node stores no files. Every other failure is an item of the stream.
    pub fn export_file(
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
