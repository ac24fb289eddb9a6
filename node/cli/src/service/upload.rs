//! A request body that a blocking thread writes while it is sent.

use std::io::{self, BufWriter, Write};

use bytes::Bytes;
use reqwest::Body;
use tokio::sync::mpsc;

const CHUNK_BYTES: usize = 256 << 10;
const READ_AHEAD: usize = 4;

/// A blocking writer of a request body. The body ends when the writer is dropped.
#[derive(Debug)]
pub(crate) struct BodyWriter(mpsc::Sender<Bytes>);

/// Returns a buffered writer, and the body of what it writes.
pub(crate) fn body_pipe() -> (BufWriter<BodyWriter>, Body) {
    let (chunks, mut body) = mpsc::channel(READ_AHEAD);
    let body = futures::stream::poll_fn(move |context| {
        body.poll_recv(context)
            .map(|chunk| chunk.map(Ok::<_, io::Error>))
    });
    let writer = BufWriter::with_capacity(CHUNK_BYTES, BodyWriter(chunks));
    (writer, Body::wrap_stream(body))
}

impl BodyWriter {
    /// Returns whether the request has ended.
    pub(crate) fn is_closed(&self) -> bool {
        self.0.is_closed()
    }
}

impl Write for BodyWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let sent = self.0.blocking_send(Bytes::copy_from_slice(bytes));
        sent.map(|()| bytes.len())
            .map_err(|_| io::ErrorKind::BrokenPipe.into())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
