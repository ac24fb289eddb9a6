//! Reads and writes the files of import and export jobs, in a Blob container or in the hub's own file store.

use std::io;

use bytes::Bytes;
use futures::stream::BoxStream;
use futures::{StreamExt as _, TryStreamExt as _};
use roost_model::file::{FileCondition, FileHeaders, FileName};
use roost_model::job::Container;
use roost_model::routing::{EndpointKind, Failure, Secret};

use crate::client::{FileBody, HubClient};

/// A file that is being read. Its stream fails if the file changes meanwhile.
pub struct ContainerFile {
    pub size: u64,
    /// An opaque tag that changes whenever the content does.
    pub version: String,
    pub bytes: BoxStream<'static, io::Result<Bytes>>,
}

impl HubClient {
    /// # Errors
    /// The store's error, with the container's signature removed.
    pub async fn read_container(&self, url: &Secret, name: &str) -> io::Result<ContainerFile> {
        let endpoint = match self.container(url)? {
            Container::Blob(endpoint) => endpoint,
            Container::Own(folder) => {
                let name = FileName::parse(&(folder + name)).map_err(io::Error::other)?;
                let file = self.file(&name).await.map_err(io::Error::other)?;
                let file =
                    file.ok_or_else(|| io::Error::other(format!("the hub has no file {name}")))?;
                let bytes = self.read_file(&file, 0..file.content.size).await;
                return Ok(ContainerFile {
                    size: file.content.size,
                    version: file.etag.to_string(),
                    bytes: bytes.map_err(io::Error::other)?,
                });
            }
        };
        let store = self
            .context
            .open_object_store(EndpointKind::StorageContainers, &endpoint);
        let store = store.await.map_err(reason)?;
        let (size, version) = store.describe(name).await.map_err(reason)?;
        let source = (store, name.to_owned(), version.clone());
        let pieces = futures::stream::try_unfold(0, move |offset| {
            let (store, name, version) = source.clone();
            async move {
                if offset == size {
                    return Ok(None);
                }
                let piece = store.read(&name, offset..size).await.map_err(reason)?;
                if store.describe(&name).await.map_err(reason)?.1 != version {
                    return Err(io::Error::other("it has changed while it was read"));
                }
                let next = offset + piece.len() as u64;
                Ok(Some((piece, next)))
            }
        });
        Ok(ContainerFile {
            size,
            version,
            bytes: pieces.into_stream().boxed(),
        })
    }

    /// Atomically creates or replaces a file.
    ///
    /// # Errors
    /// As [`HubClient::read_container`]; `bytes` fails.
    pub async fn write_container(
        &self,
        url: &Secret,
        name: &str,
        bytes: BoxStream<'static, io::Result<Bytes>>,
    ) -> io::Result<()> {
        match self.container(url)? {
            Container::Own(folder) => {
                let name = FileName::parse(&(folder + name)).map_err(io::Error::other)?;
                let body = FileBody {
                    bytes: bytes.fuse(),
                    length: None,
                    md5: None,
                };
                let put = self.put_file(name, body, FileHeaders::default(), FileCondition::None);
                Box::pin(put).await.map(drop).map_err(io::Error::other)
            }
            Container::Blob(endpoint) => {
                let store = self
                    .context
                    .open_object_store(EndpointKind::StorageContainers, &endpoint);
                let store = store.await.map_err(reason)?;
                store.replace(name, bytes).await.map_err(reason)
            }
        }
    }

    fn container(&self, url: &Secret) -> io::Result<Container> {
        let (hub, _) = self.configuration().map_err(io::Error::other)?;
        Container::parse(url.expose(), &hub).map_err(io::Error::other)
    }
}

impl std::fmt::Debug for ContainerFile {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "ContainerFile({}, {} bytes)", self.version, self.size)
    }
}

fn reason(failure: Failure) -> io::Error {
    io::Error::other(failure.reason)
}
