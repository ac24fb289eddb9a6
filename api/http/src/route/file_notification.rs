//! `/messages/serviceBound/fileNotifications`: back ends receive and settle the notifications of uploaded files.

use actix_web::HttpResponse;
use actix_web::http::header;
use roost_model::Settlement;
use roost_model::file::FileNotification;
use roost_service::prelude::*;

use super::devicebound::lock;
use crate::call::Call;
use crate::respond::{self, HandlerResult};

/// Receives the next notification of an uploaded file, and locks it.
///
/// The body has `deviceId`, `blobUri`, `blobName`, `lastUpdatedTime`, `blobSizeInBytes` and `enqueuedTimeUtc`. `ETag` is
/// the token, in quotes, with which the notification is settled. The lock lasts for `files.notification_lock`.
#[cfg_attr(test, utoipa::path(get, path = "/messages/serviceBound/fileNotifications",
    operation_id = "receiveFileNotification",
    responses(
        (status = 200, content((Object = "application/vnd.microsoft.iothub.filenotification.json")),
            headers(("ETag" = String))),
        (status = 204, description = "There is none"),
        (status = 503))))]
pub(crate) async fn get(call: Call) -> HandlerResult {
    let Some(received) = call.hub().receive_file_notification().await? else {
        return respond::no_content();
    };
    let notification = &received.notification;
    let hub = call.edge().hub();
    Ok(HttpResponse::Ok()
        .insert_header((header::CONTENT_TYPE, FileNotification::CONTENT_TYPE))
        .insert_header((header::ETAG, format!("\"{}\"", received.lock)))
        .insert_header(("iothub-userid", hub.to_string()))
        .insert_header(("iothub-enqueuedtime", notification.enqueued_at.to_iso()))
        .insert_header(("iothub-expiry", notification.expires_at.to_iso()))
        .insert_header((
            "iothub-deliverycount",
            notification.delivery_count.to_string(),
        ))
        .body(notification.to_json(&hub).to_string()))
}

/// Completes a notification: it is not delivered again.
#[cfg_attr(test, utoipa::path(delete, path = "/messages/serviceBound/fileNotifications/{lock}",
    operation_id = "completeFileNotification",
    responses((status = 204), (status = 412, description = "The lock token is unknown, or its lock has expired"))))]
pub(crate) async fn delete(call: Call) -> HandlerResult {
    settle(&call, Settlement::Complete).await
}

/// Abandons a notification: it can be received again.
#[cfg_attr(test, utoipa::path(post, path = "/messages/serviceBound/fileNotifications/{lock}/abandon",
    operation_id = "abandonFileNotification",
    responses((status = 204), (status = 412))))]
pub(crate) async fn abandon(call: Call) -> HandlerResult {
    settle(&call, Settlement::Abandon).await
}

async fn settle(call: &Call, settlement: Settlement) -> HandlerResult {
    call.hub()
        .settle_file_notification(lock(call)?, settlement)
        .await?;
    respond::no_content()
}
