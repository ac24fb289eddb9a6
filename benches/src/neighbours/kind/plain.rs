//! Maximum-size requests of plain MQTT: profiles, subscriptions and retained messages.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;

use anyhow::{Context as _, ensure};
use futures::future::BoxFuture;
use reqwest::Method;
use roost_mqtt::client::{Client, ConnectOptions, QoS};
use rustls::{ClientConnection, StreamOwned};
use serde_json::json;
use tokio::task::block_in_place;

use crate::neighbours::https::{Https, Sequence};
use crate::neighbours::node::{Node, TIMEOUT};
use crate::neighbours::request::{Request, Size};

const DEVICE: &str = "plain";
const PASSWORD: &str = "a-password-for-measurements";
const TEMPLATES: usize = 100;
const FILTERS: usize = 10_000;
/// The number of retained messages in a full page, and the size of each.
const RETAINED: usize = 1_000;
const RETAINED_BYTES: usize = 1_000;

/// A SUBSCRIBE and an UNSUBSCRIBE of the same filters.
#[derive(Debug)]
pub(super) struct Subscriptions {
    client: Client,
    filters: Vec<String>,
}

pub(super) fn profile(node: &Node, size: Size) -> Sequence {
    let levels = "ninebytes/".repeat(100);
    let topics = Vec::from_iter(
        (0..size.of(TEMPLATES)).map(|number| format!("{{device}}/{number}/{levels}end")),
    );
    let reported = Vec::from_iter(
        topics
            .iter()
            .map(|topic| json!({"topic": topic, "path": "a.b.c"})),
    );
    let profile = json!({"publish": topics, "subscribe": topics, "offline": "queue", "commands": topics,
        "desired": topics, "reported": reported});
    let request = |method| Https::new(node, method, "/admin/profiles/longest");
    Sequence {
        steps: vec![request(Method::PUT).json(&profile)],
        cleanup: vec![request(Method::DELETE)],
    }
}

pub(super) async fn subscriptions(node: &Node, size: Size) -> anyhow::Result<Subscriptions> {
    let levels = "/".repeat(90);
    Ok(Subscriptions {
        client: Client::connect(login(node).await?).await?,
        filters: (0..size.of(FILTERS))
            .map(|number| format!("{DEVICE}/{number}{levels}"))
            .collect(),
    })
}

pub(super) async fn retained(node: &Node, size: Size) -> anyhow::Result<Https> {
    let options = login(node).await?;
    let count = size.of(RETAINED);
    block_in_place(|| publish_retained(options, count))?;
    Ok(
        Https::new(node, Method::GET, format!("/messages/retained?max={count}"))
            .expect_in_tail("aaaa"),
    )
}

async fn login(node: &Node) -> anyhow::Result<ConnectOptions> {
    let device = node.device(DEVICE).await?;
    let login = json!({"profile": "device", "primaryPassword": PASSWORD});
    Https::new(node, Method::PUT, format!("/devices/{DEVICE}/mqtt"))
        .json(&login)
        .send()
        .await?;
    Ok(ConnectOptions {
        username: Some(DEVICE.to_owned()),
        password: Some(PASSWORD.to_owned()),
        max_packet: 1 << 20,
        ..node.options(&device)
    })
}

/// Writes the packets directly, because [`Client`] cannot set the retain flag. Blocks the thread.
fn publish_retained(options: ConnectOptions, count: usize) -> anyhow::Result<()> {
    const CONNECT: u8 = 0x10;
    const RETAINED_PUBLISH: u8 = 0x33;
    // MQTT 3.1.1 with a user name, a password, a clean session and no keep-alive.
    const CONNECT_HEADER: &[u8] = b"\x00\x04MQTT\x04\xc2\x00\x00";
    let tls = options.tls.context("the node has no TLS")?;
    let socket = TcpStream::connect(&options.address)?;
    socket.set_read_timeout(Some(TIMEOUT))?;
    let mut stream = StreamOwned::new(ClientConnection::new(tls.config, tls.server_name)?, socket);
    let names = [DEVICE, DEVICE, PASSWORD].map(string).concat();
    stream.write_all(&packet(
        CONNECT,
        &[CONNECT_HEADER, names.as_slice()].concat(),
    ))?;
    let mut reply = [0_u8; 4];
    stream.read_exact(&mut reply)?;
    ensure!(reply[3] == 0, "CONNACK {}", reply[3]);
    for id in 1..=u16::try_from(count)? {
        let mut body = string(&format!("{DEVICE}/{id}"));
        body.extend(id.to_be_bytes());
        body.extend([b'a'; RETAINED_BYTES]);
        stream.write_all(&packet(RETAINED_PUBLISH, &body))?;
    }
    for _ in 0..count {
        stream.read_exact(&mut reply)?;
    }
    Ok(())
}

fn string(text: &str) -> Vec<u8> {
    [
        (text.len() as u16).to_be_bytes().as_slice(),
        text.as_bytes(),
    ]
    .concat()
}

fn packet(first_byte: u8, body: &[u8]) -> Vec<u8> {
    let mut bytes = vec![first_byte];
    let mut length = body.len();
    while length >= 0x80 {
        bytes.push(length as u8 | 0x80);
        length >>= 7;
    }
    bytes.push(length as u8);
    bytes.extend_from_slice(body);
    bytes
}

impl Request for Subscriptions {
    fn execute(&mut self) -> BoxFuture<'_, anyhow::Result<()>> {
        Box::pin(async {
            let names = Vec::from_iter(self.filters.iter().map(String::as_str));
            let filters = Vec::from_iter(names.iter().map(|name| (*name, QoS::AtLeastOnce)));
            let granted = self.client.subscribe(&filters).await?;
            ensure!(granted.iter().all(Option::is_some), "a filter was refused");
            Ok(self.client.unsubscribe(&names).await?)
        })
    }
}
