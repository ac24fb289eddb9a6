//! Checks each frame from a server with the hub's own bounded decoder before the client library sees it, because the
//! library recurses without a limit.

use std::io;
use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll, ready};

use bytes::{Buf as _, Bytes, BytesMut};
use roost_actors::sink::SinkError;
use roost_amqp::codec::{Decode as _, DecodeError, Reader, Value};
use roost_model::routing::FailureKind;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// The size of a protocol header, and of a frame without a body [2.3.1].
const HEADER_BYTES: usize = 8;
/// Maximum size of an incoming frame. A sending link receives only performatives, which are small.
const MAX_FRAME_BYTES: usize = 64 << 10;

#[derive(Debug, thiserror::Error)]
enum FrameError {
    #[error(
        "the server sent a frame of {0} bytes, expected {HEADER_BYTES} to {MAX_FRAME_BYTES}; it may not speak AMQP 1.0 here"
    )]
    Size(usize),
    #[error("the server sent a frame with an extended header")]
    Offset,
    #[error("the server sent a frame that cannot be decoded: {0}")]
    Body(DecodeError),
    #[error("the server sent a frame with unexpected data after the performative")]
    Payload,
}

/// Holds the frame error that closed the connection, because the client library discards it.
#[derive(Debug, Clone, Default)]
pub(super) struct FrameErrorSlot(Arc<OnceLock<String>>);

#[derive(Debug)]
pub(super) struct CheckedFrames<S> {
    stream: S,
    unchecked: BytesMut,
    checked: Bytes,
    frame_error: FrameErrorSlot,
}

impl FrameErrorSlot {
    /// Returns the recorded frame error if there is one, and `failure` otherwise.
    pub(super) fn or(&self, failure: SinkError) -> SinkError {
        (self.0.get()).map_or(failure, |reason| {
            SinkError::new(FailureKind::InternalError, reason)
        })
    }
}

impl<S> CheckedFrames<S> {
    pub(super) fn new(stream: S, frame_error: FrameErrorSlot) -> Self {
        Self {
            stream,
            unchecked: BytesMut::new(),
            checked: Bytes::new(),
            frame_error,
        }
    }

    /// Returns the next frame or protocol header, if it is complete.
    fn next_frame(&mut self) -> Result<Option<Bytes>, FrameError> {
        let Some(mut header) = self.unchecked.get(..HEADER_BYTES) else {
            return Ok(None);
        };
        if header.starts_with(b"AMQP") {
            return Ok(Some(self.unchecked.split_to(HEADER_BYTES).freeze()));
        }
        let size = header.get_u32() as usize;
        let offset = usize::from(header.get_u8()) * 4;
        if !(HEADER_BYTES..=MAX_FRAME_BYTES).contains(&size) {
            return Err(FrameError::Size(size));
        }
        if offset != HEADER_BYTES {
            return Err(FrameError::Offset);
        }
        if self.unchecked.len() < size {
            return Ok(None);
        }
        let frame = self.unchecked.split_to(size).freeze();
        let body = frame.slice(HEADER_BYTES..);
        if !body.is_empty() {
            let mut reader = Reader::new(&body);
            Value::decode(&mut reader).map_err(FrameError::Body)?;
            if reader.remaining() > 0 {
                return Err(FrameError::Payload);
            }
        }
        Ok(Some(frame))
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for CheckedFrames<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        while self.checked.is_empty() {
            match self.next_frame() {
                Ok(Some(frame)) => self.checked = frame,
                Ok(None) => {
                    let mut scratch = [0; 4096];
                    let mut read = ReadBuf::new(&mut scratch);
                    ready!(Pin::new(&mut self.stream).poll_read(context, &mut read))?;
                    if read.filled().is_empty() {
                        return Poll::Ready(Ok(()));
                    }
                    self.unchecked.extend_from_slice(read.filled());
                }
                Err(error) => {
                    self.frame_error.0.get_or_init(|| error.to_string());
                    return Poll::Ready(Err(io::Error::other(error.to_string())));
                }
            }
        }
        let count = self.checked.len().min(buffer.remaining());
        buffer.put_slice(&self.checked.split_to(count));
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for CheckedFrames<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
