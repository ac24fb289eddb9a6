//! Stores and deletes the progress and dead letters of a route worker.

use roost_model::SequenceNumber;
use roost_model::routing::{RouteWorkerId, SetAside};

use crate::context::{Context, Stop};
use crate::table::PARTITION;
use crate::table::route_worker::{self, StoredRouteWorker};

/// Each save deletes up to this many dead letters of trimmed events, plus one for each that it adds.
const EXPIRED_PER_SAVE: usize = 1000;

/// Stores a route worker's progress. Never refused. A record with less progress than the stored one is ignored, so that
/// a delayed save cannot discard the range of events that was already fixed for an output file.
#[derive(Debug, Clone, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct SaveRouteWorker(pub StoredRouteWorker);

/// Deletes a route worker's progress and dead letters. Never refused.
#[derive(Debug, Clone, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct DeleteRouteWorker(pub RouteWorkerId);

/// Adds and removes a route worker's dead letters. Never refused.
#[derive(Debug, Clone, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct SaveRouteDeadLetters {
    pub worker: RouteWorkerId,
    /// Dead letters to add or update.
    pub added: Vec<SetAside>,
    /// Dead letters that have since been delivered.
    pub removed: Vec<SequenceNumber>,
}

impl SaveRouteDeadLetters {
    pub(crate) fn apply(self, context: &mut Context<'_>) -> Result<(), Stop> {
        let suffix = |sequence| route_worker::dead_letter_suffix(self.worker, sequence);
        let from = suffix(SequenceNumber::FIRST);
        let to = suffix(context.row.begin);
        let expired = context
            .tx
            .rows(PARTITION, &from, &to)
            .take(self.added.len() + EXPIRED_PER_SAVE);
        for (expired, _) in expired.collect::<Result<Vec<_>, _>>()? {
            context.tx.delete(PARTITION, &expired);
        }
        for letter in &self.added {
            context.tx.put(
                PARTITION,
                &suffix(letter.sequence),
                route_worker::encode_dead_letter(letter),
            );
        }
        for sequence in &self.removed {
            context.tx.delete(PARTITION, &suffix(*sequence));
        }
        Ok(())
    }

    pub(crate) fn size_hint(&self) -> usize {
        let reasons = self.added.iter().map(|letter| letter.reason.len());
        reasons.sum::<usize>() + 16 * (self.added.len() + self.removed.len())
    }
}

impl SaveRouteWorker {
    pub(crate) fn apply(self, context: &mut Context<'_>) -> Result<(), Stop> {
        let Self(worker) = self;
        let suffix = route_worker::suffix(worker.id);
        let stored = context.tx.get(PARTITION, &suffix)?;
        let stored = stored
            .as_deref()
            .map(StoredRouteWorker::decode)
            .transpose()?;
        if stored.is_none_or(|stored| stored.record.progress() <= worker.record.progress()) {
            context.tx.put(PARTITION, &suffix, worker.encode());
        }
        Ok(())
    }

    pub(crate) fn size_hint(&self) -> usize {
        let set_aside = self.0.record.set_aside.iter();
        set_aside.map(|letter| letter.reason.len()).sum()
    }
}

impl DeleteRouteWorker {
    pub(crate) fn apply(self, context: &mut Context<'_>) -> Result<(), Stop> {
        context.tx.delete(PARTITION, &route_worker::suffix(self.0));
        let [from, to] = [0, u64::MAX]
            .map(|number| route_worker::dead_letter_suffix(self.0, SequenceNumber(number)));
        context.tx.delete_range_unread(PARTITION, &from, &to);
        Ok(())
    }
}
