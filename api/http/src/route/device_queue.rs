//! Inspects and purges a device's queue and dead letters.

use crate::call::Call;
use crate::dto::{DeadLetterDocument, PurgeDocument, WaitingMessageDocument};
use crate::error::{ApiError, Code};
use crate::query::Query;
use crate::respond::{self, HandlerResult};

const MAX_PAGE_MESSAGES: u64 = 100;

/// Purges a device's queued messages, except those that are locked.
#[cfg_attr(test, utoipa::path(delete, path = "/devices/{id}/commands", operation_id = "purgeDeviceMessages",
    responses((status = 200, body = PurgeDocument), (status = 404))))]
pub(crate) async fn purge(call: Call) -> HandlerResult {
    let device = call.device()?;
    let purged = call.hub().purge(&device).await?;
    Box::pin(roost_broker::record_purge(call.hub(), &device)).await?;
    respond::document(&PurgeDocument::new(&device, purged))
}

/// Lists the messages queued for a device, in order, without locking them. Roost extension.
#[cfg_attr(test, utoipa::path(get, path = "/devices/{id}/messages/queue", operation_id = "listDeviceMessages",
    params(
        ("after" = Option<u64>, Query, description = "Starts after this sequence number"),
        ("max" = Option<u64>, Query, minimum = 1, maximum = 100,
            description = "At most this many; 100 by default. A page ends after about 1 MiB, too")),
    responses((status = 200, body = Vec<WaitingMessageDocument>), (status = 404))))]
pub(crate) async fn list(call: Call) -> HandlerResult {
    let (after, limit) = page(&call.query)?;
    let device = call.device()?;
    let waiting = call.hub().waiting_messages(&device, after, limit).await?;
    let size = waiting.iter().map(|waiting| waiting.content.size()).sum();
    let documents = move || {
        let documents = waiting.iter().map(WaitingMessageDocument::from);
        Ok(documents.collect::<Vec<_>>())
    };
    respond::large_document(size, documents).await
}

/// Lists the dead letters of a device, oldest message first. Roost extension.
#[cfg_attr(test, utoipa::path(get, path = "/devices/{id}/messages/deadletters", operation_id = "listDeadLetters",
    extensions(("x-variant-of" = json!("listDeviceMessages"))),
    responses((status = 200, body = Vec<DeadLetterDocument>))))]
pub(crate) async fn dead_letters(call: Call) -> HandlerResult {
    let (after, limit) = page(&call.query)?;
    let device = call.device()?;
    let letters = call.hub().dead_letters(&device, after, limit).await?;
    let size = letters.iter().map(|letter| letter.content.size()).sum();
    let documents = move || {
        let documents = letters.iter().map(DeadLetterDocument::from);
        Ok(documents.collect::<Vec<_>>())
    };
    respond::large_document(size, documents).await
}

/// Deletes all dead letters of a device. Roost extension.
#[cfg_attr(test, utoipa::path(delete, path = "/devices/{id}/messages/deadletters", operation_id = "deleteDeadLetters",
    responses((status = 204), (status = 404))))]
pub(crate) async fn delete_all(call: Call) -> HandlerResult {
    let device = call.device()?;
    call.hub().delete_dead_letters(&device, None).await?;
    respond::no_content()
}

/// Deletes a dead letter. Roost extension.
#[cfg_attr(test, utoipa::path(delete, path = "/devices/{id}/messages/deadletters/{sequence}",
    operation_id = "deleteDeadLetter",
    responses((status = 204), (status = 404, description = "No such device or dead letter"))))]
pub(crate) async fn delete(call: Call) -> HandlerResult {
    let device = call.device()?;
    let sequence = sequence(&call)?;
    let deleted = call
        .hub()
        .delete_dead_letters(&device, Some(sequence))
        .await?;
    if deleted == 0 {
        return Err(dead_letter_not_found(sequence));
    }
    respond::no_content()
}

/// Puts a dead letter back into its device's queue, to be delivered as if it had just been sent.
/// Roost extension.
#[cfg_attr(test, utoipa::path(post, path = "/devices/{id}/messages/deadletters/{sequence}/resubmit",
    operation_id = "resubmitDeadLetter",
    responses(
        (status = 204),
        (status = 403, description = "The device's queue is full"),
        (status = 404, description = "No such device or dead letter"))))]
pub(crate) async fn resubmit(call: Call) -> HandlerResult {
    let device = call.device()?;
    let sequence = sequence(&call)?;
    if !call.hub().resubmit(&device, sequence).await? {
        return Err(dead_letter_not_found(sequence));
    }
    respond::no_content()
}

/// Parses the start and the size of a page.
fn page(query: &Query) -> Result<(Option<u64>, u32), ApiError> {
    let after = query
        .get("after")?
        .map(|_| query.number("after", 0..=u64::MAX, 0));
    let limit = query.number("max", 1..=MAX_PAGE_MESSAGES, MAX_PAGE_MESSAGES)?;
    Ok((after.transpose()?, u32::try_from(limit).unwrap_or(u32::MAX)))
}

fn sequence(call: &Call) -> Result<u64, ApiError> {
    let text = call.params.get("sequence");
    text.parse()
        .map_err(|_| ApiError::invalid(format!("{text} is not a sequence number")))
}

fn dead_letter_not_found(sequence: u64) -> ApiError {
    let text = format!("the device has no dead letter {sequence}");
    ApiError::new(Code::NOT_FOUND, text)
}
