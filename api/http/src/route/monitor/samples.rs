//! `/admin/overview/history`: the hub's main statistics over the last day.

use roost_actors::HubSample;
use roost_model::{Action, Timestamp};
use roost_monitor::DiagnosticsExt as _;
use serde::Serialize;

use crate::call::Call;
use crate::respond::{self, HandlerResult};

/// The samples that running nodes have taken.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(rename_all = "camelCase")]
pub(crate) struct OverviewHistory {
    /// The oldest first: one per minute, and one per ten seconds for the last ten minutes.
    samples: Vec<OverviewSample>,
}

/// The statistics at one time. Unknown numbers are null.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(rename_all = "camelCase")]
pub(crate) struct OverviewSample {
    time: String,
    connected_devices: Option<u64>,
    /// The mean since the previous sample.
    events_per_second: Option<f64>,
    /// The highest of all nodes until the next sample.
    fsync_p99_ms: Option<f64>,
    /// The sum over all consumer groups; null for a caller that may not read events.
    unread_events: Option<u64>,
}

/// Shows connected devices, the rate of events, fsync times and consumer lag over the last 24 hours. Roost extension.
#[cfg_attr(test, utoipa::path(get, path = "/admin/overview/history", operation_id = "getOverviewHistory",
    responses((status = 200, body = OverviewHistory))))]
pub(crate) async fn get(call: Call) -> HandlerResult {
    let stored = call.hub().samples().await;
    let shows_lag = call.allows(Action::ReadEvents);
    let predecessors = std::iter::once(None).chain(stored.iter().map(Some));
    let samples = stored
        .iter()
        .zip(predecessors)
        .map(|(sample, previous)| OverviewSample {
            time: Timestamp(sample.time_ms).to_iso(),
            connected_devices: sample.connected_devices,
            events_per_second: previous.and_then(|previous| event_rate(previous, sample)),
            fsync_p99_ms: sample.sync_micros.map(|micros| f64::from(micros) / 1000.0),
            unread_events: sample.unread_events.filter(|_| shows_lag),
        });
    respond::document(&OverviewHistory {
        samples: samples.collect(),
    })
}

fn event_rate(from: &HubSample, to: &HubSample) -> Option<f64> {
    debug_assert!(from.time_ms < to.time_ms);
    let events = to.events?.checked_sub(from.events?)?;
    Some(events as f64 * 1000.0 / (to.time_ms - from.time_ms) as f64)
}
