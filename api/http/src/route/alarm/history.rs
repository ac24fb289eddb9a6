//! `/alarms/history`: the cleared alarms.

use roost_admin::alarm::AlarmPage;
use roost_model::alarm::HistoryPosition;
use roost_model::{PartitionId, Timestamp};
use roost_service::prelude::*;

use super::document;
use super::filter::Filter;
use crate::call::Call;
use crate::error::ApiError;
use crate::respond::{self, HandlerResult};

/// Lists cleared alarms, the most recently cleared first. Roost extension.
///
/// The list includes alarms of deleted rules and devices.
#[cfg_attr(test, utoipa::path(get, path = "/alarms/history", operation_id = "listAlarmHistory",
    params(
        ("rule" = Option<String>, Query, description = "Only the alarms of this rule"),
        ("device" = Option<String>, Query, description = "Only the alarms of this device"),
        ("devicePrefix" = Option<String>, Query, description = "Only those of the devices whose ids begin with this"),
        ("from" = Option<String>, Query, description = "Only the alarms cleared at or after this time"),
        ("to" = Option<String>, Query, description = "Only the alarms cleared before this time"),
        ("max" = Option<u64>, Query, minimum = 1, maximum = 1000, description = "At most this many; 100 by default"),
        ("cursor" = Option<String>, Query, description = "The cursor of the previous page")),
    responses((status = 200, body = AlarmPage), (status = 503))))]
pub(crate) async fn list(call: Call) -> HandlerResult {
    let filter = Filter::parse(&call.query)?;
    let from = call.query.time("from")?.unwrap_or(Timestamp::NEVER);
    let to = call.query.time("to")?;
    if to.is_some_and(|to| to < from) {
        return Err(ApiError::invalid("from must not be later than to"));
    }
    let end = to.map(|cleared_at| HistoryPosition {
        cleared_at,
        number: 0,
        partition: PartitionId(0),
    });
    let before = filter
        .position(parse_position)?
        .into_iter()
        .chain(end)
        .min();
    let device = filter.device.as_ref();
    let read = call.hub().alarm_history(
        filter.rule,
        (device, filter.device_prefix),
        call.customers(),
        before,
        filter.limit,
    );
    let (mut alarms, next) = read.await?;
    alarms.retain(|past| past.cleared_at >= from);
    let page = AlarmPage {
        cursor: next
            .filter(|next| next.cleared_at >= from)
            .map(|next| filter.cursor(&format_position(next))),
        alarms: alarms.into_iter().map(document::past_alarm).collect(),
        ..AlarmPage::default()
    };
    respond::document(&page)
}

fn format_position(position: HistoryPosition) -> String {
    let millis = position.cleared_at.as_millis();
    format!("{millis}/{}/{}", position.number, position.partition.0)
}

fn parse_position(text: &str) -> Option<HistoryPosition> {
    let (millis, rest) = text.split_once('/')?;
    let (number, partition) = rest.split_once('/')?;
    Some(HistoryPosition {
        cleared_at: Timestamp(millis.parse().ok()?),
        number: number.parse().ok()?,
        partition: PartitionId(partition.parse().ok()?),
    })
}
