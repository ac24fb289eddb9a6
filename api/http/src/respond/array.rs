//! JSON arrays that are serialized as the client reads them.

use std::io;

use actix_web::HttpResponse;
use actix_web::http::header;
use actix_web::web::Bytes;
use futures::{StreamExt as _, stream};
use serde::Serialize;

use super::{HandlerResult, json};
use crate::error::{ApiError, JSON};
use crate::offload;

/// Items are added to a chunk until it has at least this many bytes.
const CHUNK_BYTES: usize = 256 << 10;

/// Responds 200 with an array whose items are produced on a blocking thread. Only one chunk is buffered for a client
/// that stops reading.
///
/// An error after the first chunk aborts the response.
pub(crate) async fn array<T, I>(items: I) -> HandlerResult
where
    T: Serialize + 'static,
    I: Iterator<Item = Result<T, ApiError>> + Send + 'static,
{
    let (first, rest) = offload::always(move || chunk(items, true)).await?;
    if rest.is_none() {
        return Ok(json(first));
    }
    let rest = stream::try_unfold(rest, |rest: Option<I>| async move {
        let Some(items) = rest else {
            return Ok(None);
        };
        match offload::always(move || chunk(items, false)).await {
            Ok((bytes, rest)) => Ok(Some((Bytes::from(bytes), rest))),
            Err(error) => Err(io::Error::other(error.to_string())),
        }
    });
    let body = stream::iter([Ok::<_, io::Error>(Bytes::from(first))]).chain(rest);
    Ok(HttpResponse::Ok()
        .insert_header((header::CONTENT_TYPE, JSON))
        .streaming(body))
}

/// Serializes the next items. Also returns the iterator, unless the array has ended.
fn chunk<T, I>(mut items: I, is_first: bool) -> Result<(Vec<u8>, Option<I>), ApiError>
where
    T: Serialize,
    I: Iterator<Item = Result<T, ApiError>>,
{
    let mut bytes = Vec::from_iter(is_first.then_some(b'['));
    while bytes.len() < CHUNK_BYTES {
        let Some(item) = items.next() else {
            bytes.push(b']');
            return Ok((bytes, None));
        };
        if bytes != b"[" {
            bytes.push(b',');
        }
        serde_json::to_writer(&mut bytes, &item?).map_err(ApiError::internal)?;
    }
    Ok((bytes, Some(items)))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};

    use actix_web::body::to_bytes;

    use super::{CHUNK_BYTES, array};

    #[actix_web::test]
    async fn only_one_chunk_is_built_before_the_client_reads() {
        for count in 0..6_usize {
            let built = Arc::new(AtomicUsize::new(0));
            let counter = Arc::clone(&built);
            let items = (0..count).map(move |_| {
                counter.fetch_add(1, Ordering::SeqCst);
                Ok("a".repeat(CHUNK_BYTES / 2))
            });
            let response = array(items).await.unwrap();
            assert_eq!(built.load(Ordering::SeqCst), count.min(2));
            let body = to_bytes(response.into_body()).await.unwrap();
            let items: Vec<String> = serde_json::from_slice(&body).unwrap();
            assert_eq!(items.len(), count);
        }
    }
}
