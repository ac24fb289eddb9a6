//! Starting, writing, committing and finishing uploads.

mod quota;
mod resume;

use std::io;
use std::time::Duration;

use bytes::Bytes;
use easy_ext::ext;
use futures::{Stream, TryStreamExt as _};
use ring::digest;
use roost_actors::node::files::notification_limits;
use roost_actors::node::random;
use roost_actors::wire::credential::{BindUpload, Credential};
use roost_actors::wire::error::Refused;
use roost_actors::wire::files::ReadUpload;
use roost_actors::{HubClient, HubError};
use roost_files::{Block, BlockId, Expect, ListEntry, ListError, WriteError};
use roost_model::document::FileStoreSettings;
use roost_model::file::{
    FileCondition, FileContent, FileHeaders, FileName, FileRefusal, StoredFile, Upload, UploadId,
    UploadToken,
};
use roost_model::limits::MAX_FILE_HEADER_BYTES;
use roost_model::{DeviceId, Identity, PartitionId, Timestamp};
use roost_partition::{
    CommitFile, ExpireUploads, FileOperation, FileOutcome, FinishUpload, StartUpload,
};

use self::quota::{Reservation, reserve_space};
use super::status::{add_cached_content, add_cached_overhead, file_usage};
use super::{FileError, FilesExt as _, change_files, check_replaceable, partition_of_file, retry};

/// How long a back end may take to send one file.
const BACK_END_UPLOAD_TTL: Duration = Duration::from_secs(24 * 3600);

/// The name and token with which a device writes its file.
#[derive(Debug, Clone)]
pub struct StartedUpload {
    /// The file name, prefixed with the device id.
    pub name: FileName,
    /// The token, whose `upload` field is the correlation id.
    pub token: UploadToken,
    pub expires_at: Timestamp,
}

/// The body of a request.
#[derive(Debug)]
pub struct FileBody<S> {
    pub bytes: S,
    /// The length in bytes. If it is known, a body that is too large is refused before it is read.
    pub length: Option<u64>,
    /// The expected MD5 digest.
    pub md5: Option<[u8; 16]>,
}

/// An upload whose token has been validated. The commit validates it again.
#[derive(Debug, Clone)]
pub struct OpenUpload {
    hub: HubClient,
    partition: PartitionId,
    upload: Upload,
    file: Option<StoredFile>,
}

/// The maximum size of an upload, and the error for exceeding it.
#[derive(Debug, Clone, Copy)]
struct SizeLimit {
    bytes: u64,
    refusal: FileRefusal,
}

/// Frees the blocks of a back end's upload that ends without a file.
struct AbortOnDrop(Option<OpenUpload>);

/// Uploads of devices and back ends.
#[ext(UploadsExt)]
pub impl HubClient {
    /// Opens an upload for a device that the caller has authenticated.
    ///
    /// # Errors
    /// Fails if the name is invalid, the device has too many uploads, or the hub is out of space.
    async fn start_upload(
        &self,
        device: &DeviceId,
        blob_name: &str,
    ) -> Result<StartedUpload, FileError> {
        let name = FileName::of_device(device, blob_name)?;
        let OpenUpload {
            partition, upload, ..
        } = open_upload(self, name, Some(device.clone())).await?;
        Ok(StartedUpload {
            token: UploadToken {
                partition,
                upload: upload.id,
                secret: upload.secret,
            },
            name: upload.name,
            expires_at: upload.expires_at,
        })
    }

    /// Binds an upload to the device's credential, so that revoking the credential also revokes the upload. Call it
    /// before handing out the URL.
    ///
    /// # Errors
    /// 401003 if the credential is no longer valid.
    async fn bind_upload(
        &self,
        device: &DeviceId,
        upload: UploadId,
        credential: Credential,
    ) -> Result<(), HubError> {
        let identity = Identity::device(device.clone());
        let partition = self.try_partition_of(&identity)?;
        self.ask(
            partition,
            BindUpload {
                identity,
                upload,
                credential,
            },
        )
        .await
    }

