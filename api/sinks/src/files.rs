//! Writes one file to an object store, a folder or the hub's own store, streamed in parts and visible only when it is
//! complete.
//!
//! Files are never replaced. If the name exists and that file starts with the same bytes, the write is a no-op.
//! Otherwise the file is rewritten under a name that includes its digest.

mod avro;
mod blocking;
mod bucket;
mod client;
mod content;
mod folder;
mod object;
mod own;
mod parts;
mod probe;
mod renewal;
mod retry;
mod signer;
mod store;
mod turns;

use std::sync::Arc;

use futures::future::BoxFuture;
use roost_actors::HubClient;
use roost_actors::sink::{
    Confinement, Destination, ObjectStore, Report, Sink, SinkError, Step, Verdict,
};
use roost_model::Timestamp;
use roost_model::routing::{
    Encoding, Endpoint, EndpointType, FailureKind, FileSettings, RoutedMessage,
};
use tokio::task::spawn_blocking;

use crate::config::RoutingConfig;
use crate::dial::Dialer;
use crate::failure::transient;
use crate::invalid::InvalidSetting;
use crate::transport::Transport;
pub use blocking::BlockingBucket;
use content::{Content, Encoder};
use folder::StagedFile;
use object::Upload;
use own::HubFile;
use store::{Location, Store};

pub(crate) struct Settings {
    location: Location,
    encoding: Encoding,
}

struct File {
    name: String,
    /// `None` while the encoder runs on a blocking thread.
    encoder: Option<Encoder>,
    writer: Writer,
    /// The name, including the digest, under which to write the file again if another file has `name`.
    other_name: Option<String>,
}

enum Writer {
    Folder(StagedFile),
    Object(Upload),
    Hub(HubFile),
}

impl Settings {
    pub(crate) fn parse(
        endpoint: &Endpoint,
        config: &RoutingConfig,
    ) -> Result<Self, InvalidSetting> {
        Ok(Self {
            location: Location::parse(endpoint, config)?,
            encoding: FileSettings::of(endpoint).encoding,
        })
    }

    /// Opens the store as a destination for device uploads. Returns `None` unless it is an object store.
    pub(crate) fn open_bucket(
        self,
        endpoint: &Endpoint,
        dialer: &Dialer,
    ) -> Option<Result<Arc<dyn ObjectStore>, SinkError>> {
        let Store::Remote(remote) = self.location.store else {
            return None;
        };
        Some(remote.open(dialer).map(|store| {
            Arc::new(bucket::Bucket {
                store,
                prefix: self.location.prefix,
                endpoint: endpoint.clone(),
            }) as _
        }))
    }

    pub(crate) fn transport(&self) -> Transport {
        match &self.location.store {
            Store::Remote(remote) => remote.transport(),
            Store::Folder(_) | Store::Hub => Transport::default(),
        }
    }

    pub(crate) async fn probe(
        self,
        destination: &Destination,
        dialer: &Dialer,
        confinement: Option<&Confinement>,
        report: &mut Report,
    ) -> Result<(), SinkError> {
        let path = self.location.prefix + probe::FILE_NAME;
        match self.location.store {
            Store::Folder(root) => {
                let hub = destination.hub.to_string();
                let file = StagedFile::create(root, hub, path, confinement.cloned()).await?;
                // A full disk still has room for an empty file.
                file.write(vec![0; 64 << 10]).await?;
                report.pass(Step::Right, "this node can create a file in the folder");
            }
            Store::Remote(remote) if destination.kind == EndpointType::StorageContainers => {
                probe::container(&remote.open(dialer)?, &path, report).await?;
            }
            Store::Remote(remote) => probe::bucket(&remote.open(dialer)?, &path, report).await?,
            Store::Hub => {
                report.pass(Step::Target, "the hub stores these files itself");
                report.skip(Step::Message, "the quota of files applies only to a write");
            }
        }
        Ok(())
    }

    pub(crate) async fn create(
        self,
        destination: &Destination,
        dialer: &Dialer,
        confinement: Option<&Confinement>,
        hub: Option<HubClient>,
    ) -> Result<Box<dyn Sink>, SinkError> {
        let path = self.location.prefix + &destination.file_name;
        let writer = match self.location.store {
            Store::Folder(root) => Writer::Folder(
                StagedFile::create(
                    root,
                    destination.hub.to_string(),
                    path,
                    confinement.cloned(),
                )
                .await?,
            ),
            Store::Remote(remote) => Writer::Object(remote.open(dialer)?.upload(&path)?),
            Store::Hub => {
                let not_started =
                    || SinkError::new(FailureKind::InternalError, "the hub is starting");
                Writer::Hub(HubFile::create(hub.ok_or_else(not_started)?, &path)?)
            }
        };
        Ok(Box::new(File {
            name: destination.file_name.clone(),
            encoder: Some(Encoder::new(
                self.encoding,
                &content::name_with_digest(&destination.file_name, None),
            )),
            writer,
            other_name: None,
        }))
    }
}

impl File {
    /// Encodes on a blocking thread, and writes the result.
    async fn write(
        &mut self,
        encode: impl FnOnce(&mut Encoder) -> Vec<u8> + Send + 'static,
    ) -> Result<Content, SinkError> {
        let already_failed = || {
            SinkError::new(
                FailureKind::InternalError,
                "an earlier write to the file failed",
            )
        };
        let mut encoder = self.encoder.take().ok_or_else(already_failed)?;
        let encoded = spawn_blocking(move || (encode(&mut encoder), encoder)).await;
        let (bytes, encoder) = encoded.map_err(transient)?;
        match &mut self.writer {
            Writer::Folder(file) => file.write(bytes).await?,
            Writer::Object(upload) => upload.write(&bytes).await?,
            Writer::Hub(file) => file.write(bytes).await,
        }
        Ok(self.encoder.insert(encoder).content())
    }

    async fn publish(&mut self) -> Result<(), SinkError> {
        let content = self.write(Encoder::flush).await?;
        let other_name = content::name_with_digest(&self.name, Some(&content));
        // If the name contains the digest, an existing file has the same content. This matters with write-only
        // credentials, which cannot read the file to compare it.
        let is_named_by_content = other_name == self.name;
        let is_stored = match &mut self.writer {
            Writer::Folder(file) => {
                file.publish().await? || file.existing_starts_with(content).await?
            }
            Writer::Hub(file) => {
                file.publish().await? || file.existing_starts_with(&content).await?
            }
            Writer::Object(upload) => {
                upload.publish(is_named_by_content).await?
                    || upload
                        .existing_starts_with(&content)
                        .await?
                        .unwrap_or(is_named_by_content)
            }
        };
        if is_stored {
            return Ok(());
        }
        self.other_name = (!is_named_by_content).then_some(other_name);
        Err(SinkError::new(
            FailureKind::Transient,
            format!("another file has the name {}", self.name),
        ))
    }
}

impl Sink for File {
    fn send<'a>(
        &'a mut self,
        messages: &'a [RoutedMessage],
        _: Timestamp,
    ) -> BoxFuture<'a, Result<Vec<Verdict>, SinkError>> {
        Box::pin(async move {
            let page = messages.to_vec();
            self.write(move |encoder| encoder.encode(&page)).await?;
            Ok(vec![Verdict::Accepted; messages.len()])
        })
    }

    fn file_bytes(&self) -> u64 {
        self.encoder.as_ref().map_or(0, Encoder::bytes)
    }

    fn finish(&mut self) -> BoxFuture<'_, Result<(), SinkError>> {
        Box::pin(self.publish())
    }

    fn other_name(&self) -> Option<&str> {
        self.other_name.as_deref()
    }
}
