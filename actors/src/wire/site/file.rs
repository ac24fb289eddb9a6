//! A file's export between two sites. Each chunk begins with a tag, because a lost block is found only after the
//! response has begun, and the standby must tell it from a broken connection.

use std::io;

use bytes::Bytes;
use futures::{Stream, StreamExt};

/// Bytes of the export follow the tag.
const DATA: u8 = 0;
/// No replica has the next bytes.
const LOST: u8 = 1;

/// Turns an export into the chunks of a response. Errors other than `NotFound` cut the response short.
pub fn encode(
    export: impl Stream<Item = io::Result<Bytes>>,
) -> impl Stream<Item = io::Result<Bytes>> {
    export.map(|item| match item {
        Ok(bytes) => Ok([&[DATA], &bytes[..]].concat().into()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Bytes::from_static(&[LOST])),
        Err(error) => Err(error),
    })
}

/// Reverses [`encode`]. An error has the kind `NotFound` only if the primary has lost a part of the file.
pub(crate) fn decode(
    chunks: impl Stream<Item = io::Result<Bytes>>,
) -> impl Stream<Item = io::Result<Bytes>> {
    chunks.map(|chunk| {
        let chunk = chunk.map_err(io::Error::other)?;
        match chunk.first() {
            Some(&DATA) => Ok(chunk.slice(1..)),
            Some(&LOST) => Err(io::ErrorKind::NotFound.into()),
            _ => Err(io::Error::other("the other site sent an unknown chunk")),
        }
    })
}

#[cfg(test)]
mod tests {
    use std::io::ErrorKind::{NotFound, Other};

    use futures::stream;

    use super::*;

    async fn receive(
        chunks: impl Stream<Item = io::Result<Bytes>>,
    ) -> Vec<Result<Bytes, io::ErrorKind>> {
        let items = decode(chunks).map(|item| item.map_err(|error| error.kind()));
        items.collect().await
    }

    #[tokio::test]
    async fn only_a_loss_at_the_primary_arrives_as_not_found() {
        let header = Bytes::from_static(b"header");
        for kind in [NotFound, Other] {
            let export = stream::iter([Ok(header.clone()), Err(kind.into())]);
            assert_eq!(
                receive(encode(export)).await,
                [Ok(header.clone()), Err(kind)]
            );
        }
        let broken = stream::iter([Err(NotFound.into())]);
        assert_eq!(receive(broken).await, [Err(Other)]);
    }
}
