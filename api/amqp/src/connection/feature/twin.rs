//! Twin requests, responses and notifications, which use one link in each direction.
//!
//! Source: azure-iot-sdk-node, `device/transport/amqp/src/amqp_twin_client.ts`.

use std::time::Instant;

use bytes::Bytes;
use roost_edge::{Refusal, Session};
use roost_model::{Channel, ErrorCode, Identity};
use serde_json::json;
use uuid::Uuid;

use crate::address::DeviceNode;
use crate::backlog::DeliveryGuard;
use crate::codec::message::{Body, Message, MessageId, Properties};
use crate::codec::{Encode as _, Map, Value};
use crate::connection::{Connection, Done};
use crate::engine::{Delivery, Outgoing};
use crate::link::desired::DesiredGate;

const REPORTED: &str = "/properties/reported";
const NOTIFICATIONS: &str = "/notifications/twin/properties/desired";

/// A device's request about its twin.
#[derive(Debug, PartialEq, Eq)]
enum Request {
    Get,
    Report {
        patch: Bytes,
        expected: Option<u64>,
    },
    /// Subscribes to or unsubscribes from desired property updates.
    Notify(bool),
}

/// The response to a twin request.
struct TwinResponse {
    status: i32,
    version: Option<u64>,
    body: Vec<u8>,
}

impl Connection {
    pub(super) fn on_twin_request(
        &mut self,
        identity: &Identity,
        delivery: &Delivery,
        guard: DeliveryGuard,
    ) {
        let message = Message::decode(&delivery.payload).inspect_err(|error| {
            let peer = &self.peer;
            let id = identity;
            tracing::debug!(%peer, %id, %error, "a twin request cannot be read");
        });
        let device = self.devices.get(identity);
        let session = device.and_then(|device| device.session.clone());
        let (Some(session), Ok(message)) = (session, message) else {
            return self.send_outcome(delivery.link, delivery.delivery, Ok(()));
        };
        let properties = message.properties.as_ref();
        let correlation = properties.and_then(|properties| properties.correlation_id.clone());
        let request = parse_request(&message);
        if let Ok(request) = &request {
            self.release_held_changes(identity, request, delivery.settled);
        }
        // The Java SDK takes the outcome of a subscription for its completion, and ignores the response.
        let unsettled = (matches!(request, Ok(Request::Notify(_))) && !delivery.settled)
            .then_some((delivery.link, delivery.delivery));
        // Later telemetry waits for it, because the Java SDK takes the next outcome on any link for the subscription's.
        let mut telemetry_turn = None;
        if unsettled.is_none() {
            self.send_outcome(delivery.link, delivery.delivery, Ok(()));
        } else if let Some(device) = self.devices.get_mut(identity) {
            telemetry_turn = Some(device.next_turn());
        }
        let identity = identity.clone();
        self.start_work(async move {
            let result = match request {
                Ok(request) => serve_request(&session, request).await,
                Err(refusal) => Err(refusal),
            };
            let twin_response = result.unwrap_or_else(|refusal| error_response(&session, &refusal));
            let response = encode(correlation, twin_response);
            if let Some(turn) = telemetry_turn {
                drop(turn.await);
            }
            Done::Twin {
                identity,
                response,
                request: guard,
                unsettled,
            }
        });
    }

    /// Forwards the held changes for a settled `PUT`, and discards them for a request that makes them obsolete.
    fn release_held_changes(&mut self, identity: &Identity, request: &Request, is_settled: bool) {
        let device = self.devices.get_mut(identity);
        let Some(device) = device.filter(|_| !matches!(request, Request::Report { .. })) else {
            return;
        };
        let held = device.desired.take_held(Instant::now());
        match (request, &device.desired) {
            (Request::Notify(true), _) => device.desired = DesiredGate::Requested,
            (Request::Notify(false), DesiredGate::Requested) => {
                device.desired = DesiredGate::Unused
            }
            _ => {}
        }
        if is_settled && *request == Request::Notify(true) {
            for change in held {
                self.deliver_to_device(identity, change);
            }
        }
    }

    /// Sends a response or notification on the device's twin link.
    pub(in crate::connection) fn send_twin_message(
        &mut self,
        identity: &Identity,
        message: Bytes,
        request: Option<DeliveryGuard>,
    ) {
        let device = self.devices.get(identity);
        if let Some(link) = device.and_then(|device| device.receiver(DeviceNode::Twin)) {
            self.send(link, Outgoing::new(message), request);
        }
    }

    /// Sends a desired properties patch.
    pub(super) fn send_desired(&mut self, identity: &Identity, version: u64, patch: Bytes) {
        let annotations = Map::new()
            .symbol("resource", "/properties/desired")
            .symbol("version", long(version));
        let message = Message {
            message_annotations: Some(annotations),
            ..Message::data(patch)
        };
        self.send_twin_message(identity, message.to_bytes(), None);
    }
}

