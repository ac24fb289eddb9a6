//! Twins: `$iothub/twin/GET` and `PATCH` from the device, `$iothub/twin/res` and notifications of
//! desired properties to it.

use std::fmt::Write as _;
use std::num::NonZeroU16;
use std::sync::Arc;

use ntex::util::Bytes;
use roost_edge::{Answer, Place, Refusal, Session};
use roost_model::{Channel, ErrorCode, Timestamp};
use serde_json::json;
use uuid::Uuid;

use super::send;
use crate::connection::Outcome;
use crate::error::PacketError;
use crate::iothub::filter::Level::{self, Any, Exact};
use crate::iothub::filter::{OutboundTopic, Root};
use crate::iothub::{Event, IotHub, Link};
use crate::topic::request_id;

/// `$iothub/twin/res/{status}/?$rid={rid}`
pub(super) const RESPONSES: OutboundTopic = OutboundTopic {
    channel: Channel::TwinResponses,
    root: Root::Service,
    levels: &[Exact("twin"), Exact("res"), Level::Value, Level::Value],
};

/// `$iothub/twin/PATCH/properties/desired/?$version={n}`
pub(super) const DESIRED: OutboundTopic = OutboundTopic {
    channel: Channel::DesiredProperties,
    root: Root::Service,
    levels: &[
        Exact("twin"),
        Exact("PATCH"),
        Exact("properties"),
        Exact("desired"),
        Any,
    ],
};

/// A twin request, parsed from its topic.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum TwinRequest {
    /// `$iothub/twin/GET/?$rid={rid}`
    Get { rid: String },
    /// `$iothub/twin/PATCH/properties/reported/?$rid={rid}[&$version={n}]`
    Report {
        rid: String,
        version: Option<String>,
    },
}

/// The hub's answer to a twin request.
pub(crate) struct Answered {
    packet_id: Option<NonZeroU16>,
    rid: String,
    result: Result<TwinResponse, Refusal>,
}

pub(super) fn parse_topic(topic: &str) -> Option<TwinRequest> {
    let rest = topic.strip_prefix("$iothub/twin/")?;
    if let Some(query) = rest.strip_prefix("GET/") {
        let rid = request_id(query)?.to_owned();
        return Some(TwinRequest::Get { rid });
    }
    let query = rest.strip_prefix("PATCH/properties/reported/")?;
    let version = query
        .split('&')
        .find_map(|pair| pair.strip_prefix("$version="));
    Some(TwinRequest::Report {
        rid: request_id(query)?.to_owned(),
        version: version.map(str::to_owned),
    })
}

/// Serves a request. Reported-property patches reach the hub in the order of their arrival. Without a leader the request
/// waits, and occupies a place in the window.
///
/// Small clients subscribe and ask for their twin without waiting for SUBACK, so no response overtakes a SUBSCRIBE.
pub(super) async fn serve(
    session: Arc<Session>,
    packet_id: Option<NonZeroU16>,
    request: TwinRequest,
    payload: bytes::Bytes,
) -> Event {
    let (result, rid) = match request {
        TwinRequest::Get { rid } => {
            let twin = session.twin().await;
            (
                twin.map(|twin| TwinResponse::new(200, &rid, None, twin)),
                rid,
            )
        }
        TwinRequest::Report { rid, version } => {
            let reported = report(&session, version.as_deref(), payload).await;
            session.wait_for_subscriptions().await;
            let stored = |version| TwinResponse::new(204, &rid, Some(version), Vec::new());
            (reported.map(stored), rid)
        }
    };
    Event::Twin(Box::new(Answered {
        packet_id,
        rid,
        result,
    }))
}

/// Applies a reported-property patch, if the twin has the `$version` that the device expects.
async fn report(
    session: &Session,
    version: Option<&str>,
    payload: bytes::Bytes,
) -> Result<u64, Refusal> {
    let expected = version.map(str::parse::<u64>).transpose();
    let expected = expected
        .map_err(|_| Refusal::new(ErrorCode::ArgumentInvalid, "$version must be a number"))?;
    let patch = session.parse_report(payload).await?;
    session.report_patch(patch, expected).await
}

