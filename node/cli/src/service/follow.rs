//! Follows a merged stream of server-sent events, and resumes it after a break.

use std::time::Duration;

use futures::StreamExt as _;
use futures::stream;
use tokio::time::sleep;

use super::sse::{EventStream, ServerSentEvent, read_events};
use super::{ServiceClient, ServiceError};

/// The delay between reconnection attempts.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Follows one stream indefinitely, reconnecting to any node that responds.
pub(crate) struct Follower {
    client: ServiceClient,
    path: &'static [&'static str],
    query: Vec<(&'static str, String)>,
    /// The id of the last event that was returned.
    cursor: Option<String>,
    events: EventStream,
}

impl Follower {
    pub(crate) fn new(
        client: ServiceClient,
        path: &'static [&'static str],
        query: Vec<(&'static str, String)>,
        cursor: Option<String>,
    ) -> Self {
        Follower {
            client,
            path,
            query,
            cursor,
            events: stream::empty().boxed(),
        }
    }

    /// Returns the position from which another reader can resume.
    pub(crate) fn cursor(&self) -> Option<&str> {
        self.cursor.as_deref()
    }

    /// Opens the stream at the cursor, without retrying.
    ///
    /// # Errors
    /// The hub is unreachable or rejects the request.
    pub(crate) async fn open(&mut self) -> Result<(), ServiceError> {
        let pairs = self
            .query
            .iter()
            .map(|(name, value)| (*name, value.as_str()));
        let cursor = self.cursor.as_deref().map(|cursor| ("cursor", cursor));
        let query: Vec<_> = pairs.chain(cursor).collect();
        let response = self.client.stream(self.path, &query).await?;
        self.events = read_events(response);
        Ok(())
    }

    /// Returns the next record, or the next event named `position`.
    ///
    /// # Errors
    /// The hub returns a permanent error.
    pub(crate) async fn next(&mut self) -> Result<ServerSentEvent, ServiceError> {
        loop {
            match self.events.next().await {
                Some(Ok(event)) if event.name == "error" => {
                    let reason = ServiceError::from_event(&event.data);
                    if !reason.is_transient() && !has_expired(&reason) {
                        return Err(reason);
                    }
                }
                Some(Ok(event)) => {
                    self.cursor = event.id.clone().or(self.cursor.take());
                    return Ok(event);
                }
                Some(Err(_)) | None => self.reopen().await?,
            }
        }
    }

    async fn reopen(&mut self) -> Result<(), ServiceError> {
        sleep(RETRY_INTERVAL).await;
        match self.open().await {
            Err(error) if !error.is_transient() => Err(error),
            _ => Ok(()),
        }
    }
}

/// Returns whether a stream ended with 401. Reconnecting uses a new token, and fails immediately if the key is revoked.
pub(crate) fn has_expired(reason: &ServiceError) -> bool {
    matches!(reason, ServiceError::Refused(refusal) if refusal.status.as_u16() == 401)
}

#[cfg(test)]
mod tests {
    use super::{ServiceError, has_expired};

    #[test]
    fn a_stream_is_reopened_after_its_token_expires() {
        let is_expiry = |code: u32| {
            let body = format!(r#"{{"Message":"ErrorCode:X;x","errorCode":{code}}}"#);
            has_expired(&ServiceError::from_event(&body))
        };
        assert!(is_expiry(401_003));
        assert!(!is_expiry(404_001));
        assert!(!is_expiry(400_004));
    }
}
