//! A field gateway: many devices, tokens and links on one AMQP connection.

mod batches;

use std::fmt;

use bytes::Bytes;
use futures::future::BoxFuture;
use roost_amqp::codec::Encode as _;
use roost_amqp::codec::message::{Message, Properties};
use roost_harness::amqp::frames;
use roost_harness::from_now;
use tokio::task::block_in_place;

use self::batches::{attach_senders, detach_links, put_tokens, receive_unsettled, send_copies};
use crate::neighbours::fleet::name;
use crate::neighbours::node::{Node, TIMEOUT};
use crate::neighbours::request::{Request, Size};

const DEVICES: usize = 1_000;
const TOKENS: usize = 16_000;
const RENEWALS: usize = 1_000;
const DETACHES: usize = 10_000;
/// The number of messages that each device leaves unsettled.
const UNSETTLED: u32 = 20;
/// The handle of the link that receives responses from `$cbs`, the token endpoint.
const CBS_RESPONSES: u32 = 1;
/// The first free handle; those before it belong to `$cbs`.
const FIRST_HANDLE: u32 = 10;
const COMMANDS: &str = "/messages/devicebound";

/// A request that blocks its thread.
struct Blocking<F>(F);

impl<F> fmt::Debug for Blocking<F> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Blocking")
    }
}

impl<F: FnMut() -> anyhow::Result<()> + Send> Request for Blocking<F> {
    fn execute(&mut self) -> BoxFuture<'_, anyhow::Result<()>> {
        Box::pin(async { block_in_place(&mut self.0) })
    }
}

/// Builds a request that opens a connection and attaches a telemetry link for each device.
pub(super) fn gateway(node: &Node, size: Size) -> impl Request + use<> {
    let node = node.clone();
    let addresses = device_addresses(size, "events");
    Blocking(move || attach_senders(&mut node.peer()?, FIRST_HANDLE, &addresses))
}

/// Builds a request that opens a connection, sends many tokens, and attaches the same number of links that only the
/// oldest token authorizes.
pub(super) fn tokens(node: &Node, size: Size) -> impl Request + use<> {
    let request = |number| token_request(node, &[&format!("%{number:0100}")]);
    let requests: Vec<Bytes> = (0..size.of(TOKENS)).map(request).collect();
    let node = node.clone();
    let addresses = vec![COMMANDS.to_owned(); requests.len()];
    Blocking(move || {
        let mut peer = node.peer()?;
        put_tokens(&mut peer, &requests)?;
        attach_senders(&mut peer, FIRST_HANDLE, &addresses)
    })
}

/// Prepares repeated renewals of the token that all devices of a connection use. Blocks the thread.
pub(super) fn renewal(node: &Node, size: Size) -> anyhow::Result<impl Request + use<>> {
    let mut peer = node.peer()?;
    attach_senders(&mut peer, FIRST_HANDLE, &device_addresses(size, "events"))?;
    // A long run needs more than the initial credit for responses.
    peer.say(&frames::credit(CBS_RESPONSES, 0, u32::MAX))?;
    let requests = vec![token_request(node, &[]); size.of(RENEWALS)];
    Ok(Blocking(move || put_tokens(&mut peer, &requests)))
}

/// Prepares attaching and detaching links in a session with many unsettled deliveries. Blocks the thread.
pub(super) fn detach(node: &Node, size: Size) -> anyhow::Result<impl Request + use<>> {
    let queues = device_addresses(size, "devicebound");
    let commands: Vec<Bytes> = queues.iter().map(|queue| command(queue)).collect();
    send_copies(
        &mut node.peer()?,
        FIRST_HANDLE,
        COMMANDS,
        &commands,
        UNSETTLED,
    )?;
    let mut peer = node.peer()?;
    receive_unsettled(&mut peer, FIRST_HANDLE, &queues, UNSETTLED)?;
    let addresses = vec![COMMANDS.to_owned(); size.of(DETACHES)];
    let first = FIRST_HANDLE + u32::try_from(queues.len())?;
    let handles: Vec<u32> = (first..).take(addresses.len()).collect();
    Ok(Blocking(move || {
        attach_senders(&mut peer, first, &addresses)?;
        detach_links(&mut peer, &handles)
    }))
}

fn device_addresses(size: Size, messages: &str) -> Vec<String> {
    let address = |number| format!("/devices/{}/messages/{messages}", name(number));
    (0..size.of(DEVICES)).map(address).collect()
}

fn token_request(node: &Node, resource: &[&str]) -> Bytes {
    frames::put_token(0, &node.owner.token(resource, from_now(TIMEOUT * 12)))
}

fn command(queue: &str) -> Bytes {
    let mut message = Message::data("unsettled");
    message.properties = Some(Properties {
        to: Some(queue.to_owned()),
        ..Properties::default()
    });
    message.to_bytes()
}
