//! `/messages/events/merged`: the events of all partitions as one stream.

use std::collections::BTreeSet;
use std::time::Duration;

use roost_actors::client::StoredEvent;
use roost_admin::monitor::StreamPosition;
use roost_model::event::EventKind;
use roost_model::{PartitionId, RecordError};
use roost_monitor::{Batch, TelemetryFilter, TelemetryReader};

use super::merged::{self, Records};
use super::parameters::{Parameters, parse_by_name};
use crate::call::Call;
use crate::dto::EventDocument;
use crate::error::ApiError;
use crate::respond::HandlerResult;

/// Events of all partitions, the oldest first.
#[cfg(test)]
#[derive(Debug, serde::Serialize, utoipa::ToSchema)]
pub(crate) struct MergedEventPage {
    events: Vec<EventDocument>,
    #[serde(flatten)]
    position: StreamPosition,
}

/// Reads the events of all partitions as one stream, filtered at the server. Roost extension.
///
/// A request with `Accept: text/event-stream` gets server-sent events instead of a page. The id of each is a cursor,
/// and an event named `position` follows each batch. Without `rate` no retained event is skipped or repeated.
#[cfg_attr(test, utoipa::path(get, path = "/messages/events/merged", operation_id = "readMergedEvents",
    params(
        ("device" = Option<Vec<String>>, Query, description = "Only this device and its modules; may be repeated"),
        ("source" = Option<Vec<String>>, Query,
            description = "Only this `iothub-message-source`, such as `Telemetry`; may be repeated"),
        ("partition" = Option<Vec<u16>>, Query, description = "Only this partition; may be repeated"),
        ("text" = Option<String>, Query, description = "Only events whose body, or an application property as \
            `name=value`, contains this, in any case"),
        ("from" = Option<String>, Query,
            description = "Where to begin: `latest` (the default), `earliest`, or after a time in ISO 8601"),
        ("last" = Option<u64>, Query, minimum = 1, maximum = 1000, description = "Begin with this many of the newest \
            events that match; without `device`, among the last 5,000 of each partition"),
        ("cursor" = Option<String>, Query, description = "Resume from an earlier page or event, at any node"),
        ("rate" = Option<u64>, Query, minimum = 1, maximum = 10000,
            description = "At most this many events per second (the newest); the others are counted in `skipped`"),
        ("max" = Option<u64>, Query, minimum = 1, maximum = 1000,
            description = "At most this many events in a page; `last` or 100 by default"),
        ("wait" = Option<u64>, Query, maximum = 60,
            description = "Seconds that a page waits for an event when there is none; 0 by default"),
        ("Last-Event-ID" = Option<String>, Header, description = "A cursor that overrides the one in the query")),
    responses(
        (status = 200, content((MergedEventPage = "application/json"), (EventDocument = "text/event-stream"))),
        (status = 429), (status = 503))))]
pub(crate) async fn get(call: Call) -> HandlerResult {
    let parameters = Parameters::of(&call)?;
    let source = |given| {
        parse_by_name("source", given, EventKind::ALL, |value| {
            value.name().to_owned()
        })
    };
    let mut kinds: BTreeSet<_> = call
        .query
        .all("source")
        .map(source)
        .collect::<Result<_, _>>()?;
    kinds.extend(call.customers().map(|_| EventKind::Telemetry));
    let filter = TelemetryFilter {
        devices: parameters.devices.clone(),
        own: call.own.clone(),
        sources: Default::default(),
        partitions: call
            .query
            .all("partition")
            .map(partition)
            .collect::<Result<_, _>>()?,
        text: parameters.text.clone(),
    };
    let opening = call.monitor().telemetry_of_kinds(
        call.edge(),
        filter,
        kinds,
        &parameters.start,
        parameters.rate,
    );
    let reader = opening.await?;
    merged::serve(&call, reader, &parameters).await
}

fn partition(given: &str) -> Result<PartitionId, ApiError> {
    let number = given.parse().map(PartitionId);
    number.map_err(|_| ApiError::invalid("partition must be a valid partition number"))
}

impl Records for TelemetryReader {
    const FIELD: &'static str = "events";

    fn position(&mut self) -> StreamPosition {
        TelemetryReader::position(self)
    }

    async fn read(&mut self, max: usize, wait: Duration) -> Result<Batch<String>, ApiError> {
        let batch = self.next(max, wait).await?;
        batch.try_map(|event| {
            event
                .rendered(render)
                .map(str::to_owned)
                .map_err(ApiError::internal)
        })
    }
}

fn render(partition: PartitionId, stored: &StoredEvent) -> Result<String, RecordError> {
    let document = EventDocument::new(partition, stored)?;
    Ok(serde_json::to_string(&document).unwrap_or_default())
}
