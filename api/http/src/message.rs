//! Device-to-cloud and cloud-to-device messages over HTTPS. A single message is sent as headers and a raw body, and a
//! batch as JSON.

mod batch;
mod devicebound;
mod property;
mod single;

use roost_model::{Event, Limits};

#[cfg(test)]
pub(crate) use batch::BatchItem;
pub(crate) use batch::{BATCH_CONTENT_TYPE, parse_batch};
pub(crate) use devicebound::{
    parse_devicebound, parse_devicebound_item, write_devicebound_headers,
};
pub(crate) use single::parse_single;

use crate::error::ApiError;
use roost_model::ErrorCode;

/// Errors: MessageTooLarge if the message exceeds the hub's size limit.
fn check_size(event: &Event, limits: &Limits) -> Result<(), ApiError> {
    let limit = limits.max_message_bytes;
    if event.size() > limit {
        let text = format!(
            "a message must have at most {limit} bytes, found {}",
            event.size()
        );
        return Err(ApiError::new(ErrorCode::MessageTooLarge, text));
    }
    Ok(())
}
