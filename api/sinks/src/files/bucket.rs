//! An endpoint's object store as a destination for device uploads.

use std::io;
use std::ops::Range;
use std::time::Duration;

use bytes::Bytes;
use futures::TryStreamExt as _;
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use object_store::ObjectStoreExt as _;
use object_store::path::Path;
use roost_actors::sink::{ObjectStore, SinkError};
use roost_model::routing::{Endpoint, Failure, FailureKind};

use super::client::MAX_RANGE_BYTES;
use super::object::failure;
use super::store::OpenStore;
use crate::failure::transient;

/// Timeout for one request including retries. It must allow for uploading a part of 8 MiB.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(120);

pub(super) struct Bucket {
    pub(super) store: OpenStore,
    /// The folder path that precedes every key. It is either empty or ends with a slash.
    pub(super) prefix: String,
    /// Used to redact secrets from errors.
    pub(super) endpoint: Endpoint,
}

impl Bucket {
    pub(super) async fn request<T>(
        &self,
        work: impl Future<Output = Result<T, SinkError>>,
    ) -> Result<T, Failure> {
        let timed_out = |_| {
            Failure::new(
                FailureKind::Timeout,
                format!("no answer within {REQUEST_TIMEOUT:?}"),
            )
        };
        let result = tokio::time::timeout(REQUEST_TIMEOUT, work)
            .await
            .map_err(timed_out)?;
        result.map_err(|error| Failure::new(error.kind, self.endpoint.redact(&error.reason)))
    }

    pub(super) fn path(&self, key: &str) -> Result<Path, SinkError> {
        Path::parse(format!("{}{key}", self.prefix)).map_err(transient)
    }

    /// Reads up to 2 MiB from the start of `range`, without a timeout.
    pub(super) async fn read_range(
        &self,
        key: &str,
        range: Range<u64>,
    ) -> Result<Bytes, SinkError> {
        let range = range.start..range.end.min(range.start + MAX_RANGE_BYTES as u64);
        let bytes = self
            .store
            .objects
            .get_range(&self.path(key)?, range.clone())
            .await;
        let bytes = Some(bytes.map_err(failure)?);
        let complete = bytes.filter(|bytes| bytes.len() as u64 == range.end - range.start);
        complete.ok_or_else(|| {
            SinkError::new(FailureKind::NotFound, "the object is shorter than the file")
        })
    }
}

impl ObjectStore for Bucket {
    fn create<'a>(
        &'a self,
        key: &'a str,
        is_unique: bool,
        mut body: BoxStream<'static, io::Result<Bytes>>,
    ) -> BoxFuture<'a, Result<bool, Failure>> {
        Box::pin(async move {
            let path = self.path(key)?;
            // Only an optimization that avoids a useless upload. The write itself is conditional.
            if self
                .request(async { Ok(self.store.objects.head(&path).await.is_ok()) })
                .await?
            {
                return Ok(false);
            }
            let mut upload = self.store.upload(path.as_ref())?;
            while let Some(bytes) = body.try_next().await.map_err(transient)? {
                self.request(upload.write(&bytes)).await?;
            }
            self.request(upload.publish(is_unique)).await
        })
    }

    fn replace<'a>(
        &'a self,
        key: &'a str,
        mut body: BoxStream<'static, io::Result<Bytes>>,
    ) -> BoxFuture<'a, Result<(), Failure>> {
        Box::pin(async move {
            let mut upload = self.store.upload(self.path(key)?.as_ref())?;
            while let Some(bytes) = body.try_next().await.map_err(transient)? {
                self.request(upload.write(&bytes)).await?;
            }
            self.request(upload.replace()).await
        })
    }

    fn describe<'a>(&'a self, key: &'a str) -> BoxFuture<'a, Result<(u64, String), Failure>> {
        Box::pin(self.request(async move {
            let object = self
                .store
                .objects
                .head(&self.path(key)?)
                .await
                .map_err(failure)?;
            let version = object
                .e_tag
                .unwrap_or_else(|| object.last_modified.to_string());
            Ok((object.size, version))
        }))
    }

    fn read<'a>(
        &'a self,
        key: &'a str,
        range: Range<u64>,
    ) -> BoxFuture<'a, Result<Bytes, Failure>> {
        Box::pin(self.request(self.read_range(key, range)))
    }

    fn url(&self, key: &str) -> String {
        let mut url = self.store.service.clone();
        if let Ok(mut path) = url.path_segments_mut() {
            let folders = self.prefix.split_terminator('/');
            path.pop_if_empty()
                .push(&self.store.bucket)
                .extend(folders)
                .extend(key.split('/'));
        }
        url.into()
    }
}

impl std::fmt::Debug for Bucket {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Bucket({})", self.url(""))
    }
}
