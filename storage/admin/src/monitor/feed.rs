//! The documents of `GET /admin/events`.

use std::collections::BTreeMap;

use roost_model::feed;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// One record of the feed: something that a device, a back end, an operator or the hub did.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Operation {
    pub time: String,
    /// IoT Hub's name of the category, such as `Connections`; `Administrative` for operators' changes.
    pub category: String,
    /// For example `deviceDisconnect`, or `put policy`.
    pub operation: String,
    /// `Information`, `Warning` or `Error`.
    pub level: String,
    /// The node that recorded it.
    pub node: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub device_id: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub module_id: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub protocol: Option<String>,
    /// The client's address.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub peer: Option<String>,
    /// Why it was refused, or why a connection ended.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// How long the connection or the request lasted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub duration_ms: Option<u64>,
    /// The service's error code, such as 401003.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub code: Option<u32>,
    /// The id of the error in the node's log and in the client's response.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tracking_id: Option<String>,
    /// Additional facts, such as `by` (the caller), `name` (what was changed), `details` and `result`; never a secret.
    pub properties: BTreeMap<String, String>,
    /// The number of preceding operations of the same category and level that rate limiting dropped.
    pub suppressed: u64,
}

impl From<&feed::Operation> for Operation {
    fn from(operation: &feed::Operation) -> Self {
        Operation {
            time: operation.time.to_iso(),
            category: format!("{:?}", operation.category),
            operation: operation.operation.clone(),
            level: format!("{:?}", operation.level),
            node: operation.node,
            device_id: operation.device_id.clone(),
            module_id: operation.module_id.clone(),
            protocol: operation.protocol.clone(),
            peer: operation.peer.clone(),
            reason: operation.reason.clone(),
            duration_ms: operation.duration_ms,
            code: operation.code,
            tracking_id: operation.tracking_id.clone(),
            properties: operation.properties.clone(),
            suppressed: operation.suppressed,
        }
    }
}

/// Records of the feed, the oldest first.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
pub struct OperationPage {
    pub operations: Vec<Operation>,
    #[serde(flatten)]
    pub position: StreamPosition,
}

/// The position in a merged stream: part of every page, and the data of the server-sent event `position`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct StreamPosition {
    /// Pass it as `cursor`, or as `Last-Event-ID`, to resume from here.
    pub cursor: String,
    /// Records that were skipped since the last position, because of `rate` or because they are no longer kept. It
    /// includes records that were never compared with the filters.
    pub skipped: u64,
    /// Whether more records are available immediately.
    pub more: bool,
    /// The sources that are unreachable, such as `node 3`. Their records follow when they recover.
    pub unavailable: Vec<String>,
}