    /// Records the result that a device reports. A success notifies the back end once, even if reported repeatedly.
    ///
    /// # Errors
    /// Fails if the upload belongs to another device, has expired, or is reported as successful but has no file.
    async fn finish_upload(
        &self,
        device: &DeviceId,
        upload: UploadId,
        is_success: bool,
    ) -> Result<(), FileError> {
        let settings = self.file_settings();
        let finish = FinishUpload {
            upload,
            device: device.clone(),
            is_success,
            notifications: settings
                .notifications
                .then(|| notification_limits(&settings)),
            awaits_copy: !settings.object_store.is_empty(),
        };
        let partition = self.try_partition_of(&Identity::device(device.clone()))?;
        change_files(self, partition, FileOperation::Report(finish))
            .await
            .map(drop)
    }

    /// Looks up the upload for `token`. The token of a finished upload still allows reads.
    ///
    /// # Errors
    /// Fails if the token is unknown or has expired, or its device is disabled or gone.
    async fn upload(&self, token: &UploadToken) -> Result<OpenUpload, FileError> {
        let partition = token.partition;
        if partition.get() >= self.partition_count() {
            return Err(FileRefusal::UnknownUpload.into());
        }
        let found = self.ask(partition, ReadUpload(token.upload)).await?;
        let found = found.filter(|view| token.has_secret(&view.upload.secret));
        let view = found.ok_or(FileRefusal::UnknownUpload)?;
        view.refusal.map_or(Ok(()), Err)?;
        Ok(OpenUpload {
            hub: self.clone(),
            partition,
            upload: view.upload,
            file: view.file,
        })
    }

    /// Stores a back end's file with its SHA-256. Sends no notification and makes no copy in the object store.
    ///
    /// # Errors
    /// As [`OpenUpload::put_whole`].
    async fn put_file(
        &self,
        name: FileName,
        body: FileBody<impl Stream<Item = io::Result<Bytes>>>,
        mut headers: FileHeaders,
        condition: FileCondition,
    ) -> Result<StoredFile, FileError> {
        let file = self.file(&name).await?;
        let upload = OpenUpload {
            file,
            ..open_upload(self, name, None).await?
        };
        let mut abort = AbortOnDrop(Some(upload.clone()));
        let mut sha256 = digest::Context::new(&digest::SHA256);
        let body = FileBody {
            bytes: body.bytes.inspect_ok(|bytes| sha256.update(bytes)),
            length: body.length,
            md5: body.md5,
        };
        let (content, _reservation) = upload.write_body(body, &mut headers, condition).await?;
        headers.sha256 = sha256.finish().as_ref().try_into().ok();
        let file = upload.commit(content, headers, condition).await?;
        abort.0 = None;
        Ok(file)
    }
}

async fn open_upload(
    hub: &HubClient,
    name: FileName,
    device: Option<DeviceId>,
) -> Result<OpenUpload, FileError> {
    hub.context.files.store()?;
    let partition = partition_of_file(hub, &name)?;
    let settings = hub.file_settings();
    if check_free_space(hub, partition, &settings, false)
        .await
        .is_err()
    {
        check_free_space(hub, partition, &settings, true).await?;
    }
    reserve_space(hub, MAX_FILE_HEADER_BYTES as u64).await?;
    let start = StartUpload {
        id: UploadId::from_bytes(random::next_16_bytes()?),
        secret: random::next_16_bytes()?,
        name,
        ttl: device
            .as_ref()
            .map_or(BACK_END_UPLOAD_TTL, |_| settings.upload_ttl),
        device,
        max_open: settings.max_uploads_per_device,
    };
    match change_files(hub, partition, FileOperation::Start(start)).await? {
        FileOutcome::Started(upload) => Ok(OpenUpload {
            hub: hub.clone(),
            partition,
            upload: *upload,
            file: None,
        }),
        _ => Err(Refused::Unknown.into()),
    }
}

async fn check_free_space(
    hub: &HubClient,
    partition: PartitionId,
    settings: &FileStoreSettings,
    force_refresh: bool,
) -> Result<(), FileRefusal> {
    let usage = file_usage(hub, force_refresh).await;
    let limit = settings.max_total_size.bytes();
    if usage.is_disk_full(partition) {
        return Err(FileRefusal::NoSpace);
    }
    if usage.local_bytes(None) < limit {
        Ok(())
    } else {
        Err(FileRefusal::QuotaExceeded(limit))
    }
}

// === impl OpenUpload ===

