//! Streaming request bodies of any length, limited only by an idle timeout.

use std::io;
use std::time::Duration;

use actix_web::http::header;
use actix_web::web::{Bytes, Payload};
use futures::{Stream, StreamExt, TryStreamExt};
use roost_files::WriteError;
use roost_model::ByteSize;
use roost_service::FileBody;
use tokio::time::timeout;

use crate::call::{Call, Caller};
use crate::error::{ApiError, BlobCode, FileFailure};

/// The idle timeout of a body that is read into memory. The file store applies the same limit to streamed bodies.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);
/// The maximum number of bytes that are drained from a rejected body. No SDK sends more in one request.
const MAX_DISCARDED_BYTES: u64 = 256 << 20;
const DISCARD_TIMEOUT: Duration = Duration::from_secs(30);
const DISCARD_IDLE_TIMEOUT: Duration = Duration::from_secs(2);

pub(crate) struct StreamingBody {
    payload: Payload,
    length: Option<u64>,
    caller: Caller,
}

impl StreamingBody {
    pub(crate) fn take(call: &mut Call) -> Result<StreamingBody, ApiError> {
        let length = call.headers().get(header::CONTENT_LENGTH);
        Ok(StreamingBody {
            length: length.and_then(|value| value.to_str().ok()?.parse().ok()),
            caller: call.caller(),
            payload: call.take_payload()?,
        })
    }

    /// Returns the body as a stream for the file store. The stream fails if the caller loses its permission.
    pub(crate) fn stream(
        &mut self,
        md5: Option<[u8; 16]>,
    ) -> FileBody<impl Stream<Item = io::Result<Bytes>>> {
        let caller = &self.caller;
        let bytes = (&mut self.payload).map(move |bytes| {
            caller
                .revalidate()
                .map_err(|_| io::Error::other("the credentials are no longer valid"))?;
            bytes.map_err(|error| io::Error::other(error.to_string()))
        });
        FileBody {
            bytes,
            length: self.length,
            md5,
        }
    }

    /// Reads the whole body, and fails if it exceeds `limit` bytes.
    pub(crate) async fn read(&mut self, limit: u64) -> Result<Vec<u8>, FileFailure> {
        let too_large = || {
            let text = format!(
                "the body is too large: it must not exceed {}",
                ByteSize::new(limit)
            );
            FileFailure::new(BlobCode::RequestBodyTooLarge, text)
        };
        if self.length.is_some_and(|length| length > limit) {
            return Err(too_large());
        }
        let mut stream = self.stream(None).bytes;
        let mut all = Vec::new();
        loop {
            let next = timeout(IDLE_TIMEOUT, stream.try_next()).await;
            let next = next.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()));
            match next.map_err(WriteError::Body)? {
                None => return Ok(all),
                Some(bytes) if (all.len() + bytes.len()) as u64 > limit => return Err(too_large()),
                Some(bytes) => all.extend_from_slice(&bytes),
            }
        }
    }

    /// Drains the rest of a rejected body. Most clients send all of it before they read the response, and would
    /// otherwise report a broken connection instead of the error.
    pub(crate) async fn discard(mut self) {
        if self
            .length
            .is_some_and(|length| length > MAX_DISCARDED_BYTES)
        {
            return;
        }
        let mut discarded = 0;
        let discard = async {
            while discarded <= MAX_DISCARDED_BYTES
                && let Ok(Some(Ok(bytes))) =
                    timeout(DISCARD_IDLE_TIMEOUT, self.payload.next()).await
            {
                discarded += bytes.len() as u64;
            }
        };
        let _ = timeout(DISCARD_TIMEOUT, discard).await;
    }
}
