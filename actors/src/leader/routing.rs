//! The router: one route worker per endpoint reads the partition's events from its cursor.
//!
//! ```text
//!  apply ─► events ─► page ─► conditions, enrichments ─► sink ─► cursor in memory
//!                                                                  │ once a second
//!  the next leader ◄── stored cursor ◄─── log ◄────────────────────┘
//! ```
//!
//! An event is judged by the [routes and the twin of its arrival](rules), however late it is delivered.
//! Routing never delays an acknowledgement. After a leader fails, up to one second of events is delivered again.

mod alert_state;
mod alerts;
mod backoff;
mod cleared;
mod coverage;
mod dead_letters;
mod files;
mod forward;
mod handover;
mod legacy_format;
mod losses;
mod notifications;
mod notify;
mod pages;
mod peers;
mod resend;
mod resolve;
mod rules;
mod run;
mod table;
mod window;
mod worker;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use roost_cluster::blocking;
use roost_model::routing::{
    Failure, FailureKind, HubRouting, RouteWorkerId, RouteWorkerRecord, RouteWorkerStart,
};
use roost_model::{HubName, Level, SequenceNumber, Timestamp};
use roost_partition::{PartitionError, Reader, SaveRouteWorker, SetRoutes, StoredRouteWorker};
use tokio::task::JoinSet;

use super::{Leadership, ServeAtLeader};
use crate::node::sink::Destination;
use crate::wire::error::{Refused, storage_error};
use crate::wire::request::Answer;
use crate::wire::routing::{ReadRouteWorkers, RouteWorkerReport};
use rules::RouteHistory;
pub(super) use table::RouteWorkerTable;
use worker::RouteWorker;

/// The interval between saves of the route workers' cursors, and between attempts to start the workers.
const TICK_INTERVAL: Duration = Duration::from_secs(1);

/// Leader task: runs the route workers, and restarts them when the routing changes.
pub(super) async fn run_route_workers(leadership: Leadership) {
    let context = &leadership.context;
    let current = || Some((context.routing()?, context.hub.name()?, leadership.level()));
    let mut meta = context.meta.clone();
    loop {
        let running = current();
        let mut tasks = JoinSet::new();
        if let Some((routing, hub, level)) = &running
            && let Err(refused) =
                start_route_workers(&leadership, routing, hub, *level, &mut tasks).await
        {
            tracing::debug!(partition = %leadership.partition(), ?refused, "route workers cannot start yet");
            tasks.shutdown().await;
            tokio::time::sleep(TICK_INTERVAL).await;
            continue;
        }
        while current() == running {
            if meta.changed().await.is_err() {
                return;
            }
        }
        tasks.shutdown().await;
    }
}

async fn start_route_workers(
    leadership: &Leadership,
    routing: &Arc<HubRouting>,
    hub: &HubName,
    level: Level,
    tasks: &mut JoinSet<()>,
) -> Result<(), Refused> {
    // Once leadership is confirmed, the tables contain the event range of every file that earlier leaders committed.
    leadership.barrier().await?;
    let stored = leadership.reader().route_workers().map_err(storage_error)?;
    if stored.iter().any(|worker| worker.routing > routing.etag) {
        return Err(Refused::Unknown);
    }
    let version = leadership
        .reader()
        .routing_version()
        .map_err(storage_error)?;
    if level >= Level::V0_8 && version < routing.etag {
        leadership.propose(SetRoutes::new(routing)).await?;
    }
    let active: BTreeSet<RouteWorkerId> = routing
        .routed_endpoints(level)
        .map(|(start, ..)| start.id)
        .collect();
    let table = &leadership.state.route_workers;
    // The records in memory are newer, and may not be stored yet.
    let known = stored.iter().cloned().chain(table.all());
    let cursors = BTreeMap::from_iter(known.map(|worker| (worker.id, worker.record.next)));
    table.retain(&active);
    for (id, cursor) in cursors.into_iter().filter(|(id, _)| !active.contains(id)) {
        tasks.spawn(losses::retire(
            leadership.clone(),
            id,
            cursor,
            Arc::clone(routing),
        ));
    }
    for (start, kind, endpoint) in routing.routed_endpoints(level) {
        let record = stored_or_initial_record(leadership, start, &stored).await?;
        let history = RouteHistory::open(leadership, start.id, hub.short()).await;
        let history = history.map_err(|_| Refused::Unknown)?;
        table.register(StoredRouteWorker {
            id: start.id,
            routing: routing.etag,
            record,
        });
        let destination = Destination {
            hub: hub.clone(),
            partition: leadership.partition(),
            kind,
            endpoint: endpoint.clone(),
            file_name: String::new(),
        };
        tasks.spawn(
            RouteWorker::new(leadership.clone(), start.id, routing, destination, history).run(),
        );
    }
    Ok(())
}

