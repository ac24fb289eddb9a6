use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use serde_json::{Value, json};

use super::*;
use crate::Level;
use crate::limits::{
    MAX_ENDPOINTS, MAX_ENRICHMENTS, MAX_FAILURE_REASON_CHARS, MAX_ROUTES, MAX_ROUTING_BYTES,
    MAX_ROUTING_NAME_CHARS, MAX_SET_ASIDE,
};
use crate::{
    AuthKind, AuthMethod, AuthScope, ConnectionEpoch, DeviceId, Event, EventSources, Generation,
    Identity, MessageSource, Origin, PartitionId, Record, SequenceNumber, SystemProperty,
    Timestamp, codec, encode_record,
};

mod alertmanager;
mod document;
mod mistakes;
mod notifications;
mod route_workers;
mod selection;

const NOW: Timestamp = Timestamp::from_secs(1_777_629_601);

fn revise(stored: &HubRouting, document: Value) -> Result<HubRouting, String> {
    let document = serde_json::from_value(document).map_err(|error| error.to_string())?;
    stored
        .revise(document, NOW, Level::NEWEST)
        .map_err(|error| error.to_string())
}

fn create(document: Value) -> Result<HubRouting, String> {
    revise(&HubRouting::default(), document)
}

fn webhook(name: &str) -> Value {
    json!({"name": name, "url": "https://example.com/in"})
}

fn route(name: &str, condition: &str, endpoint: &str) -> Value {
    json!({"name": name, "condition": condition, "endpointNames": [endpoint]})
}