fn parse_request(message: &Message) -> Result<Request, Refusal> {
    let invalid = |reason: &str| Refusal::new(ErrorCode::ArgumentInvalid, reason);
    let annotations = message.message_annotations.as_ref();
    let get = |name: &str| annotations.and_then(|annotations| annotations.get(name));
    let operation = get("operation")
        .and_then(Value::as_text)
        .unwrap_or_default();
    let resource = get("resource").and_then(Value::as_text);
    match (operation, resource) {
        ("GET", _) => Ok(Request::Get),
        ("PATCH", Some(resource)) if resource.eq_ignore_ascii_case(REPORTED) => {
            let expected = match get("version") {
                None | Some(Value::Null) => None,
                Some(value) => {
                    let number = value
                        .as_integer()
                        .and_then(|integer| u64::try_from(integer).ok());
                    Some(number.ok_or_else(|| invalid("version must be a number"))?)
                }
            };
            let patch = match &message.body {
                Body::Data(sections) if sections.len() == 1 => sections[0].clone(),
                _ => return Err(invalid("the body must be one data section")),
            };
            Ok(Request::Report { patch, expected })
        }
        ("PUT", Some(resource)) if resource.eq_ignore_ascii_case(NOTIFICATIONS) => {
            Ok(Request::Notify(true))
        }
        ("DELETE", Some(resource)) if resource.eq_ignore_ascii_case(NOTIFICATIONS) => {
            Ok(Request::Notify(false))
        }
        _ => Err(invalid("unknown twin operation or resource")),
    }
}

async fn serve_request(session: &Session, request: Request) -> Result<TwinResponse, Refusal> {
    let without_body = |status, version| TwinResponse {
        status,
        version,
        body: Vec::new(),
    };
    match request {
        Request::Get => Ok(TwinResponse {
            status: 200,
            version: None,
            body: session.twin().await?,
        }),
        Request::Report { patch, expected } => {
            let patch = session.parse_report(patch).await?;
            let version = session.report_patch(patch, expected).await?;
            Ok(without_body(204, Some(version)))
        }
        Request::Notify(enable) => {
            let channel = Channel::DesiredProperties;
            session
                .subscribe_with_retry(move |channels| {
                    if enable {
                        channels.with(channel)
                    } else {
                        channels.without(channel)
                    }
                })
                .await?;
            Ok(without_body(200, None))
        }
    }
}

fn error_response(session: &Session, refusal: &Refusal) -> TwinResponse {
    let id = session.identity();
    let code = refusal.code();
    let tracking = Uuid::new_v4();
    tracing::info!(hub = session.hub_label(), %id, %tracking, %code, "twin request refused: {refusal}");
    session.name_refusal(refusal, &tracking.to_string());
    let body = json!({
        "errorCode": code.number(),
        "trackingId": tracking.to_string(),
        "message": refusal.to_string(),
        "timestampUtc": session.now().to_iso(),
    });
    TwinResponse {
        status: i32::from(code.http_status()),
        version: None,
        body: body.to_string().into_bytes(),
    }
}

/// Encodes a response. The C SDK requires the status to be an int and the version a long.
fn encode(correlation: Option<MessageId>, twin_response: TwinResponse) -> Bytes {
    let mut annotations = Map::new().symbol("status", twin_response.status);
    if let Some(version) = twin_response.version {
        annotations = annotations.symbol("version", long(version));
    }
    let message = Message {
        message_annotations: Some(annotations),
        properties: Some(Properties {
            correlation_id: correlation,
            ..Properties::default()
        }),
        ..Message::data(twin_response.body)
    };
    message.to_bytes()
}

fn long(version: u64) -> Value {
    Value::Long(i64::try_from(version).unwrap_or(i64::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(annotations: Map, body: &'static str) -> Result<Request, Refusal> {
        parse_request(&Message {
            message_annotations: Some(annotations),
            ..Message::data(body.as_bytes())
        })
    }

    #[test]
    fn sdk_operations_are_parsed() {
        let get = Map::new().symbol("operation", "GET");
        assert_eq!(parse(get, " ").unwrap(), Request::Get);
        let patch = Map::new()
            .symbol("operation", "PATCH")
            .symbol("resource", REPORTED)
            .symbol("version", 7_i64);
        let report = Request::Report {
            patch: Bytes::from_static(b"{}"),
            expected: Some(7),
        };
        assert_eq!(parse(patch, "{}").unwrap(), report);
        for (operation, enable) in [("PUT", true), ("DELETE", false)] {
            let notify = Map::new()
                .symbol("operation", operation)
                .symbol("resource", NOTIFICATIONS);
            assert_eq!(parse(notify, "").unwrap(), Request::Notify(enable));
        }
    }

    #[test]
    fn invalid_requests_are_refused() {
        let annotations_for = |operation: &'static str, resource: &'static str| {
            Map::new()
                .symbol("operation", operation)
                .symbol("resource", resource)
        };
        for annotations in [
            Map::new(),
            annotations_for("PATCH", "/properties/desired"),
            annotations_for("PUT", "/x"),
            annotations_for("PATCH", REPORTED).symbol("version", "seven"),
        ] {
            assert!(parse(annotations, "{}").is_err());
        }
    }
}
