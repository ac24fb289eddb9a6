//! The response of `POST /devices/{id}/messages/devicebound`.

use roost_actors::client::EnqueuedMessage;
use serde::Serialize;

/// A message that was stored for a device.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[cfg_attr(test, schema(as = EnqueuedMessage))]
#[serde(rename_all = "camelCase")]
pub(crate) struct EnqueuedDocument {
    /// Unique among the messages of the device.
    sequence_number: u64,
    enqueued_time_utc: String,
    expiry_time_utc: String,
    /// The number of messages queued for the device, including this one.
    waiting: u32,
}

impl From<&EnqueuedMessage> for EnqueuedDocument {
    fn from(enqueued: &EnqueuedMessage) -> Self {
        EnqueuedDocument {
            sequence_number: enqueued.sequence,
            enqueued_time_utc: enqueued.enqueued_at.to_iso(),
            expiry_time_utc: enqueued.expires_at.to_iso(),
            waiting: enqueued.waiting,
        }
    }
}
