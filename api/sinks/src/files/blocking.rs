//! A blocking bucket client, which continuous backups use for their archive. It retries each request.

use std::io::{self, ErrorKind, Write};
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use futures::{FutureExt as _, TryStreamExt as _};
use object_store::{Error, ObjectMeta, ObjectStoreExt as _, PutMode};
use roost_actors::sink::ObjectStore as _;
use roost_actors::sink::SinkError;
use roost_model::routing::{Endpoint, Failure, FailureKind};
use tokio::runtime::Handle;

use super::bucket::Bucket;
use super::object::{Upload, failure};
use super::parts::PartSizes;
use super::renewal::Secrets;
use super::store::{Location, Store};
use crate::config::RoutingConfig;
use crate::dial::Dialer;

/// How much of an object's end is compared to recognize it.
const TAIL_BYTES: usize = 256;

/// A folder in an object store. Its requests block, so they must not be made in an async task.
#[derive(Debug)]
pub struct BlockingBucket {
    bucket: Bucket,
    secrets: Arc<Secrets>,
    runtime: Handle,
}

struct UploadWriter<'a> {
    bucket: &'a BlockingBucket,
    upload: Upload,
    size: u64,
    /// The last bytes written.
    tail: Vec<u8>,
}

impl BlockingBucket {
    /// Opens the store of `endpoint` on the current runtime. `folder` is empty or ends with a slash.
    ///
    /// Before each request to S3 or Azure, `renew` returns the endpoint with its current secrets, or `None` to keep
    /// the previous ones. An S3 endpoint's `token` is its session token.
    pub fn open(
        endpoint: Endpoint,
        folder: &str,
        renew: impl Fn() -> Option<Endpoint> + Send + Sync + 'static,
    ) -> io::Result<Self> {
        let config = RoutingConfig::default();
        let location = Location::parse(&endpoint, &config).map_err(io::Error::other)?;
        // Without a confinement, `Dialer::new` resolves no names and completes immediately.
        let dialer = Dialer::new(&config, None).now_or_never();
        let (Store::Remote(remote), Some(dialer)) = (location.store, dialer) else {
            return Err(io::Error::other("it is not an object store"));
        };
        let secrets = Arc::new(Secrets::new(endpoint.clone(), Box::new(renew)));
        let store = remote.open_for_archive(&dialer, Arc::clone(&secrets));
        Ok(Self {
            bucket: Bucket {
                store: store.map_err(io_error)?,
                prefix: location.prefix + folder,
                endpoint,
            },
            secrets,
            runtime: Handle::try_current().map_err(io::Error::other)?,
        })
    }

    /// Returns the URL of the folder, without secrets.
    pub fn url(&self) -> String {
        self.bucket.url("")
    }

    /// Passes the key and size of every object to `visit`.
    pub fn list(&self, mut visit: impl FnMut(&str, u64)) -> io::Result<()> {
        let folder = self.bucket.path("").map_err(io_error)?;
        let mut objects = self.bucket.store.objects.list(Some(&folder));
        while let Some(object) = self.wait(async { objects.try_next().await.map_err(failure) })? {
            if let Some(key) = self.key_of(&object) {
                visit(key, object.size);
            }
        }
        Ok(())
    }

    /// Returns the keys of the objects that are not in a subfolder.
    pub fn list_top_level(&self) -> io::Result<Vec<String>> {
        let listed = self.wait(async {
            let folder = self.bucket.path("")?;
            let objects = &self.bucket.store.objects;
            objects
                .list_with_delimiter(Some(&folder))
                .await
                .map_err(failure)
        })?;
        let keys = listed
            .objects
            .iter()
            .filter_map(|object| self.key_of(object));
        Ok(keys.map(str::to_owned).collect())
    }

