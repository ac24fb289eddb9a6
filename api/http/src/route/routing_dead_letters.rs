//! `/admin/routing/endpoints/{name}/…`: skips events, and lists and resends dead letters.

use roost_admin::EndpointDeadLetters;
use roost_model::{PartitionId, SequenceNumber};
use roost_service::prelude::*;

use super::routing_health::dead_letter;
use crate::audit::Record;
use crate::call::Call;
use crate::error::{ApiError, Code};
use crate::respond::{self, HandlerResult};

/// Dead-letters a pending event, so that the endpoint continues with the next one. Roost extension.
#[cfg_attr(test, utoipa::path(post, path = "/admin/routing/endpoints/{name}/skip", operation_id = "skipRoutedEvent",
    params(("event" = String, Query, description = "Partition and sequence number, as in 2-1041")),
    responses((status = 204, description = "The event was dead-lettered"), (status = 409), (status = 503))))]
pub(crate) async fn skip(call: Call) -> HandlerResult {
    let (partition, sequence) =
        event(&call, "event")?.ok_or_else(|| ApiError::missing("`event` is missing"))?;
    Record::set_details(&call.request, &format!("{partition}-{sequence}"));
    call.hub()
        .skip_routed_event(call.params.get("name"), partition, sequence)
        .await?;
    respond::no_content()
}

/// Lists an endpoint's dead letters whose events are still retained. Roost extension.
#[cfg_attr(test, utoipa::path(get, path = "/admin/routing/endpoints/{name}/deadLetters",
    operation_id = "listEndpointDeadLetters",
    params(("from" = Option<String>, Query, description = "`next` of the previous page")),
    responses((status = 200, body = EndpointDeadLetters), (status = 409), (status = 503))))]
pub(crate) async fn list(call: Call) -> HandlerResult {
    let from = event(&call, "from")?.unwrap_or((PartitionId(0), SequenceNumber::FIRST));
    let Some((partition, page)) = call
        .hub()
        .routed_dead_letters(call.params.get("name"), from)
        .await?
    else {
        return respond::document(&EndpointDeadLetters::default());
    };
    respond::document(&EndpointDeadLetters {
        next: page
            .last()
            .map(|last| format!("{partition}-{}", last.sequence.next())),
        value: page
            .into_iter()
            .map(|letter| dead_letter(partition.get().into(), letter))
            .collect(),
    })
}

/// Resends an endpoint's dead letters. Each is removed from the list once it is delivered. Roost extension.
#[cfg_attr(test, utoipa::path(post, path = "/admin/routing/endpoints/{name}/deadLetters/resend",
    operation_id = "resendEndpointDeadLetters",
    params(("event" = Option<String>, Query, description = "One dead letter, such as 2-1041; all if absent")),
    responses(
        (status = 204, description = "They are being sent"),
        (status = 404, description = "There is no such dead letter"),
        (status = 409), (status = 503))))]
pub(crate) async fn resend(call: Call) -> HandlerResult {
    let name = call.params.get("name");
    let event = event(&call, "event")?;
    if call.hub().resend_routed_dead_letters(name, event).await? {
        return respond::no_content();
    }
    let which = event.map_or_else(String::new, |(partition, sequence)| {
        format!(" {partition}-{sequence}")
    });
    Err(ApiError::new(
        Code::NOT_FOUND,
        format!("the endpoint {name:.64} has no dead letter{which}"),
    ))
}

fn event(
    call: &Call,
    parameter: &'static str,
) -> Result<Option<(PartitionId, SequenceNumber)>, ApiError> {
    let invalid = || {
        ApiError::invalid(format!(
            "invalid `{parameter}`: expected partition and sequence number, as in 2-1041"
        ))
    };
    let given = call.query.get(parameter)?;
    given
        .map(|text| parse_event(text).ok_or_else(invalid))
        .transpose()
}

/// Parses `{partition}-{sequence}`.
pub(super) fn parse_event(text: &str) -> Option<(PartitionId, SequenceNumber)> {
    let (partition, sequence) = text.split_once('-')?;
    Some((
        PartitionId(partition.parse().ok()?),
        SequenceNumber(sequence.parse().ok()?),
    ))
}
