//! The documents of `GET /admin/events`.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// One record of the feed: something that a device, a back end, an operator or the hub did.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Operation {
    pub time: String,
    /// IoT Hub's name of the category, such as `Connections`; `Audit` for operators' changes.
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
    /// The credential of a device.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub credential: Option<OperationCredential>,
    /// The caller of a back end's or an operator's request, such as `policy iothubowner`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub by: Option<String>,
    /// Why it was refused, or why a connection ended.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// What was changed, and the new values; never a secret.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub details: Option<String>,
    /// How long the connection or the request lasted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub duration_ms: Option<u64>,
    /// The service's error code, such as 401003.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub code: Option<u32>,
    /// The id of the error in the node's log and in the client's answer.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tracking_id: Option<String>,
    /// How many equal operations the record stands for, if more than one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub count: Option<u64>,
}

/// How a device authenticated.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct OperationCredential {
    /// `hub`, `device` or `module`.
    pub scope: String,
    /// For example `sas` or `x509`.
    #[serde(rename = "type")]
    pub kind: String,
}

/// Records of the feed, the oldest first.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
pub struct OperationPage {
    pub operations: Vec<Operation>,
    #[serde(flatten)]
    pub position: StreamPosition,
}

/// Where a merged stream stands: part of every page, and the data of the server-sent event `position`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct StreamPosition {
    /// Pass it as `cursor`, or as `Last-Event-ID`, to read on from here.
    pub cursor: String,
    /// Records that were passed over since the last position, because of `rate` or because they are no longer kept.
    /// It includes records that were never compared with the filters.
    pub skipped: u64,
    /// Whether more can be read at once.
    pub more: bool,
    /// The sources that do not answer at the moment, such as `node 3`. Their records follow when they answer again.
    pub unavailable: Vec<String>,
}
