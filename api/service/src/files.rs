//! The hub's files, for back ends: reading, listing, storing and deleting. Device uploads are in `upload`.

pub(crate) mod backup;
mod error;
pub(crate) mod notifications;
pub(crate) mod status;
pub(crate) mod upload;

use std::io;
use std::ops::Range;
use std::time::Duration;

use bytes::Bytes;
use easy_ext::ext;
use futures::future::try_join_all;
use futures::stream::BoxStream;
use futures::{StreamExt as _, TryStreamExt as _};
use roost_actors::node::jobs::CATALOG;
use roost_actors::wire::files::{ChangeFiles, ListFiles, ReadFile};
use roost_actors::wire::jobs::ListJobFiles;
use roost_actors::{HubClient, HubError};
use roost_model::document::FileStoreSettings;
use roost_model::file::{FileCondition, FileName, ObjectRef, StoredFile};
use roost_model::routing::Failure;
use roost_model::{ErrorCode, PartitionId};
use roost_partition::{DeleteFile, FileOperation, FileOutcome};
use tokio::time::Instant;

pub use self::error::FileError;
pub use self::notifications::ReceivedFileNotification;
pub use self::status::{FileReplicaStatus, FileStatus};
pub use self::upload::{FileBody, OpenUpload, StartedUpload};

/// Clients of Blob storage back off for a long time after a 5xx, so a request waits this long for a leader and a
/// majority.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(15);
const RETRY_BACKOFF: Duration = Duration::from_millis(50);
/// Keeps a page within one message between nodes, even with the longest names and headers.
const MAX_PAGE_FILES: usize = 250;

/// Reading, listing and deleting files.
#[ext(FilesExt)]
pub impl HubClient {
    /// The section `files` of the hub's settings.
    fn file_settings(&self) -> FileStoreSettings {
        self.context.stored::<FileStoreSettings>()
    }

    /// Looks up a file by name.
    ///
    /// # Errors
    /// 503001 when its partition has no leader.
    async fn file(&self, name: &FileName) -> Result<Option<StoredFile>, HubError> {
        self.ask(partition_of_file(self, name)?, ReadFile(name.clone()))
            .await
    }

    /// Returns up to `limit` files (250 at most) whose names start with `prefix` and follow `after`, sorted by name. An
    /// empty page marks the end.
    ///
    /// # Errors
    /// 503001 when a partition has no leader.
    async fn list_files(
        &self,
        prefix: &str,
        after: Option<&FileName>,
        limit: usize,
    ) -> Result<Vec<StoredFile>, HubError> {
        let limit = limit.min(MAX_PAGE_FILES);
        let request = ListFiles {
            prefix: prefix.to_owned(),
            after: after.cloned(),
            limit: limit as u32,
        };
        let count = self.partition_count().max(1);
        let folder_partition = prefix
            .split_once('/')
            .map(|(folder, _)| FileName::partition_of_folder(folder, count));
        let partitions = self
            .partitions()
            .filter(|id| folder_partition.is_none_or(|folder_partition| folder_partition == *id));
        let pages = try_join_all(partitions.map(|id| self.ask(id, request.clone()))).await?;
        let mut files = pages.concat();
        files.sort_unstable_by(|a, b| a.name.cmp(&b.name));
        files.truncate(limit);
        Ok(files)
    }

    /// Streams a byte range of a file from the nodes or the object store. An interrupted stream ends with an error.
    ///
    /// # Errors
    /// Fails if the first bytes cannot be read.
    async fn read_file(
        &self,
        file: &StoredFile,
        range: Range<u64>,
    ) -> Result<BoxStream<'static, io::Result<Bytes>>, FileError> {
        if let Some(object) = &file.object {
            return Ok(read_object(self, object.clone(), range).await?);
        }
        let partition = partition_of_file(self, &file.name)?;
        let bytes = self
            .context
            .files
            .store()?
            .read(partition, file.content, range);
        Ok(bytes.await?.boxed())
    }

    /// Removes a file from the hub. Its copy in an object store stays there.
    ///
    /// # Errors
    /// Fails if there is no such file, or `condition` is not met.
    async fn delete_file(
        &self,
        name: &FileName,
        condition: FileCondition,
    ) -> Result<(), FileError> {
        check_replaceable(self, self.file(name).await?.as_ref()).await?;
        let delete = DeleteFile {
            name: name.clone(),
            condition,
        };
        let partition = partition_of_file(self, name)?;
        change_files(self, partition, FileOperation::Delete(delete))
            .await
            .map(drop)
    }
}

