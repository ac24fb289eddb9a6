//! Splits the other site's response into its chunks.
//!
//! Each chunk is prefixed with its length (32 bits, little-endian). An empty chunk marks the response as complete.

use std::io;

use bytes::{Buf as _, Bytes, BytesMut};
use futures::{StreamExt as _, stream};
use reqwest::Response;
use roost_actors::sink::SiteBody;

use crate::failure::describe;

const MAX_CHUNK_BYTES: usize = 16 << 20;

struct ChunkReader {
    response: Response,
    buffer: BytesMut,
}

/// Returns the chunks before the empty one. The stream ends with an error if that chunk is missing.
pub(super) fn read(response: Response) -> SiteBody {
    let reader = ChunkReader {
        response,
        buffer: BytesMut::new(),
    };
    stream::try_unfold(reader, ChunkReader::next_chunk).boxed()
}

impl ChunkReader {
    async fn next_chunk(mut self) -> io::Result<Option<(Bytes, Self)>> {
        self.fill(size_of::<u32>()).await?;
        let length = self.buffer.get_u32_le() as usize;
        if length == 0 {
            // The connection returns to the pool only once the body has been read to its end.
            let _ = self.response.chunk().await;
            return Ok(None);
        }
        if length > MAX_CHUNK_BYTES {
            let reason = format!(
                "the other site sent a chunk of {length} bytes, but at most {MAX_CHUNK_BYTES} are allowed"
            );
            return Err(io::Error::new(io::ErrorKind::InvalidData, reason));
        }
        self.fill(length).await?;
        let chunk = self.buffer.split_to(length).freeze();
        Ok(Some((chunk, self)))
    }

    /// Reads until the buffer has at least `length` bytes.
    async fn fill(&mut self, length: usize) -> io::Result<()> {
        while self.buffer.len() < length {
            let cause = match self.response.chunk().await {
                Ok(Some(bytes)) => {
                    self.buffer.extend_from_slice(&bytes);
                    continue;
                }
                Ok(None) => "that site's log has the cause".to_owned(),
                Err(error) => describe(&error.without_url()),
            };
            let reason = format!("the response of the other site was cut short: {cause}");
            return Err(io::Error::new(io::ErrorKind::UnexpectedEof, reason));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BODY: &[u8] = b"\x02\0\0\0ab\x01\0\0\0c\0\0\0\0";

    /// Reads a body that arrives in pieces of `piece_size` bytes.
    async fn chunks(body: &'static [u8], piece_size: usize) -> Vec<io::Result<Bytes>> {
        let pieces = Vec::from_iter(body.chunks(piece_size).map(Ok::<_, io::Error>));
        let body = reqwest::Body::wrap_stream(stream::iter(pieces));
        read(http::Response::new(body).into()).collect().await
    }

    #[tokio::test]
    async fn chunks_keep_their_bounds_however_the_bytes_arrive() {
        for piece_size in 1..=BODY.len() {
            let chunks = chunks(BODY, piece_size).await.into_iter();
            assert_eq!(Vec::from_iter(chunks.map(Result::unwrap)), ["ab", "c"]);
        }
    }

    #[tokio::test]
    async fn a_response_without_its_empty_chunk_ends_with_an_error() {
        for length in 0..BODY.len() {
            let last = chunks(&BODY[..length], 3).await.pop().unwrap();
            assert_eq!(last.unwrap_err().kind(), io::ErrorKind::UnexpectedEof);
        }
    }

    #[tokio::test]
    async fn an_oversized_chunk_is_refused_before_it_is_read() {
        let last = chunks(b"\x01\0\0\x01", 4).await.pop().unwrap();
        assert_eq!(last.unwrap_err().kind(), io::ErrorKind::InvalidData);
    }
}