    fn key_of<'a>(&self, object: &'a ObjectMeta) -> Option<&'a str> {
        let path: &str = object.location.as_ref();
        path.strip_prefix(self.bucket.prefix.as_str())
    }

    /// Returns the size of an object.
    pub fn size(&self, key: &str) -> io::Result<u64> {
        self.wait(async {
            let path = self.bucket.path(key)?;
            let object = self.bucket.store.objects.head(&path).await;
            Ok(object.map_err(failure)?.size)
        })
    }

    /// Reads up to 2 MiB from the start of `range`.
    pub fn read(&self, key: &str, range: Range<u64>) -> io::Result<Bytes> {
        self.wait(self.bucket.read_range(key, range))
    }

    /// Creates an object from the output of `write`, in parts that suit `expected_bytes`. Returns `false` if another
    /// object has the key.
    ///
    /// An object with the same size and the same last 256 bytes counts as this one, so a long one must end with a hash.
    pub fn create(
        &self,
        key: &str,
        expected_bytes: u64,
        write: impl FnOnce(&mut dyn Write) -> io::Result<()>,
    ) -> io::Result<bool> {
        let path = self.bucket.path(key).map_err(io_error)?;
        let upload = self.bucket.store.upload(path.as_ref());
        let upload = upload.map_err(io_error)?;
        let mut writer = UploadWriter {
            bucket: self,
            upload: upload.with_part_sizes(PartSizes::Expecting(expected_bytes)),
            size: 0,
            tail: Vec::new(),
        };
        write(&mut writer)?;
        match self.wait(writer.upload.publish(false)) {
            Ok(true) => Ok(true),
            // If the response to a successful attempt was lost, the store has refused the retry.
            Ok(false) => writer.is_stored(key),
            Err(_) if writer.upload.is_multipart() && writer.is_stored(key).unwrap_or(false) => {
                Ok(true)
            }
            Err(error) => Err(error),
        }
    }

    /// Like [`BlockingBucket::create`], but relies on the store alone to refuse a key that exists.
    pub fn put_if_absent(&self, key: &str, bytes: Vec<u8>) -> io::Result<bool> {
        self.wait(async {
            let path = self.bucket.path(key)?;
            let objects = &self.bucket.store.objects;
            match objects
                .put_opts(&path, bytes.into(), PutMode::Create.into())
                .await
            {
                Ok(_) => Ok(true),
                Err(Error::AlreadyExists { .. } | Error::Precondition { .. }) => Ok(false),
                Err(error) => Err(failure(error)),
            }
        })
    }

    /// Deletes an object, if it exists.
    pub fn delete(&self, key: &str) -> io::Result<()> {
        self.wait(async {
            let path = self.bucket.path(key)?;
            match self.bucket.store.objects.delete(&path).await {
                Ok(()) | Err(Error::NotFound { .. }) => Ok(()),
                Err(error) => Err(failure(error)),
            }
        })
    }

    /// Runs requests, whose attempts have their own timeouts.
    fn wait<T>(&self, request: impl Future<Output = Result<T, SinkError>>) -> io::Result<T> {
        self.runtime.block_on(request).map_err(|error| {
            let kind = match error.kind {
                FailureKind::NotFound => ErrorKind::NotFound,
                _ => ErrorKind::Other,
            };
            let reason = self.secrets.redact(&error.reason);
            io::Error::new(kind, Failure::new(error.kind, reason))
        })
    }
}

impl UploadWriter<'_> {
    /// Returns whether the stored object has the size and the end of what was written.
    fn is_stored(&self, key: &str) -> io::Result<bool> {
        if self.bucket.size(key)? != self.size {
            return Ok(false);
        }
        let range = self.size - self.tail.len() as u64..self.size;
        Ok(range.is_empty() || self.bucket.read(key, range)? == self.tail)
    }
}

impl Write for UploadWriter<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.bucket.wait(self.upload.write(bytes))?;
        self.size += bytes.len() as u64;
        self.tail
            .extend_from_slice(&bytes[bytes.len().saturating_sub(TAIL_BYTES)..]);
        self.tail
            .drain(..self.tail.len().saturating_sub(TAIL_BYTES));
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Wraps an error as a [`Failure`], the type by which the archive recognizes the errors of a store.
fn io_error(error: SinkError) -> io::Error {
    io::Error::other(Failure::from(error))
}
