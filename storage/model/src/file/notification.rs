//! Notifications of completed device uploads.

use bincode::{Decode, Encode};
use serde_json::{Value, json};

use super::{FileName, ObjectRef};
use crate::id::{DeviceId, HubName};
use crate::queue::Lock;
use crate::time::Timestamp;

/// A message in the hub's file notification queue.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct FileNotification {
    pub device: DeviceId,
    pub name: FileName,
    /// Set if the file is in an object store.
    pub object: Option<ObjectRef>,
    pub size: u64,
    pub modified_at: Timestamp,
    pub enqueued_at: Timestamp,
    pub expires_at: Timestamp,
    pub delivery_count: u8,
    pub lock: Option<Lock>,
}

impl FileNotification {
    /// The content type of its body.
    pub const CONTENT_TYPE: &str = "application/vnd.microsoft.iothub.filenotification.json";

    /// Returns whether a receiver has locked the notification.
    pub fn is_locked(&self, at: Timestamp) -> bool {
        self.lock.is_some_and(|lock| lock.is_valid(at))
    }

    /// Returns whether the notification is unlocked and has expired or reached `max_deliveries`.
    pub fn is_spent(&self, at: Timestamp, max_deliveries: u8) -> bool {
        !self.is_locked(at) && (self.expires_at <= at || self.delivery_count >= max_deliveries)
    }

    /// Returns the message body.
    pub fn to_json(&self, hub: &HubName) -> Value {
        let (uri, name) = match &self.object {
            Some(object) => (object.url.clone(), object.key.as_str()),
            None => (self.name.url(hub), self.name.as_str()),
        };
        // The Java SDK cannot parse this time if it has a fraction of a second.
        let modified_at = format!("{:.19}Z", self.modified_at.to_iso());
        json!({
            "deviceId": self.device.as_str(),
            "blobUri": uri,
            "blobName": name,
            "lastUpdatedTime": modified_at,
            "blobSizeInBytes": self.size,
            "enqueuedTimeUtc": self.enqueued_at.to_iso(),
        })
    }
}