async fn stored_or_initial_record(
    leadership: &Leadership,
    start: RouteWorkerStart,
    stored: &[StoredRouteWorker],
) -> Result<RouteWorkerRecord, Refused> {
    if let Some(worker) = stored.iter().find(|worker| worker.id == start.id) {
        return Ok(worker.record.clone());
    }
    let first = read(leadership, move |reader| {
        reader.sequence_at_or_after(start.from)
    });
    Ok(RouteWorkerRecord {
        next: first.await.map_err(|_| Refused::Unknown)?,
        ..RouteWorkerRecord::default()
    })
}

/// Leader task: saves the route workers' changed records, together and at most once a second.
pub(super) async fn save_route_workers(leadership: Leadership) {
    let table = &leadership.state.route_workers;
    loop {
        let changed = table.take_changed().await;
        // Save dead letters first: a stored cursor must never be past an unsaved dead letter.
        let has_failed = dead_letters::save(&leadership).await.is_err();
        let saves = changed.into_iter().map(async |mut worker| {
            let id = worker.id;
            // The next leader must read again the cleared alarms that an Alertmanager has yet to accept.
            let pending = table.control(id).cleared.lock().first_pending();
            worker.record.next = pending.into_iter().fold(worker.record.next, Ord::min);
            if has_failed || leadership.propose(SaveRouteWorker(worker)).await.is_err() {
                table.update(id, |_| ());
            }
        });
        join_all(saves).await;
        tokio::time::sleep(TICK_INTERVAL).await;
        table.newest_page.lock().await.take();
    }
}

impl ServeAtLeader for ReadRouteWorkers {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        leadership.barrier().await?;
        let routing = leadership.context.routing().unwrap_or_default();
        // A worker is not yet in memory just after its creation or the start of the term.
        let mut existing = leadership.state.route_workers.all();
        existing.extend(leadership.reader().route_workers().map_err(storage_error)?);
        let mut reports = Vec::new();
        for (start, ..) in routing.routed_endpoints(leadership.level()) {
            let record = stored_or_initial_record(leadership, start, &existing).await?;
            let oldest = first_event(leadership, record.next).await;
            reports.push(RouteWorkerReport {
                id: start.id,
                backlog: backlog(leadership, record.next),
                waiting_since: oldest.ok().flatten().map(|(_, enqueued_at)| enqueued_at),
                record,
            });
        }
        Ok(reports)
    }
}

fn backlog(leadership: &Leadership, cursor: SequenceNumber) -> u64 {
    let bounds = leadership.reader().bounds();
    count_events(leadership, cursor.max(bounds.begin)..bounds.next)
}

/// Returns the length of `range` without the numbers that a restore has skipped, or with them if they cannot be read.
fn count_events(leadership: &Leadership, range: Range<SequenceNumber>) -> u64 {
    if range.is_empty() {
        return 0;
    }
    leadership
        .reader()
        .gaps()
        .unwrap_or_default()
        .count_events(range)
}

/// Returns the sequence number and enqueue time of the first event at or after `from`.
async fn first_event(
    leadership: &Leadership,
    from: SequenceNumber,
) -> Result<Option<(SequenceNumber, Timestamp)>, Failure> {
    let batches = read(leadership, move |reader| reader.events(from, 1, 1)).await?;
    let header = batches.first().map(|batch| batch.header);
    Ok(header.map(|header| (header.base_sequence, header.enqueued_at)))
}

/// Reads the partition's tables on a blocking thread.
async fn read<T: Send + 'static>(
    leadership: &Leadership,
    work: impl FnOnce(&Reader) -> Result<T, PartitionError> + Send + 'static,
) -> Result<T, Failure> {
    let reader = leadership.reader().clone();
    let result = blocking::run(move || work(&reader)).await;
    result.map_err(unreadable)?.map_err(unreadable)
}

fn unreadable(error: impl std::fmt::Display) -> Failure {
    Failure::new(
        FailureKind::InternalError,
        format!("the partition cannot be read: {error}"),
    )
}
