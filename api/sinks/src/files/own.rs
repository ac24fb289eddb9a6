//! Writes a file to the hub's built-in file store (`hub://` endpoints).

use std::io;

use bytes::Bytes;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use ring::digest::{Context, SHA256};
use roost_actors::HubClient;
use roost_actors::sink::SinkError;
use roost_model::file::{FileCondition, FileHeaders, FileName, FileRefusal};
use roost_model::routing::FailureKind;
use roost_service::prelude::*;
use roost_service::{FileBody, FileError};
use tokio::sync::mpsc;
use tokio_util::task::AbortOnDropHandle;

use super::content::Content;
use crate::failure::transient;

/// A file being written. It is discarded if dropped before it is published.
pub(super) struct HubFile {
    hub: HubClient,
    name: FileName,
    /// Sends content to the upload task. Sending `None` marks the end of the file.
    chunks: mpsc::Sender<Option<Bytes>>,
    upload_task: AbortOnDropHandle<Result<(), FileError>>,
}

impl HubFile {
    pub(super) fn create(hub: HubClient, path: &str) -> Result<Self, SinkError> {
        let name = FileName::parse(path).map_err(transient)?;
        let (chunks, mut receiver) = mpsc::channel(1);
        let bytes = stream::poll_fn(move |context| {
            receiver
                .poll_recv(context)
                .map(|chunk: Option<Option<Bytes>>| match chunk {
                    Some(chunk) => chunk.map(Ok),
                    None => Some(Err(io::Error::other("the file was abandoned"))),
                })
        });
        let body = FileBody {
            bytes: bytes.fuse(),
            length: None,
            md5: None,
        };
        let client = hub.clone();
        let target = name.clone();
        let upload_task = hub.spawn(async move {
            let put = client.put_file(target, body, FileHeaders::default(), FileCondition::Absent);
            Box::pin(put).await.map(drop)
        });
        Ok(Self {
            hub,
            name,
            chunks,
            upload_task: AbortOnDropHandle::new(upload_task),
        })
    }

    /// Appends `bytes`. Errors are reported by [`HubFile::publish`].
    pub(super) async fn write(&mut self, bytes: Vec<u8>) {
        let _ = self.chunks.send(Some(bytes.into())).await;
    }

    /// Completes the file. Returns `false` if the name exists.
    pub(super) async fn publish(&mut self) -> Result<bool, SinkError> {
        let _ = self.chunks.send(None).await;
        match (&mut self.upload_task).await.map_err(transient)? {
            Ok(()) => Ok(true),
            Err(FileError::Refused(FileRefusal::AlreadyExists)) => Ok(false),
            Err(error) => Err(transient(error)),
        }
    }

    pub(super) async fn existing_starts_with(
        &mut self,
        content: &Content,
    ) -> Result<bool, SinkError> {
        let file = self.hub.file(&self.name).await.map_err(transient)?;
        let deleted = || {
            SinkError::new(
                FailureKind::Transient,
                "the file was deleted during the upload",
            )
        };
        let file = file.ok_or_else(deleted)?;
        if file.content.size < content.bytes {
            return Ok(false);
        }
        let mut bytes = self
            .hub
            .read_file(&file, 0..content.bytes)
            .await
            .map_err(transient)?;
        let mut hasher = Context::new(&SHA256);
        while let Some(chunk) = bytes.try_next().await.map_err(transient)? {
            hasher.update(&chunk);
        }
        Ok(content.matches(hasher))
    }
}
