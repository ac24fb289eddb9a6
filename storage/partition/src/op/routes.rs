//! Stores the routes that apply to later events, and deletes the routes and twins that no route worker needs.

use roost_model::routing::{HubRouting, Routes};
use roost_model::{ETag, SequenceNumber, codec};

use crate::context::{Context, Stop};
use crate::table::routes::{self, RoutesHead};
use crate::table::{PARTITION, entry};

/// The maximum number of past twins that one operation deletes.
const TWINS_PER_TRIM: usize = 1024;

/// Makes `routes` apply to all later events, unless the partition has a newer version. Never refused.
#[derive(Debug, Clone, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct SetRoutes {
    etag: ETag,
    routes: Box<Routes>,
}

/// Deletes routes and past twins that apply only to events before `before`. Returns whether more are left.
#[derive(Debug, Clone, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct TrimRoutes {
    pub before: SequenceNumber,
}

impl SetRoutes {
    pub fn new(routing: &HubRouting) -> Self {
        Self {
            etag: routing.etag,
            routes: Box::new(routing.routes()),
        }
    }

    pub(crate) fn size_hint(&self) -> usize {
        codec::encode(1, &self.routes).len()
    }

    pub(crate) fn apply(self, context: &mut Context<'_>) -> Result<(), Stop> {
        let head: RoutesHead = context.entry(&RoutesHead::key())?.unwrap_or_default();
        if self.etag <= head.etag {
            return Ok(());
        }
        let head = RoutesHead {
            etag: self.etag,
            twin_use: head.twin_use.max(self.routes.twin_use),
        };
        context.put_entry(&RoutesHead::key(), &head);
        context.put_entry(&routes::key(context.next_event()), &self.routes);
        Ok(())
    }
}

impl TrimRoutes {
    pub(crate) fn apply(self, context: &mut Context<'_>) -> Result<bool, Stop> {
        self.trim_routes(context)?;
        let [from, to] = [SequenceNumber::FIRST, self.before.next()]
            .map(|next| entry::suffix(&routes::index_key(next, &[])));
        let rows = context.tx.rows(PARTITION, &from, &to).take(TWINS_PER_TRIM);
        let rows = rows.collect::<Result<Vec<_>, _>>()?;
        for (suffix, value) in &rows {
            context
                .tx
                .delete(PARTITION, &entry::decode_internal::<Vec<u8>>(value)?);
            context.tx.delete(PARTITION, suffix);
        }
        Ok(rows.len() == TWINS_PER_TRIM)
    }

    fn trim_routes(&self, context: &mut Context<'_>) -> Result<(), Stop> {
        let [from, to] =
            [0, u64::MAX].map(|first| entry::suffix(&routes::key(SequenceNumber(first))));
        let mut stored = Vec::new();
        for row in context.tx.rows(PARTITION, &from, &to) {
            let (suffix, value) = row?;
            let twin_use = entry::decode_internal::<Routes>(&value)?.twin_use;
            stored.push((routes::sequence_of(&suffix), twin_use));
        }
        let begun = stored.partition_point(|(first, _)| *first <= self.before);
        let (superseded, kept) = stored.split_at(begun.saturating_sub(1));
        for (first, _) in superseded {
            context.delete_entry(&routes::key(*first));
        }
        if let Some(head) = context.entry::<RoutesHead>(&RoutesHead::key())?
            && let Some(twin_use) = kept.iter().map(|(_, twin_use)| *twin_use).max()
        {
            context.put_entry(&RoutesHead::key(), &RoutesHead { twin_use, ..head });
        }
        Ok(())
    }
}
