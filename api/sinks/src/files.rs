//! One file in an object store or a folder, streamed in parts and visible only when it is whole.

mod avro;
mod store;

use bytes::Bytes;
use futures::future::BoxFuture;
use object_store::buffered::BufWriter;
use object_store::path::Path;
use roost_actors::sink::{Destination, Sink, Verdict};
use roost_model::Timestamp;
use roost_model::routing::{Encoding, Endpoint, Failure, FailureKind, FileSettings, RoutedMessage};
use tokio::io::AsyncWriteExt as _;
use tokio::task::spawn_blocking;

use crate::RoutingConfig;
use crate::dial::Dialer;
use crate::failure::{describe, misconfigured, transient};
use crate::forms::{JsonRecord, write_json};
use avro::Container;
use store::Location;

/// A smaller file is one request. S3 wants at least 5 MiB in a part.
const PART_BYTES: usize = 8 << 20;

struct File {
    writer: BufWriter,
    /// None for JSON lines.
    avro: Option<Container>,
    bytes: u64,
}

pub(crate) fn check(endpoint: &Endpoint, config: &RoutingConfig) -> Result<(), String> {
    Location::of(endpoint, config).map(drop)
}

pub(crate) async fn create(
    to: &Destination,
    dialer: &Dialer,
    config: &RoutingConfig,
) -> Result<Box<dyn Sink>, Failure> {
    let location = Location::of(&to.endpoint, config).map_err(misconfigured)?;
    let path = Path::parse(location.prefix(&to.hub) + &to.file_name).map_err(transient)?;
    let store = location.open(&to.endpoint, dialer).await?;
    let avro = match FileSettings::of(&to.endpoint).encoding {
        Encoding::Json => None,
        encoding => Some(Container::new(
            &to.file_name,
            encoding == Encoding::AvroDeflate,
        )),
    };
    let mut file = File {
        writer: BufWriter::with_capacity(store, path, PART_BYTES).with_max_concurrency(1),
        avro,
        bytes: 0,
    };
    file.append(avro.map(|avro| avro.header()).unwrap_or_default())
        .await?;
    Ok(Box::new(file))
}

pub(crate) fn json_lines(messages: &[RoutedMessage]) -> Vec<u8> {
    messages.iter().fold(Vec::new(), |mut lines, message| {
        write_json(&mut lines, &JsonRecord::of(message));
        lines.push(b'\n');
        lines
    })
}

impl File {
    async fn append(&mut self, bytes: Vec<u8>) -> Result<(), Failure> {
        self.bytes += bytes.len() as u64;
        self.writer
            .put(Bytes::from(bytes))
            .await
            .map_err(|error| failure(&error))
    }
}

impl Sink for File {
    fn send<'a>(
        &'a mut self,
        messages: &'a [RoutedMessage],
        _: Timestamp,
    ) -> BoxFuture<'a, Result<Vec<Verdict>, Failure>> {
        Box::pin(async move {
            let (avro, page) = (self.avro, messages.to_vec());
            let encoded = spawn_blocking(move || {
                avro.map_or_else(|| json_lines(&page), |avro| avro.block(&page))
            });
            self.append(encoded.await.map_err(transient)?).await?;
            Ok(vec![Verdict::Accepted; messages.len()])
        })
    }

    fn file_bytes(&self) -> u64 {
        self.bytes
    }

    fn finish(&mut self) -> BoxFuture<'_, Result<(), Failure>> {
        Box::pin(async {
            let finished = self.writer.shutdown().await;
            finished.map_err(|error| {
                error
                    .downcast()
                    .map_or_else(transient, |error| failure(&error))
            })
        })
    }
}

/// S3, Azure and Google explain a refusal in XML, of which code and message are kept.
fn failure(error: &object_store::Error) -> Failure {
    let kind = match error {
        object_store::Error::NotFound { .. } => FailureKind::NotFound,
        object_store::Error::PermissionDenied { .. }
        | object_store::Error::Unauthenticated { .. } => FailureKind::Unauthorized,
        _ => FailureKind::Transient,
    };
    let text = describe(error);
    let element = |name: &str| Some(text.split_once(&format!("<{name}>"))?.1.split_once('<')?.0);
    match element("Code").zip(element("Message")) {
        Some((code, message)) => Failure::new(kind, format!("{code}: {message}")),
        None => Failure::new(kind, &text),
    }
}
