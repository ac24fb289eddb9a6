//! A client of server-sent events.

use std::time::Duration;

use reqwest::{Method, Response};
use roost_harness::ServiceClient;
use serde_json::Value;

const EVENT_TIMEOUT: Duration = Duration::from_secs(90);

pub(super) struct EventStream {
    response: Response,
    unread: Vec<u8>,
    /// The id of the last event.
    pub(super) id: String,
}

impl EventStream {
    /// Opens the stream and waits for it to announce its starting position.
    pub(super) async fn open(client: &ServiceClient, path: &str, last_id: Option<&str>) -> Self {
        let mut request = client
            .authorized(Method::GET, path)
            .header("Accept", "text/event-stream");
        if let Some(id) = last_id {
            request = request.header("Last-Event-ID", id);
        }
        let response = request.timeout(EVENT_TIMEOUT * 10).send().await.unwrap();
        assert_eq!(response.status(), 200, "{path}");
        let mut stream = EventStream {
            response,
            unread: Vec::new(),
            id: String::new(),
        };
        assert_eq!(stream.event().await.0, "position");
        stream
    }

    /// The name and the data of the next event.
    pub(super) async fn event(&mut self) -> (String, Value) {
        loop {
            let Some(end) = self.unread.windows(2).position(|pair| pair == b"\n\n") else {
                let chunk = tokio::time::timeout(EVENT_TIMEOUT, self.response.chunk()).await;
                self.unread
                    .extend(chunk.unwrap().unwrap().expect("the stream stays open"));
                continue;
            };
            let block = String::from_utf8(self.unread.drain(..end + 2).collect()).unwrap();
            let field = |name| block.lines().find_map(|line| line.strip_prefix(name));
            if let Some(id) = field("id: ") {
                id.clone_into(&mut self.id);
            }
            if let Some(data) = field("data: ") {
                let name = field("event: ").unwrap_or("message");
                return (name.to_owned(), serde_json::from_str(data).unwrap());
            }
        }
    }

    /// The data of the next event with this name.
    pub(super) async fn next_named(&mut self, expected: &str) -> Value {
        let found = async {
            loop {
                let (name, data) = self.event().await;
                if name == expected {
                    return data;
                }
                assert_eq!(name, "position", "{data}");
            }
        };
        tokio::time::timeout(EVENT_TIMEOUT, found)
            .await
            .expect(expected)
    }

    pub(super) async fn record(&mut self) -> Value {
        self.next_named("message").await
    }
}
