//! A consumer group in responses.

use serde::Serialize;

/// A consumer group of the event stream.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[cfg_attr(test, schema(as = ConsumerGroup))]
pub(crate) struct ConsumerGroupDocument {
    pub(crate) name: String,
}