/// Fails if a job uses the file. Jobs can only use files stored by a back end, which are the ones with a SHA-256.
async fn check_replaceable(hub: &HubClient, file: Option<&StoredFile>) -> Result<(), HubError> {
    let Some(StoredFile { name, .. }) = file.filter(|file| file.headers.sha256.is_some()) else {
        return Ok(());
    };
    let in_use = hub.ask(CATALOG, ListJobFiles).await?;
    match in_use.into_iter().find(|(used, _)| used == name) {
        Some((_, job)) => Err(HubError::new(
            ErrorCode::GenericConflict,
            format!("{name} is in use by job {job}: wait until the job ends, or cancel it"),
        )),
        None => Ok(()),
    }
}

async fn read_object(
    hub: &HubClient,
    object: ObjectRef,
    range: Range<u64>,
) -> Result<BoxStream<'static, io::Result<Bytes>>, HubError> {
    let url = object.url.clone();
    let unreadable = move |reason: &str| {
        let reason =
            format!("the file is in the object store at {url}, which cannot be read: {reason}");
        HubError::new(ErrorCode::GenericBadGateway, reason)
    };
    let store = hub.context.object_store(&object.endpoint).await;
    let store = store.map_err(|failure| unreadable(&failure.reason))?;
    if store.url(&object.key) != object.url {
        return Err(unreadable(&format!(
            "the endpoint {} now points to another location",
            object.endpoint
        )));
    }
    let chunks = futures::stream::try_unfold(range, move |range| {
        let store = store.clone();
        let key = object.key.clone();
        async move {
            if range.is_empty() {
                return Ok(None);
            }
            let chunk = store.read(&key, range.clone()).await?;
            let rest = range.start + chunk.len() as u64..range.end;
            Ok::<_, Failure>(Some((chunk, rest)))
        }
    });
    let mut chunks = chunks
        .map_err(move |failure| unreadable(&failure.reason))
        .boxed()
        .fuse();
    let first = futures::stream::iter(chunks.try_next().await?.map(Ok));
    Ok(first.chain(chunks).map_err(io::Error::other).boxed())
}

fn partition_of_file(hub: &HubClient, name: &FileName) -> Result<PartitionId, HubError> {
    match hub.partition_count() {
        0 => Err(hub.context.missing_hub_error()),
        count => Ok(name.partition(count)),
    }
}

/// Proposes an operation through the leader. Idempotent operations are retried after transient errors.
async fn change_files(
    hub: &HubClient,
    partition: PartitionId,
    operation: FileOperation,
) -> Result<FileOutcome, FileError> {
    let may_repeat = operation.is_idempotent();
    let change = || hub.ask(partition, ChangeFiles(operation.clone()));
    match retry(change, |error| may_repeat && may_succeed_later(hub, error)).await? {
        FileOutcome::Refused(refusal) => Err(refusal.into()),
        outcome => Ok(outcome),
    }
}

/// Returns whether a retry at this site can help. After a failover, the client must turn to the other site.
fn may_succeed_later(hub: &HubClient, error: &HubError) -> bool {
    error.is_transient() && hub.context.hub.site_role().claims_primary()
}

/// Repeats `attempt` while it fails with an error that `is_retryable` accepts, for at most [`ELECTION_TIMEOUT`].
async fn retry<T, E, F>(attempt: impl Fn() -> F, is_retryable: impl Fn(&E) -> bool) -> Result<T, E>
where
    F: Future<Output = Result<T, E>>,
{
    let deadline = Instant::now() + ELECTION_TIMEOUT;
    loop {
        match attempt().await {
            Err(error) if is_retryable(&error) && Instant::now() < deadline => {}
            result => return result,
        }
        tokio::time::sleep(RETRY_BACKOFF).await;
    }
}