impl OpenUpload {
    /// Returns the name of the target file, which is independent of the request's path.
    pub fn name(&self) -> &FileName {
        &self.upload.name
    }

    /// The file that had this name when the token was checked.
    pub fn file(&self) -> Option<&StoredFile> {
        self.file.as_ref()
    }

    /// Stores a block. A majority of the replicas have it on disk when this returns.
    ///
    /// # Errors
    /// Fails if the upload is finished, the block exceeds a limit or is corrupt, or no majority stores it.
    pub async fn put_block(
        &self,
        id: BlockId,
        body: FileBody<impl Stream<Item = io::Result<Bytes>>>,
    ) -> Result<Block, FileError> {
        let store = self.hub.context.files.store()?;
        let size_limit = self.size_limit(body.length).await?;
        let expect = self.expect(size_limit, body.md5);
        let bytes = self.hub.context.cluster.budget().pace(body.bytes);
        let mut reservation = reserve_space(&self.hub, body.length.unwrap_or(0)).await?;
        let bytes = reservation.meter(bytes);
        let block = store.stage_block(self.partition, self.upload.id, id, bytes, expect);
        let (block, record) = block.await.map_err(|error| size_limit.map_error(error))?;
        self.stage(record, block.size).await?;
        Ok(block)
    }

    /// Commits the listed blocks as the file's content.
    ///
    /// # Errors
    /// Fails if a block is unknown, the file exceeds a limit, or `condition` is not met.
    pub async fn put_list(
        &self,
        entries: &[ListEntry],
        headers: FileHeaders,
        condition: FileCondition,
    ) -> Result<StoredFile, FileError> {
        self.check(&headers, condition)?;
        let store = self.hub.context.files.store()?;
        let size_limit = self.size_limit(None).await?;
        let sources = self.block_sources().await?;
        let (partition, id, limit) = (self.partition, self.upload.id, size_limit.bytes);
        let list = || Box::pin(store.put_list_from(partition, id, entries, &sources, limit));
        let has_no_majority =
            |error: &ListError| matches!(error, ListError::Write(WriteError::NoMajority(_)));
        let content = match retry(list, has_no_majority).await {
            Ok(content) => content,
            Err(ListError::Write(error)) => return Err(size_limit.map_error(error)),
            Err(error) => return Err(FileError::List(error)),
        };
        self.commit(content, headers, condition).await
    }

    /// Stores `body` and commits it as the file's content.
    ///
    /// # Errors
    /// As [`OpenUpload::put_block`]. Also fails if `condition` is not met.
    pub async fn put_whole(
        &self,
        body: FileBody<impl Stream<Item = io::Result<Bytes>>>,
        mut headers: FileHeaders,
        condition: FileCondition,
    ) -> Result<StoredFile, FileError> {
        let (content, _reservation) = self.write_body(body, &mut headers, condition).await?;
        if self
            .upload
            .content
            .is_some_and(|earlier| earlier != content)
        {
            // An open upload also keeps the content that it replaces.
            self.charge(content.size).await;
        }
        let committed = self.commit(content, headers, condition).await;
        if committed.is_err() && self.upload.content.is_none() {
            self.charge(content.size).await;
        }
        committed
    }

    async fn write_body(
        &self,
        body: FileBody<impl Stream<Item = io::Result<Bytes>>>,
        headers: &mut FileHeaders,
        condition: FileCondition,
    ) -> Result<(FileContent, Reservation), FileError> {
        self.check(headers, condition)?;
        let store = self.hub.context.files.store()?;
        let size_limit = self.size_limit(body.length).await?;
        let expect = self.expect(size_limit, body.md5);
        let bytes = self.hub.context.cluster.budget().pace(body.bytes);
        let mut reservation = reserve_space(&self.hub, body.length.unwrap_or(0)).await?;
        let bytes = reservation.meter(bytes);
        let written = store.put_whole(self.partition, self.upload.id, bytes, expect);
        let (content, block) = written.await.map_err(|error| size_limit.map_error(error))?;
        headers.md5 = headers.md5.or(block.md5);
        Ok((content, reservation))
    }

