//! The response of `GET /messages/events/partitions/{p}`.

use serde::Serialize;

use super::EventDocument;

/// A page of events from one partition, with the position of the next page.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[cfg_attr(test, schema(as = EventPage))]
#[serde(rename_all = "camelCase")]
pub(crate) struct EventPageDocument {
    pub(crate) partition: u16,
    pub(crate) events: Vec<EventDocument>,
    /// The sequence number at which to continue. Present even if the page is empty.
    pub(crate) next_sequence_number: u64,
    /// Path and query of the request for the next page.
    pub(crate) next: String,
}
