//! Frames: a big-endian length of four bytes, and then the content.

use std::io::{self, ErrorKind};
use std::time::{Duration, Instant};

use bytes::{Buf as _, Bytes, BytesMut};
use kafka_protocol::messages::ApiKey;
use roost_edge::TimeSlice;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, BufWriter};
use tokio::time::timeout;

use crate::error::ConnectionError;
use crate::response::Response;

/// The maximum size of a request before authentication.
pub(crate) const MAX_ANONYMOUS_BYTES: usize = 16 << 10;
/// The maximum size of a request with a client's own data: 1 MiB of records, assignments or the metadata of commits, and
/// the fields around them.
pub(crate) const MAX_REQUEST_BYTES: usize = (1024 + 64) << 10;
/// The maximum size of any other request. The decoder may reserve an array element for each byte.
const MAX_LISTS_BYTES: usize = 256 << 10;

const LENGTH_BYTES: usize = 4;
const READ_BYTES: usize = 4 << 10;
const WRITE_BYTES: usize = 64 << 10;
/// How long a client may take to read [`WRITE_BYTES`] of a response.
const STALL_TIMEOUT: Duration = Duration::from_secs(120);

/// A stream of frames.
pub(crate) struct Frames<S> {
    stream: BufWriter<S>,
    input: BytesMut,
}

impl<S: AsyncRead + AsyncWrite + Unpin> Frames<S> {
    pub(crate) fn new(stream: S) -> Self {
        Self {
            stream: BufWriter::new(stream),
            input: BytesMut::new(),
        }
    }

    /// Returns the content of the next frame, which may have up to `limit` bytes. Cancel-safe.
    pub(crate) async fn read(&mut self, limit: usize) -> Result<Bytes, ConnectionError> {
        // A client that pipelines requests must not occupy the thread.
        if !self.input.is_empty() {
            tokio::task::yield_now().await;
        }
        loop {
            if let Some(prefix) = self.input.first_chunk::<LENGTH_BYTES>() {
                let length = u32::from_be_bytes(*prefix);
                if length as usize > limit {
                    return Err(ConnectionError::FrameSize { length, limit });
                }
                if self.input.len() >= LENGTH_BYTES + length as usize {
                    self.input.advance(LENGTH_BYTES);
                    return Ok(self.input.split_to(length as usize).freeze());
                }
            }
            self.fill().await?;
        }
    }

    /// Resolves when the client closes the connection, unless its pipelined requests fill the buffer first. Cancel-safe.
    pub(crate) async fn closed(&mut self) -> io::Error {
        while self.input.len() < MAX_REQUEST_BYTES {
            if let Err(error) = self.fill().await {
                return error;
            }
        }
        std::future::pending().await
    }

    /// Writes a frame, and frees each part once it is written.
    pub(crate) async fn write(&mut self, response: Response) -> Result<(), ConnectionError> {
        let length: usize = response.iter().map(Bytes::len).sum();
        unless_stalled(self.stream.write_u32(length as u32)).await?;
        let mut slice = TimeSlice::default();
        for part in response {
            for piece in part.chunks(WRITE_BYTES) {
                let started = Instant::now();
                unless_stalled(self.stream.write_all(piece)).await?;
                slice.spend(started.elapsed()).await;
            }
        }
        unless_stalled(self.stream.flush()).await
    }

    /// Closes the stream, in an orderly way if that needs no waiting.
    pub(crate) async fn close(&mut self) {
        let _ = timeout(Duration::ZERO, self.stream.get_mut().shutdown()).await;
    }

    async fn fill(&mut self) -> io::Result<()> {
        self.input.reserve(READ_BYTES);
        match self.stream.read_buf(&mut self.input).await? {
            0 => Err(ErrorKind::UnexpectedEof.into()),
            _ => Ok(()),
        }
    }
}

/// Refuses a frame that is too large for its API.
pub(crate) fn check_size(frame: &[u8]) -> Result<(), ConnectionError> {
    use ApiKey::{JoinGroup, OffsetCommit, Produce, SyncGroup};
    let api = frame
        .first_chunk()
        .map(|key| ApiKey::try_from(i16::from_be_bytes(*key)));
    if frame.len() <= MAX_LISTS_BYTES
        || matches!(
            api,
            Some(Ok(Produce | OffsetCommit | JoinGroup | SyncGroup))
        )
    {
        return Ok(());
    }
    Err(ConnectionError::FrameSize {
        length: frame.len() as u32,
        limit: MAX_LISTS_BYTES,
    })
}

async fn unless_stalled(
    write: impl Future<Output = io::Result<()>>,
) -> Result<(), ConnectionError> {
    let written = timeout(STALL_TIMEOUT, write).await;
    Ok(written.map_err(|_| ConnectionError::Stalled)??)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn pipelined_frames_are_kept_and_read_up_to_the_limit() {
        let (client, server) = tokio::io::duplex(64);
        let (mut client, mut server) = (Frames::new(client), Frames::new(server));
        for parts in [2, 3] {
            client
                .write(vec![Bytes::from_static(b"a"); parts])
                .await
                .unwrap();
        }
        client.close().await;
        assert_eq!(server.closed().await.kind(), ErrorKind::UnexpectedEof);
        assert_eq!(server.read(2).await.unwrap(), "aa");
        assert!(matches!(
            server.read(2).await,
            Err(ConnectionError::FrameSize { length: 3, .. })
        ));
    }

    #[tokio::test(start_paused = true)]
    async fn a_response_that_is_not_read_times_out() {
        let (_client, server) = tokio::io::duplex(1);
        let written = Frames::new(server).write(Response::new()).await;
        assert!(matches!(written, Err(ConnectionError::Stalled)));
    }
}
