//! Maximum-size telemetry messages over each protocol.

use std::fmt::Write as _;

use anyhow::ensure;
use bytes::Bytes;
use futures::future::BoxFuture;
use reqwest::Method;
use roost_amqp::codec::delivery_state::DeliveryState;
use roost_amqp::codec::message::Message;
use roost_amqp::codec::{Encode as _, Map};
use roost_harness::amqp::Peer;
use roost_model::Limits;
use roost_mqtt::client::{Client, QoS};
use serde_json::{Value, json};
use tokio::task::block_in_place;

use crate::neighbours::https::Https;
use crate::neighbours::node::{Node, TELEMETRY};
use crate::neighbours::request::{Request, Size};

/// The combined length of a property's name and value, such as `p0001` and `x`.
const PROPERTY_BYTES: usize = 6;
/// The length of a property in a topic, including separators.
const PROPERTY_IN_TOPIC: usize = PROPERTY_BYTES + 2;
/// The number of properties per AMQP message. With their names, they encode as about 8,000 AMQP values.
const AMQP_PROPERTIES: usize = 4_000;

#[derive(Debug)]
pub(super) struct Publish {
    client: Client,
    topic: String,
    payload: Vec<u8>,
}

#[derive(Debug)]
pub(super) struct AmqpMessage {
    peer: Peer,
    message: Bytes,
}

/// Returns a payload that fills the space left by the properties.
fn payload(size: Size, properties: usize) -> Vec<u8> {
    let max = size.of(Limits::default().max_message_bytes);
    vec![b'x'; max - properties * PROPERTY_BYTES]
}

pub(super) async fn batch(node: &Node, size: Size) -> anyhow::Result<Https> {
    let device = node.device("longest-batch").await?.identity;
    let limits = Limits::default();
    let body = "x".repeat(limits.max_batch_bytes / limits.max_batch_messages);
    let message = json!({ "body": body, "base64Encoded": false });
    let messages = vec![message; size.of(limits.max_batch_messages)];
    let path = format!("/devices/{device}/messages/events");
    let post = Https::new(node, Method::POST, path).json(&Value::Array(messages));
    Ok(post.header("Content-Type", "application/vnd.microsoft.iothub.json"))
}

pub(super) async fn publish(node: &Node, size: Size) -> anyhow::Result<Publish> {
    let device = node.device("longest-publish").await?;
    let mut topic = device.topic(&[]);
    let available = size.of(usize::from(u16::MAX)) - topic.len();
    let properties = available / PROPERTY_IN_TOPIC;
    for number in 0..properties {
        write!(topic, "p{number:04}=x&")?;
    }
    Ok(Publish {
        client: node.client(&device).await?,
        topic,
        payload: payload(size, properties),
    })
}

pub(super) async fn message(node: &Node, size: Size) -> anyhow::Result<AmqpMessage> {
    let device = node.device("longest-message").await?;
    let count = size.of(AMQP_PROPERTIES);
    let properties = (0..count).fold(Map::new(), |map, number| {
        map.string(format!("p{number:04}"), "x")
    });
    let message = Message {
        application_properties: Some(properties),
        ..Message::data(payload(size, count))
    };
    Ok(AmqpMessage {
        peer: block_in_place(|| node.sender(&device))?,
        message: message.to_bytes(),
    })
}

impl Request for Publish {
    fn execute(&mut self) -> BoxFuture<'_, anyhow::Result<()>> {
        Box::pin(async {
            let sent = self
                .client
                .publish(&self.topic, &self.payload, QoS::AtLeastOnce);
            Ok(sent.await?.await?)
        })
    }
}

impl Request for AmqpMessage {
    fn execute(&mut self) -> BoxFuture<'_, anyhow::Result<()>> {
        Box::pin(async {
            let state = block_in_place(|| self.peer.send(TELEMETRY, 0, &self.message))?;
            ensure!(state == DeliveryState::Accepted, "{state:?}");
            Ok(())
        })
    }
}