/// Sends the response if the client has subscribed to twin responses, and then lets the request be acknowledged.
pub(crate) fn on_answered(
    client: &IotHub,
    link: &mut Link,
    answered: Answered,
) -> Result<(), PacketError> {
    let response = match answered.result {
        Ok(response) => response,
        // The request cannot wait any longer: its outcome is unknown, or its session has ended. SDKs give up on a
        // status, but repeat a request whose connection ends.
        Err(refusal) if refusal.answer(Place::TwinRequest) == Answer::Wait => {
            return Err(PacketError::TwinUnanswered(refusal));
        }
        Err(refusal) => TwinResponse::refused(&client.session, &link.peer, &answered.rid, &refusal),
    };
    if client.subscriptions.has(Channel::TwinResponses) {
        send(link, response.topic, Bytes::from(response.body));
    }
    if let Some(id) = answered.packet_id {
        link.publishes.resolve(id, Outcome::Done);
    }
    Ok(())
}

/// Sends a desired properties patch.
pub(super) fn notify(link: &Link, version: u64, patch: &[u8]) {
    let topic = format!("$iothub/twin/PATCH/properties/desired/?$version={version}");
    send(link, topic, Bytes::copy_from_slice(patch));
}

/// The response on `$iothub/twin/res/{status}/?$rid={rid}[&$version={n}]`.
#[derive(Debug, PartialEq, Eq)]
struct TwinResponse {
    topic: String,
    body: Vec<u8>,
}

impl TwinResponse {
    fn new(status: u16, rid: &str, version: Option<u64>, body: Vec<u8>) -> Self {
        let mut topic = format!("$iothub/twin/res/{status}/?$rid={rid}");
        if let Some(version) = version {
            // Writing to a String can't fail.
            let _ = write!(topic, "&$version={version}");
        }
        Self { topic, body }
    }

    fn refused(session: &Session, peer: &str, rid: &str, refusal: &Refusal) -> Self {
        let id = session.identity();
        let hub = session.hub_label();
        let tracking = Uuid::new_v4();
        tracing::info!(hub, %peer, %id, %tracking, code = %refusal.code(), "twin request refused: {refusal}");
        session.name_refusal(refusal, &tracking.to_string());
        Self::error(rid, refusal, tracking, session.now())
    }

    /// Builds an error response. The Node.js SDK detects errors by `errorCode` in the body, and displays `message`.
    fn error(rid: &str, refusal: &Refusal, tracking: Uuid, at: Timestamp) -> Self {
        let code = refusal.code();
        let body = json!({
            "errorCode": code.number(),
            "trackingId": tracking.to_string(),
            "message": refusal.to_string(),
            "timestampUtc": at.to_iso(),
        });
        Self::new(code.http_status(), rid, None, body.to_string().into_bytes())
    }
}

#[cfg(test)]
mod tests {
    use roost_model::ErrorCode;

    use super::*;

    #[test]
    fn the_response_topic_echoes_the_request_id_before_the_version() {
        let got = TwinResponse::new(200, "a%20b", None, Vec::new());
        assert_eq!(got.topic, "$iothub/twin/res/200/?$rid=a%20b");
        let reported = TwinResponse::new(204, "7", Some(12), Vec::new());
        assert_eq!(reported.topic, "$iothub/twin/res/204/?$rid=7&$version=12");
    }

    #[test]
    fn an_error_has_the_status_in_the_topic_and_the_code_in_the_body() {
        let refusal = Refusal::new(ErrorCode::PreconditionFailed, "at version 3");
        let response = TwinResponse::error("1", &refusal, Uuid::nil(), Timestamp::from_secs(0));
        assert_eq!(response.topic, "$iothub/twin/res/412/?$rid=1");
        let body: serde_json::Value = serde_json::from_slice(&response.body).unwrap();
        assert_eq!(body["errorCode"], 412_001);
        assert_eq!(body["message"], "at version 3");
        assert_eq!(body["trackingId"], Uuid::nil().to_string());
        assert!(body["timestampUtc"].is_string());
    }
}
