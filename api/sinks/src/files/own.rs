//! A file in the hub's own store of files.

use std::io;

use bytes::Bytes;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use ring::digest::{Context, SHA256};
use roost_actors::{FileBody, FileError, HubClient};
use roost_model::file::{FileCondition, FileHeaders, FileName, FileRefusal};
use roost_model::routing::{Failure, FailureKind};
use tokio::sync::mpsc;
use tokio_util::task::AbortOnDropHandle;

use super::content::Content;
use crate::failure::transient;

/// Dropping it abandons a file that is not published.
pub(super) struct OwnFile {
    hub: HubClient,
    name: FileName,
    /// `None` ends the file.
    pieces: mpsc::Sender<Option<Bytes>>,
    stored: AbortOnDropHandle<Result<(), FileError>>,
}

impl OwnFile {
    pub(super) fn create(hub: HubClient, path: &str) -> Result<Self, Failure> {
        let name = FileName::parse(path).map_err(transient)?;
        let (pieces, mut received) = mpsc::channel(1);
        let bytes = stream::poll_fn(move |context| {
            received
                .poll_recv(context)
                .map(|piece: Option<Option<Bytes>>| match piece {
                    Some(piece) => piece.map(Ok),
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
        let stored = hub.spawn(async move {
            let put = client.put_file(target, body, FileHeaders::default(), FileCondition::Absent);
            Box::pin(put).await.map(drop)
        });
        Ok(Self {
            hub,
            name,
            pieces,
            stored: AbortOnDropHandle::new(stored),
        })
    }

    /// Appends `bytes`. Errors are reported by [`OwnFile::publish`].
    pub(super) async fn write(&mut self, bytes: Vec<u8>) {
        let _ = self.pieces.send(Some(bytes.into())).await;
    }

    /// Completes the file. Returns `false` if the name exists.
    pub(super) async fn publish(&mut self) -> Result<bool, Failure> {
        let _ = self.pieces.send(None).await;
        match (&mut self.stored).await.map_err(transient)? {
            Ok(()) => Ok(true),
            Err(FileError::Refused(FileRefusal::AlreadyExists)) => Ok(false),
            Err(error) => Err(transient(error)),
        }
    }

    pub(super) async fn existing_begins_with(
        &mut self,
        content: &Content,
    ) -> Result<bool, Failure> {
        let file = self.hub.file(&self.name).await.map_err(transient)?;
        let gone = || Failure::new(FailureKind::Transient, "the file was deleted meanwhile");
        let file = file.ok_or_else(gone)?;
        if file.content.size < content.bytes {
            return Ok(false);
        }
        let mut bytes = self
            .hub
            .read_file(&file, 0..content.bytes)
            .await
            .map_err(transient)?;
        let mut read = Context::new(&SHA256);
        while let Some(piece) = bytes.try_next().await.map_err(transient)? {
            read.update(&piece);
        }
        Ok(content.matches(read))
    }
}
