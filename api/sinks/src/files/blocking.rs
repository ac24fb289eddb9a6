//! A blocking bucket client, which continuous backups use for their archive.

use std::io::{self, Write};
use std::ops::Range;

use bytes::Bytes;
use futures::{FutureExt as _, TryStreamExt as _};
use object_store::{Error, ObjectStoreExt as _, PutMode};
use roost_actors::sink::ObjectStore as _;
use roost_model::routing::{Endpoint, Failure};
use tokio::runtime::Handle;

use super::bucket::Bucket;
use super::object::{Upload, failure};
use super::store::{Location, Store};
use crate::config::RoutingConfig;
use crate::dial::Dialer;

/// A folder in an object store. Its requests block, so they must not be made in an async task.
#[doc(hidden)]
#[derive(Debug)]
pub struct BlockingBucket {
    bucket: Bucket,
    runtime: Handle,
}

struct UploadWriter<'a> {
    bucket: &'a BlockingBucket,
    upload: Upload,
}

impl BlockingBucket {
    /// Opens the store of `endpoint` on the current runtime. `folder` is empty or ends with a slash.
    pub fn open(endpoint: Endpoint, folder: &str) -> io::Result<Self> {
        let config = RoutingConfig::default();
        let location = Location::parse(&endpoint, &config).map_err(io::Error::other)?;
        // Without a confinement, `Dialer::new` resolves no names and completes immediately.
        let dialer = Dialer::new(&config, None).now_or_never();
        let (Store::Remote(remote), Some(dialer)) = (location.store, dialer) else {
            return Err(io::Error::other("it is not an object store"));
        };
        Ok(Self {
            bucket: Bucket {
                store: remote.open(&dialer).map_err(io::Error::other)?,
                prefix: location.prefix + folder,
                endpoint,
            },
            runtime: Handle::try_current().map_err(io::Error::other)?,
        })
    }

    /// Returns the URL of the folder, without secrets.
    pub fn url(&self) -> String {
        self.bucket.url("")
    }

    /// Passes the key and size of every object to `visit`.
    pub fn list(&self, mut visit: impl FnMut(&str, u64)) -> io::Result<()> {
        let folder = self.bucket.path("").map_err(io::Error::other)?;
        let mut objects = self.bucket.store.objects.list(Some(&folder));
        while let Some(object) = self.wait(async { objects.try_next().await.map_err(failure) })? {
            let path: &str = object.location.as_ref();
            if let Some(key) = path.strip_prefix(self.bucket.prefix.as_str()) {
                visit(key, object.size);
            }
        }
        Ok(())
    }

    /// Returns the size of an object.
    pub fn size(&self, key: &str) -> io::Result<u64> {
        self.wait(self.bucket.describe(key)).map(|(size, _)| size)
    }

    /// Reads up to 2 MiB from the start of `range`.
    pub fn read(&self, key: &str, range: Range<u64>) -> io::Result<Bytes> {
        self.wait(self.bucket.read(key, range))
    }

    /// Creates an object from the output of `write`. Returns `false` if the key exists.
    pub fn create(
        &self,
        key: &str,
        write: impl FnOnce(&mut dyn Write) -> io::Result<()>,
    ) -> io::Result<bool> {
        let path = self.bucket.path(key).map_err(io::Error::other)?;
        let upload = self.bucket.store.upload(path.as_ref());
        let mut writer = UploadWriter {
            bucket: self,
            upload: upload.map_err(io::Error::other)?,
        };
        write(&mut writer)?;
        self.wait(writer.upload.publish(false))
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

    /// Deletes an object.
    pub fn delete(&self, key: &str) -> io::Result<()> {
        self.wait(async {
            let path = self.bucket.path(key)?;
            self.bucket
                .store
                .objects
                .delete(&path)
                .await
                .map_err(failure)
        })
    }

    fn wait<T>(&self, request: impl Future<Output = Result<T, Failure>>) -> io::Result<T> {
        self.runtime
            .block_on(self.bucket.request(request))
            .map_err(io::Error::other)
    }
}

impl Write for UploadWriter<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.bucket.wait(self.upload.write(bytes))?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
