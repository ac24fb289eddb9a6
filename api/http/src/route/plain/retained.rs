//! `/messages/retained`: the retained messages of plain MQTT devices.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use roost_broker::{Filter, RetainedMessage, RetainedScan, check_topic, delete_retained};
use serde::Serialize;

use crate::audit::Record;
use crate::call::Call;
use crate::error::{ApiError, Code};
use crate::respond::{self, HandlerResult};

/// A page ends once its topics and payloads reach this size.
const PAGE_BYTES: usize = 1 << 20;

/// Retained messages in the order of their topics.
#[derive(Debug, Default, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[cfg_attr(test, schema(as = RetainedPage))]
pub(crate) struct Page {
    value: Vec<RetainedDocument>,
    /// `after` for the next page; null on the last one.
    next: Option<String>,
}

/// The retained message of a topic.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[cfg_attr(test, schema(as = RetainedMessage))]
#[serde(rename_all = "camelCase")]
pub(crate) struct RetainedDocument {
    topic: String,
    /// The device that published the message.
    device_id: String,
    qos: u8,
    enqueued_time_utc: String,
    expiry_time_utc: Option<String>,
    /// The payload size in bytes.
    size: usize,
    /// The payload, if it is UTF-8.
    #[serde(skip_serializing_if = "Option::is_none")]
    payload: Option<String>,
    /// The payload in base64, if it is not UTF-8.
    #[serde(skip_serializing_if = "Option::is_none")]
    payload_base64: Option<String>,
}

impl From<RetainedMessage> for RetainedDocument {
    fn from(message: RetainedMessage) -> Self {
        let publish = message.publish;
        let text = std::str::from_utf8(&publish.payload).ok();
        Self {
            topic: publish.topic,
            device_id: message.device.to_string(),
            qos: publish.qos,
            enqueued_time_utc: message.enqueued_at.to_iso(),
            expiry_time_utc: publish.expires_at.map(|at| at.to_iso()),
            size: publish.payload.len(),
            payload: text.map(str::to_owned),
            payload_base64: text.is_none().then(|| STANDARD.encode(&publish.payload)),
        }
    }
}

/// Lists the retained messages that match a topic filter. Roost extension.
#[cfg_attr(test, utoipa::path(get, path = "/messages/retained", operation_id = "listRetained",
    params(
        ("filter" = Option<String>, Query, description = "An MQTT topic filter, percent-encoded; `#` by default"),
        ("after" = Option<String>, Query, description = "`next` of the previous page"),
        ("max" = Option<u32>, Query, description = "Messages per page, 1 to 1000; 100 by default")),
    responses((status = 200, body = Page), (status = 503))))]
pub(crate) async fn list(call: Call) -> HandlerResult {
    let filter = Filter::parse(call.query.get("filter")?.unwrap_or("#"));
    let filter = filter.map_err(|error| ApiError::invalid(format!("invalid filter: {error}")))?;
    let after = call.query.get("after")?.map(str::to_owned);
    let max = call.query.number("max", 1..=1000, 100)? as usize;
    let scan = RetainedScan::new(call.edge().clone(), filter, after);
    let page = call
        .hub()
        .spawn(read_page(scan, max))
        .await
        .map_err(ApiError::internal)?;
    let page = page?;
    let bytes = page
        .value
        .iter()
        .map(|message| message.topic.len() + message.size)
        .sum();
    respond::large_document(bytes, move || Ok(page)).await
}

async fn read_page(mut scan: RetainedScan, max: usize) -> Result<Page, ApiError> {
    let mut page = Page::default();
    let mut bytes = 0;
    while let Some(message) = scan.next().await? {
        if page.value.len() == max || bytes >= PAGE_BYTES {
            page.next = page.value.last().map(|last| last.topic.clone());
            break;
        }
        bytes += message.publish.topic.len() + message.publish.payload.len();
        page.value.push(message.into());
    }
    Ok(page)
}

/// Deletes the retained message of a topic. Subscribers are not notified. Roost extension.
#[cfg_attr(test, utoipa::path(delete, path = "/messages/retained", operation_id = "deleteRetained",
    params(("topic" = String, Query, description = "The topic, percent-encoded")),
    responses((status = 204), (status = 404), (status = 503))))]
pub(crate) async fn delete(call: Call) -> HandlerResult {
    let topic = call.query.get("topic")?;
    let topic = topic.ok_or_else(|| ApiError::missing("the query parameter topic is required"))?;
    let truncated = format!("{topic:.200}");
    check_topic(topic)
        .map_err(|error| ApiError::invalid(format!("invalid topic {truncated:?}: {error}")))?;
    Record::set_details(&call.request, &format!("topic={truncated:?}"));
    if !delete_retained(call.edge(), topic).await? {
        return Err(ApiError::new(
            Code::NOT_FOUND,
            format!("the topic {truncated:?} has no retained message"),
        ));
    }
    respond::no_content()
}
