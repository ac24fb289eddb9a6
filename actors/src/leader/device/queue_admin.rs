//! Inspecting and emptying queues and dead letters.

use roost_partition::{DeleteDeadLetters, PurgeQueue};

use crate::leader::Leadership;
use crate::wire::error::storage_error;
use crate::wire::queue::{ListDeadLetters, ListMessages, PurgeMessages, RemoveDeadLetters};
use crate::wire::request::Answer;

/// The approximate size limit of a page of messages.
const PAGE_BYTES: usize = 1 << 20;
/// The maximum number of messages purged per log entry.
const PURGE_BATCH_SIZE: u32 = 1000;

pub(super) async fn list(leadership: Leadership, request: ListMessages) -> Answer<ListMessages> {
    leadership.barrier().await?;
    leadership.registered(&request.identity)?;
    let reader = leadership.reader();
    let limit = request.limit as usize;
    let page = reader.queue(&request.identity, request.after, limit, PAGE_BYTES);
    page.map_err(storage_error)
}

pub(super) async fn list_dead_letters(
    leadership: Leadership,
    request: ListDeadLetters,
) -> Answer<ListDeadLetters> {
    leadership.barrier().await?;
    leadership.registered(&request.identity)?;
    let reader = leadership.reader();
    let limit = request.limit as usize;
    let page = reader.dead_letters(&request.identity, request.after, limit, PAGE_BYTES);
    page.map_err(storage_error)
}

pub(super) async fn remove_dead_letters(
    leadership: Leadership,
    request: RemoveDeadLetters,
) -> Answer<RemoveDeadLetters> {
    let RemoveDeadLetters { identity, sequence } = request;
    let operation = DeleteDeadLetters { identity, sequence };
    leadership.propose(operation).await.map(u64::from)
}

pub(super) async fn purge(leadership: Leadership, request: PurgeMessages) -> Answer<PurgeMessages> {
    let mut purged = 0;
    loop {
        let operation = PurgeQueue {
            identity: request.identity.clone(),
            most: PURGE_BATCH_SIZE,
            limits: leadership.queue_limits(),
        };
        let part = leadership.propose(operation).await?;
        purged += u64::from(part.count);
        if !part.more {
            return Ok(purged);
        }
    }
}
