//! Reads a response as server-sent events.

use std::time::Duration;

use futures::stream::{self, BoxStream};
use futures::{StreamExt as _, TryStreamExt as _};
use reqwest::Response;
use sse_stream::SseByteStream;

use super::{ServiceError, next_chunk};

/// The hub sends something every 15 seconds; a stream that is silent for longer than this is dead.
const IDLE_TIMEOUT: Duration = Duration::from_secs(45);

/// One event of a stream.
#[derive(Debug)]
pub(crate) struct ServerSentEvent {
    /// The type, or nothing if the stream gives none.
    pub(crate) name: String,
    pub(crate) data: String,
    pub(crate) id: Option<String>,
}

pub(crate) type EventStream = BoxStream<'static, Result<ServerSentEvent, sse_stream::Error>>;

/// Returns the events that have data. The stream ends after its first error.
pub(crate) fn read_events(response: Response) -> EventStream {
    let chunks = stream::try_unfold(response, |mut response| async move {
        let chunk = next_chunk(&mut response, IDLE_TIMEOUT).await?;
        Ok::<_, ServiceError>(chunk.map(|chunk| (chunk, response)))
    });
    let events = SseByteStream::new(chunks).try_filter_map(|block| {
        std::future::ready(Ok(block.data.map(|data| ServerSentEvent {
            name: block.event.unwrap_or_default(),
            data,
            id: block.id,
        })))
    });
    events.boxed()
}
