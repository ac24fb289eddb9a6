//! `/admin/events`: the feed of operations.

use std::time::Duration;

use roost_admin::monitor::StreamPosition;
#[cfg(test)]
use roost_admin::monitor::{Operation, OperationPage};
use roost_model::feed::{Category, Severity};
use roost_model::{Actions, Permissions};
use roost_monitor::{Batch, FeedFilter, FeedReader};

use super::merged::{self, Records};
use super::parameters::{Parameters, parse_by_name};
use crate::call::Call;
use crate::error::ApiError;
use crate::respond::HandlerResult;

const LEVELS: [Severity; 3] = [Severity::Information, Severity::Warning, Severity::Error];

/// Reads the feed of operations of all nodes: connections, refusals, requests and operators' changes. Roost extension.
///
/// RegistryRead shows the categories `Connections`, `DeviceTelemetry` and `DeviceIdentityOperations`. `Routes`,
/// `Provisioning` and `Administrative` require all permissions, the others ServiceConnect as well.
///
/// A request with `Accept: text/event-stream` gets server-sent events instead of a page. The id of each is a cursor,
/// and an event named `position` follows each batch.
#[cfg_attr(test, utoipa::path(get, path = "/admin/events", operation_id = "readFeed",
    params(
        ("device" = Option<Vec<String>>, Query, description = "Only this device and its modules; may be repeated"),
        ("category" = Option<Vec<String>>, Query, description = "Only this category; may be repeated"),
        ("level" = Option<String>, Query, description = "The lowest level: `Information`, `Warning` or `Error`"),
        ("text" = Option<String>, Query, description = "Only records with a field that contains this, ignoring case"),
        ("from" = Option<String>, Query,
            description = "Where to begin: `latest` (the default), `earliest`, or after a time in ISO 8601"),
        ("last" = Option<u64>, Query, minimum = 1, maximum = 1000,
            description = "Begin with this many of the newest records that match"),
        ("cursor" = Option<String>, Query, description = "Resume from an earlier page or event, at any node"),
        ("rate" = Option<u64>, Query, minimum = 1, maximum = 10000,
            description = "At most this many records per second (the newest); the others are counted in `skipped`"),
        ("max" = Option<u64>, Query, minimum = 1, maximum = 1000,
            description = "At most this many records in a page; `last` or 100 by default"),
        ("wait" = Option<u64>, Query, maximum = 60,
            description = "Seconds that a page waits for a record when there is none; 0 by default"),
        ("Last-Event-ID" = Option<String>, Header, description = "A cursor that overrides the one in the query")),
    responses(
        (status = 200, content((OperationPage = "application/json"), (Operation = "text/event-stream"))),
        (status = 429))))]
pub(crate) async fn get(mut call: Call) -> HandlerResult {
    // The visible categories are chosen once, from all of the caller's permissions.
    call.rely_on(Actions::ALL);
    let parameters = Parameters::of(&call)?;
    let category = |given| {
        parse_by_name("category", given, &Category::ALL, |value| {
            format!("{value:?}")
        })
    };
    let level = |given| parse_by_name("level", given, &LEVELS, |value| format!("{value:?}"));
    let filter = FeedFilter {
        devices: parameters.devices.clone(),
        categories: call
            .query
            .all("category")
            .map(category)
            .collect::<Result<_, _>>()?,
        level: call.query.get("level")?.map(level).transpose()?,
        text: parameters.text.clone(),
    };
    let principal = call.principal.as_ref();
    let permissions = principal.map_or(Permissions::REGISTRY_READ, |principal| {
        principal.permissions
    });
    let opening = call.monitor().feed(
        call.edge(),
        permissions,
        filter,
        &parameters.start,
        parameters.rate,
    );
    let reader = opening.await?;
    merged::serve(&call, reader, &parameters).await
}

impl Records for FeedReader {
    const FIELD: &'static str = "operations";

    fn position(&mut self) -> StreamPosition {
        FeedReader::position(self)
    }

    async fn read(&mut self, max: usize, wait: Duration) -> Result<Batch<String>, ApiError> {
        let batch = self.next(max, wait).await;
        batch.try_map(|operation| serde_json::to_string(&operation).map_err(ApiError::internal))
    }
}
