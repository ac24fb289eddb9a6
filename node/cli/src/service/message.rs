//! Cloud-to-device messages over the REST API.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use reqwest::Method;
use roost_model::DeviceId;
use serde::{Deserialize, Serialize, Serializer};
use serde_json::Value;

use super::client::REQUEST_TIMEOUT;
use super::{ServiceClient, ServiceError};

/// The content type of a batch. A message is sent as a batch of one, because headers would lose the case of property
/// names.
const BATCH: &str = "application/vnd.microsoft.iothub.json";

/// A message to be sent.
#[derive(Debug, Clone, Default)]
pub(crate) struct Draft {
    pub(crate) body: Vec<u8>,
    /// The properties by header name: `iothub-messageid`, `iothub-app-<name>`.
    pub(crate) properties: Vec<(String, String)>,
    /// `none`, `positive`, `negative` or `full`.
    pub(crate) ack: Option<String>,
}

/// A message in the batch format.
#[derive(Debug, Serialize)]
struct BatchItem<'a> {
    /// The body, in base64.
    body: String,
    #[serde(serialize_with = "in_order")]
    properties: &'a [(String, String)],
}

/// Serializes the pairs as a JSON object in their given order, which a [`Value`] would not preserve.
fn in_order<S: Serializer>(pairs: &[(String, String)], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_map(pairs.iter().map(|(name, value)| (name, value)))
}

/// The hub's receipt for an enqueued message.
#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Enqueued {
    pub(crate) sequence_number: u64,
    pub(crate) expiry_time_utc: String,
    pub(crate) waiting: u32,
}

/// The result of a purge.
#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Purged {
    pub(crate) total_messages_purged: u64,
}

/// A feedback batch that this caller has locked.
#[derive(Debug, Clone)]
pub(crate) struct Feedback {
    pub(crate) lock: String,
    pub(crate) records: Vec<Value>,
}

impl ServiceClient {
    /// Deletes the retained message of an MQTT topic.
    ///
    /// # Errors
    /// There is none, or the hub returns another error.
    pub(crate) async fn delete_retained(&self, topic: &str) -> Result<(), ServiceError> {
        let request = self.request(
            Method::DELETE,
            &["messages", "retained"],
            &[("topic", topic)],
        );
        self.send(request.timeout(super::client::REQUEST_TIMEOUT))
            .await
            .map(drop)
    }

    /// Sends a message to a device; durable when it returns.
    ///
    /// # Errors
    /// There is no such device, its queue is full, or the hub returns another error.
    pub(crate) async fn send_message(
        &self,
        device: &DeviceId,
        draft: &Draft,
    ) -> Result<Enqueued, ServiceError> {
        let item = BatchItem {
            body: STANDARD.encode(&draft.body),
            properties: &draft.properties,
        };
        let path = ["devices", device.as_str(), "messages", "devicebound"];
        let mut request = self
            .request(Method::POST, &path, &[])
            .header("Content-Type", BATCH)
            .timeout(REQUEST_TIMEOUT)
            .json(&[item]);
        if let Some(ack) = &draft.ack {
            request = request.header("iothub-ack", ack);
        }
        self.send(request).await?.json().await
    }

    /// Returns a page of the messages queued for a device (`queue`), or of its dead letters
    /// (`deadletters`).
    ///
    /// # Errors
    /// There is no such device, or the hub returns another error.
    pub(crate) async fn messages(
        &self,
        device: &DeviceId,
        collection: &str,
        after: Option<u64>,
    ) -> Result<Vec<Value>, ServiceError> {
        let path = ["devices", device.as_str(), "messages", collection];
        let after = after.map(|after| after.to_string());
        let query: Vec<_> = after
            .iter()
            .map(|after| ("after", after.as_str()))
            .collect();
        self.get(&path, &query).await?.json().await
    }

    /// Purges a device's queue.
    ///
    /// # Errors
    /// There is no such device, or the hub returns another error.
    pub(crate) async fn purge_messages(&self, device: &DeviceId) -> Result<Purged, ServiceError> {
        let path = ["devices", device.as_str(), "commands"];
        self.delete(&path).await?.json().await
    }

    /// Deletes one dead letter of a device, or all.
    ///
    /// # Errors
    /// There is no such device or dead letter, or the hub returns another error.
    pub(crate) async fn delete_dead_letters(
        &self,
        device: &DeviceId,
        sequence: Option<u64>,
    ) -> Result<(), ServiceError> {
        let sequence = sequence.map(|sequence| sequence.to_string());
        let mut path = vec!["devices", device.as_str(), "messages", "deadletters"];
        path.extend(sequence.as_deref());
        self.delete(&path).await.map(drop)
    }

    /// Puts a dead letter back into its queue.
    ///
    /// # Errors
    /// There is no such device or dead letter, or the hub returns another error.
    pub(crate) async fn resubmit_dead_letter(
        &self,
        device: &DeviceId,
        sequence: u64,
    ) -> Result<(), ServiceError> {
        let sequence = sequence.to_string();
        let path = [
            "devices",
            device.as_str(),
            "messages",
            "deadletters",
            &sequence,
            "resubmit",
        ];
        let request = self.request(Method::POST, &path, &[]);
        self.send(request.timeout(REQUEST_TIMEOUT)).await.map(drop)
    }

    /// Receives and locks the next feedback batch, if there is one.
    ///
    /// # Errors
    /// The hub rejects the request.
    pub(crate) async fn receive_feedback(&self) -> Result<Option<Feedback>, ServiceError> {
        let response = self
            .get(&["messages", "serviceBound", "feedback"], &[])
            .await?;
        let Some(lock) = response.header("etag") else {
            return Ok(None);
        };
        let lock = lock.trim_matches('"').to_owned();
        let records = response.json().await?;
        Ok(Some(Feedback { lock, records }))
    }

    /// Completes a feedback batch.
    ///
    /// # Errors
    /// The lock has expired, or the hub returns another error.
    pub(crate) async fn complete_feedback(&self, lock: &str) -> Result<(), ServiceError> {
        let path = ["messages", "serviceBound", "feedback", lock];
        self.delete(&path).await.map(drop)
    }
}