    /// Runs the commit's checks early, except `If-Match`: an earlier attempt of the request may have changed the file's
    /// ETag.
    fn check(&self, headers: &FileHeaders, condition: FileCondition) -> Result<(), FileRefusal> {
        if headers.size() > MAX_FILE_HEADER_BYTES {
            return Err(FileRefusal::HeadersTooLarge);
        }
        if condition == FileCondition::Absent
            && !condition.allows(self.file(), Some(self.upload.id))
        {
            Err(FileRefusal::AlreadyExists)
        } else {
            Ok(())
        }
    }

    /// Returns the upload's size limit. Fails if the upload is finished or `length` exceeds the limit.
    async fn size_limit(&self, length: Option<u64>) -> Result<SizeLimit, FileRefusal> {
        if self.upload.is_finished {
            return Err(FileRefusal::Finished);
        }
        let settings = self.hub.file_settings();
        let max_file_bytes = settings.max_file_size.bytes();
        let total = settings.max_total_size.bytes();
        let replaced = self.file().filter(|file| file.object.is_none());
        let replaced = replaced.map_or(0, |file| file.content.size);
        let free = async |force_refresh| {
            let used = file_usage(&self.hub, force_refresh).await.local_bytes(None);
            total.saturating_sub(used).saturating_add(replaced)
        };
        let mut bytes = free(false).await;
        if length.is_some_and(|length| length > bytes) {
            bytes = free(true).await;
        }
        let (bytes, refusal) =
            if bytes < max_file_bytes && length.is_none_or(|length| length <= max_file_bytes) {
                (bytes, FileRefusal::QuotaExceeded(total))
            } else {
                (max_file_bytes, FileRefusal::TooLarge(max_file_bytes))
            };
        if length.is_none_or(|length| length <= bytes) {
            Ok(SizeLimit { bytes, refusal })
        } else {
            Err(refusal)
        }
    }

    fn expect(&self, size_limit: SizeLimit, md5: Option<[u8; 16]>) -> Expect {
        Expect {
            max_bytes: size_limit.bytes,
            md5,
            stamp: self.hub.context.files.next_stamp(self.hub.now()),
        }
    }

    async fn commit(
        &self,
        content: FileContent,
        headers: FileHeaders,
        condition: FileCondition,
    ) -> Result<StoredFile, FileError> {
        check_replaceable(&self.hub, self.file()).await?;
        let settings = self.hub.file_settings();
        let limit = settings.max_total_size.bytes();
        let mut usage = file_usage(&self.hub, false).await;
        // Near the limit, cached usage is not accurate enough.
        if usage.local_bytes(None).saturating_add(content.size) > limit / 2 {
            usage = file_usage(&self.hub, true).await;
        }
        let commit = CommitFile {
            content,
            headers,
            condition,
            max_file_bytes: settings.max_file_size.bytes(),
            max_total_bytes: limit,
            bytes_elsewhere: usage.local_bytes(Some(self.partition)),
            notifications: notification_limits(&settings),
        };
        match change_files(&self.hub, self.partition, FileOperation::Commit(commit)).await? {
            FileOutcome::Committed(file) => {
                add_cached_content(&self.hub, self.partition, content.size).await;
                add_cached_overhead(&self.hub, self.partition, MAX_FILE_HEADER_BYTES as u64).await;
                Ok(*file)
            }
            _ => Err(Refused::Unknown.into()),
        }
    }
}

impl SizeLimit {
    fn map_error(self, error: WriteError) -> FileError {
        match error {
            WriteError::TooLarge { .. } => self.refusal.into(),
            WriteError::Body(error) => match error.downcast::<FileRefusal>() {
                Ok(refusal) => refusal.into(),
                Err(error) => WriteError::Body(error).into(),
            },
            error => error.into(),
        }
    }
}

impl Drop for AbortOnDrop {
    fn drop(&mut self) {
        let Some(OpenUpload {
            hub,
            partition,
            upload,
            ..
        }) = self.0.take()
        else {
            return;
        };
        let abort = FileOperation::Expire(ExpireUploads {
            uploads: vec![upload.id],
            is_abort: true,
            max_deliveries: hub.file_settings().max_notification_deliveries,
        });
        // Best effort: if the abort fails, the upload expires later.
        hub.clone()
            .spawn(async move { change_files(&hub, partition, abort).await.ok() });
    }
}
