//! Dead letters of route workers. Each is stored in its own row, and the most recent ones are also in the worker's
//! record.

use std::collections::BTreeMap;
use std::ops::Range;

use roost_model::routing::{RouteWorkerId, SetAside};
use roost_model::{ErrorCode, SequenceNumber};
use roost_partition::{SaveRouteDeadLetters, SaveRouteWorker, StoredRouteWorker};

use super::read;
use crate::leader::{Leadership, ServeAtLeader};
use crate::wire::error::Refused;
use crate::wire::request::Answer;
use crate::wire::routing::{
    CountRouteDeadLetters, ListRouteDeadLetters, ResendRouteDeadLetters, SkipEvent,
};

/// The maximum number of dead letters per operation, and per page of a listing.
const PAGE_SIZE: usize = 500;
/// The maximum number of pending resend requests per worker.
const MAX_RESENDS: usize = 1000;
const END: SequenceNumber = SequenceNumber(u64::MAX);

/// Proposes all unsaved additions and removals of dead letters.
pub(super) async fn save(leadership: &Leadership) -> Result<(), Refused> {
    let table = &leadership.state.route_workers;
    let _guard = table.saving.lock().await;
    let changes: Vec<_> = table.unsaved.lock().clone().into_iter().collect();
    let by_worker = changes.chunk_by(|((one, _), _), ((other, _), _)| one == other);
    let pages: Vec<_> = by_worker
        .flat_map(|changes| changes.chunks(PAGE_SIZE))
        .collect();
    for page in pages {
        let operation = SaveRouteDeadLetters {
            worker: page[0].0.0,
            added: page
                .iter()
                .filter_map(|(_, letter)| letter.clone())
                .collect(),
            removed: page
                .iter()
                .filter(|(_, letter)| letter.is_none())
                .map(|((_, sequence), _)| *sequence)
                .collect(),
        };
        leadership.propose(operation).await?;
        let mut unsaved = table.unsaved.lock();
        for (key, saved) in page {
            if unsaved.get(key) == Some(saved) {
                unsaved.remove(key);
            }
        }
    }
    Ok(())
}

/// Returns the first page of a worker's dead letters in `range`.
pub(super) async fn list(
    leadership: &Leadership,
    worker: RouteWorkerId,
    range: Range<SequenceNumber>,
) -> Result<Vec<SetAside>, Refused> {
    save(leadership).await?;
    let retained = range.start.max(leadership.reader().bounds().begin)..range.end;
    let rows = read(leadership, move |reader| {
        reader.route_dead_letters(worker, range, PAGE_SIZE)
    })
    .await;
    let rows = rows.map_err(|failure| Refused::rejected(ErrorCode::ServerError, failure.reason))?;
    // Release 0.2 stored dead letters only in the record.
    let latest = leadership
        .state
        .route_workers
        .inspect(worker, |record| record.set_aside.clone());
    let all = latest
        .into_iter()
        .filter(|letter| retained.contains(&letter.sequence))
        .chain(rows);
    let all: BTreeMap<_, _> = all.map(|letter| (letter.sequence, letter)).collect();
    Ok(all.into_values().take(PAGE_SIZE).collect())
}

/// Returns the worker's in-memory state. Fails with a transient error if it has not started yet.
async fn worker_state(
    leadership: &Leadership,
    id: RouteWorkerId,
) -> Result<StoredRouteWorker, Refused> {
    leadership.barrier().await?;
    let all = leadership.state.route_workers.all();
    all.into_iter()
        .find(|worker| worker.id == id)
        .ok_or(Refused::Unknown)
}

impl ServeAtLeader for SkipEvent {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        let table = &leadership.state.route_workers;
        let record = worker_state(leadership, self.worker).await?.record;
        if !record
            .set_aside
            .iter()
            .any(|letter| letter.sequence == self.sequence)
        {
            if !(record.next..leadership.reader().bounds().next).contains(&self.sequence) {
                let partition = leadership.partition();
                let sequence = self.sequence;
                let next = record.next;
                let reason = format!(
                    "event {partition}-{sequence} is not pending for the endpoint, whose cursor is at {partition}-{next}"
                );
                return Err(Refused::rejected(ErrorCode::ArgumentInvalid, reason));
            }
            table.add_dead_letter(
                self.worker,
                self.sequence,
                "skipped by the hub's owner".into(),
                leadership.now(),
            );
        }
        table.control(self.worker).wake.notify_one();
        let worker = worker_state(leadership, self.worker).await?;
        save(leadership).await?;
        leadership.propose(SaveRouteWorker(worker)).await
    }
}

impl ServeAtLeader for ListRouteDeadLetters {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        worker_state(leadership, self.worker).await?;
        list(leadership, self.worker, self.from..END).await
    }
}

impl ServeAtLeader for CountRouteDeadLetters {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        leadership.barrier().await?;
        let table = &leadership.state.route_workers;
        let recent: Vec<_> = table.inspect(self.0, |record| {
            record.set_aside.iter().map(|it| it.sequence).collect()
        });
        save(leadership).await?;
        let begin = leadership.reader().bounds().begin;
        let count = leadership.read(move |reader| reader.count_route_dead_letters(self.0, &recent));
        Ok((count.await?, begin))
    }
}

impl ServeAtLeader for ResendRouteDeadLetters {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        let cursor = worker_state(leadership, self.worker).await?.record.next;
        let range = match self.only {
            Some(sequence) if sequence < cursor => sequence..sequence.next(),
            Some(sequence) => sequence..sequence,
            None => SequenceNumber::FIRST..cursor,
        };
        if range.is_empty()
            || list(leadership, self.worker, range.clone())
                .await?
                .is_empty()
        {
            if let Some(only) = self.only
                && !list(leadership, self.worker, only..only.next())
                    .await?
                    .is_empty()
            {
                let reason = "earlier messages are still pending for the endpoint: resend this one after they are delivered";
                return Err(Refused::rejected(ErrorCode::GenericConflict, reason));
            }
            return Ok(false);
        }
        let control = leadership.state.route_workers.control(self.worker);
        let mut ranges = control.resend.lock();
        if ranges.len() >= MAX_RESENDS {
            let reason =
                format!("{MAX_RESENDS} resend requests are already pending for the endpoint");
            return Err(Refused::rejected(ErrorCode::GenericConflict, reason));
        }
        ranges.push(range);
        control.wake.notify_one();
        Ok(true)
    }
}
