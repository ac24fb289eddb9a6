//! Writes the body of a [`CopyStep`](roost_admin::standby::CopyStep) while it is sent.

use std::io::{self, Write};

use bytes::Bytes;
use reqwest::Body;
use roost_admin::standby::PrimarySite;
use tokio::sync::mpsc;

const READ_AHEAD: usize = 4;
/// The largest chunk into which a record or a base is cut.
pub(super) const CHUNK_BYTES: usize = 256 << 10;

/// The body ends when all clones are dropped. Its [`Write`] blocks.
#[derive(Clone)]
pub(super) struct Upload(mpsc::Sender<Bytes>);

impl Upload {
    /// Returns a body that begins with `site`.
    pub(super) fn begin(site: &PrimarySite) -> anyhow::Result<(Self, Body)> {
        let (chunks, mut body) = mpsc::channel(READ_AHEAD);
        chunks.try_send(Bytes::from(format!("{}\n", serde_json::to_string(site)?)))?;
        let body = futures::stream::poll_fn(move |context| {
            body.poll_recv(context)
                .map(|chunk| chunk.map(Ok::<_, io::Error>))
        });
        Ok((Self(chunks), Body::wrap_stream(body)))
    }

    pub(super) async fn send(&self, chunk: &[u8]) -> anyhow::Result<()> {
        Ok(self.0.send(with_length(chunk)).await?)
    }

    pub(super) async fn end_part(&self) -> anyhow::Result<()> {
        self.send(&[]).await
    }

    /// Returns whether the request has ended.
    pub(super) fn is_closed(&self) -> bool {
        self.0.is_closed()
    }
}

impl Write for Upload {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let Some(chunk) = bytes.chunks(CHUNK_BYTES).next() else {
            return Ok(0);
        };
        let sent = self.0.blocking_send(with_length(chunk));
        sent.map(|()| chunk.len())
            .map_err(|_| io::ErrorKind::BrokenPipe.into())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn with_length(chunk: &[u8]) -> Bytes {
    [&(chunk.len() as u32).to_le_bytes()[..], chunk]
        .concat()
        .into()
}
