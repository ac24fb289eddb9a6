//! Events as a stream of server-sent events.
//!
//! The next page is read only after the previous one is written, so a slow reader holds at most one page. While no
//! replica responds, the stream stays open and retries. It ends at shutdown, at a failover, on unreadable data, or
//! when the caller's token is no longer valid.

use std::convert::Infallible;
use std::fmt::Write as _;
use std::time::Duration;

use actix_web::web::Bytes;
use futures::{Stream, stream};
use roost_actors::client::{
    EventFollower, EventPage, HubClient, HubError, ReadFrom, ReaderProgress,
};
use roost_model::PartitionId;
use tokio_util::sync::CancellationToken;

use crate::call::Caller;
use crate::dto::EventDocument;
use crate::error::ApiError;
use crate::{metrics, offload, reading};

/// The idle time after which a comment is sent: proxies drop silent connections.
const KEEP_ALIVE: Duration = Duration::from_secs(15);
/// The delay after which a client should reconnect.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// Follows one partition until shutdown.
pub(crate) struct EventSource {
    follower: EventFollower,
    /// The stream ends when this caller's token expires.
    caller: Caller,
    partition: PartitionId,
    shutdown: CancellationToken,
    state: State,
    /// Reports the reader's position for its consumer group's lag.
    progress: ReaderProgress,
    _open: metrics::GaugeGuard,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    Starting,
    Reading,
    Ended,
}

impl EventSource {
    pub(crate) fn new(
        hub: HubClient,
        caller: Caller,
        group: &str,
        partition: PartitionId,
        from: ReadFrom,
        max: usize,
        shutdown: CancellationToken,
    ) -> Self {
        let state = State::Starting;
        EventSource {
            progress: hub.track_reader(group, partition, from),
            follower: hub.follower(partition, from, max),
            caller,
            partition,
            shutdown,
            state,
            _open: metrics::stream_opened(),
        }
    }

    pub(crate) fn into_stream(self) -> impl Stream<Item = Result<Bytes, Infallible>> {
        stream::unfold(self, |mut source| async move {
            let text = source.next().await?;
            Some((Ok(Bytes::from(text)), source))
        })
    }

    /// Returns the next piece of the stream, `None` at its end.
    async fn next(&mut self) -> Option<String> {
        match self.state {
            State::Starting => {
                self.state = State::Reading;
                Some(format!("retry: {}\n\n", RETRY_DELAY.as_millis()))
            }
            State::Reading => {
                let shutdown = self.shutdown.clone();
                tokio::select! {
                    biased;
                    () = shutdown.cancelled() => None,
                    text = self.read() => Some(text),
                }
            }
            State::Ended => None,
        }
    }

    async fn read(&mut self) -> String {
        let read = self.follower.next_page(KEEP_ALIVE);
        match self.caller.while_authorized(read).await {
            Ok(Ok(page)) => self.page(page).await,
            Ok(Err(error)) => self.failed(error),
            Err(refusal) if !self.caller.is_at_primary() => {
                self.state = State::Ended;
                comment(&refusal.to_string())
            }
            // The caller was authenticated earlier, so the error may reveal why its credential is no longer valid.
            Err(refusal) => self.end(&ApiError::new(refusal.code(), refusal.to_string())),
        }
    }

    async fn page(&mut self, page: EventPage) -> String {
        self.progress.advance(page.next);
        if page.events.is_empty() {
            return comment("keep-alive");
        }
        let partition = self.partition;
        let size = reading::size(&page.events);
        let serialize = move || {
            let mut text = String::new();
            let mut events = page.events.iter();
            let decode_error = events.find_map(|stored| {
                let event = EventDocument::new(partition, stored);
                event.map(|event| write_event(&mut text, &event)).err()
            });
            Ok((text, decode_error))
        };
        match offload::run(size, serialize).await {
            Ok((text, None)) => text,
            Ok((text, Some(cause))) => text + &self.end(&ApiError::internal(cause)),
            Err(error) => self.end(&error),
        }
    }

    fn failed(&mut self, error: HubError) -> String {
        if error.is_transient() {
            return comment("the partition is temporarily unavailable");
        }
        self.end(&ApiError::from(error))
    }

    /// Ends the stream, and returns a final `error` event with the reason.
    fn end(&mut self, error: &ApiError) -> String {
        self.state = State::Ended;
        let partition = self.partition.get();
        let tracking = error.tracking().id();
        let hub = self.caller.hub_label();
        if error.code().status().is_server_error() {
            tracing::warn!(hub, partition, tracking, reason = %error, "event stream ended");
        } else {
            tracing::info!(hub, partition, tracking, reason = %error, "event stream ended");
        }
        format!("event: error\ndata: {}\n\n", error.body().to_json())
    }
}

fn comment(text: &str) -> String {
    format!(": {text}\n\n")
}

/// Appends an event. Compact JSON has no line breaks outside strings and escapes them inside, so one `data` line is
/// enough.
fn write_event(text: &mut String, event: &EventDocument) {
    let data = serde_json::to_string(event).unwrap_or_default();
    // Writing to a String can't fail.
    let _ = write!(text, "id: {}\ndata: {data}\n\n", event.sequence_number);
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::comment;

    #[test]
    fn a_comment_is_a_line_of_its_own() {
        assert_eq!(comment("keep-alive"), ": keep-alive\n\n");
    }

    #[test]
    fn json_never_breaks_the_data_line() {
        let value = Value::String("a\r\nb\u{2028}".to_owned());
        assert!(
            !serde_json::to_string(&value)
                .unwrap()
                .contains(['\r', '\n'])
        );
    }
}
