//! The bodies of provisioning requests.

use std::time::Duration;

use reqwest::Method;
use roost_amqp::codec::delivery_state::DeliveryState;
use roost_amqp::codec::message::{Body, Message};
use roost_amqp::codec::sasl::SaslCode;
use roost_amqp::codec::{Encode as _, Map, Role};
use roost_harness::amqp::{Peer, frames};
use roost_harness::from_now;
use roost_model::SymmetricKey;
use serde_json::{Value, json};

use super::handshake::{begin_sasl, outcome, plain};
use crate::fixture::{node, owner, rejection};

const ID: &str = "amqp-registration";
const REQUESTS: u32 = 10;
const RESPONSES: u32 = 11;

/// Creates an enrollment, and connects its device.
async fn registrant() -> Peer {
    let key = SymmetricKey::from_bytes(vec![7; 32]).unwrap();
    let keys = json!({"primaryKey": key.to_base64(), "secondaryKey": key.to_base64()});
    let attestation = json!({"type": "symmetricKey", "symmetricKey": keys});
    let enrollment = json!({"registrationId": ID, "attestation": attestation});
    let hub = owner(0);
    let path = format!("/enrollments/{ID}");
    let _: Value = hub
        .call(Method::PUT, &path, Some(&enrollment))
        .await
        .unwrap();
    let status: Value = hub
        .call(Method::GET, "/admin/provisioning", None)
        .await
        .unwrap();
    let address = format!("{}/registrations/{ID}", status["idScope"].as_str().unwrap());
    let expiry = from_now(Duration::from_secs(3_600));
    let token = roost_model::sign(
        &address.replace('/', "%2F"),
        &key,
        expiry,
        Some("registration"),
    );

    let mut wire = begin_sasl(node(0));
    wire.queue_sasl(&plain(&address, &token));
    wire.flush().unwrap();
    assert_eq!(outcome(&mut wire), Some(SaslCode::Ok));
    let mut peer = Peer::open_on(wire, &frames::open()).unwrap();
    for (handle, role) in [(REQUESTS, Role::Sender), (RESPONSES, Role::Receiver)] {
        peer.attached(&frames::attach(handle, role, &address))
            .unwrap();
    }
    peer.say(&frames::credit(RESPONSES, 0, 10)).unwrap();
    peer
}

#[tokio::test]
async fn the_operation_type_as_a_body_is_a_registration_without_a_payload() {
    let mut peer = registrant().await;
    let mut register = |body: &str| {
        let message = Message {
            application_properties: Some(
                Map::new().string("iotdps-operation-type", "iotdps-register"),
            ),
            body: Body::value(&body.into()),
            ..Message::default()
        };
        peer.send(REQUESTS, 0, &message.to_bytes()).unwrap()
    };
    let refused = register("other text");
    assert_eq!(rejection(&refused), "com.microsoft:argument-error");
    assert_eq!(register("iotdps-register"), DeliveryState::Accepted);
}
