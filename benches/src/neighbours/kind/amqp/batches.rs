//! Blocking helpers that send frames in batches, within the hub's credit.

use anyhow::ensure;
use bytes::Bytes;
use roost_amqp::codec::message::Message;
use roost_amqp::codec::performative::{Detach, Performative};
use roost_amqp::codec::{Role, Value};
use roost_harness::amqp::{Peer, Said, frames};

/// The number of links or messages per batch.
const BATCH: usize = 100;
/// The number of tokens per batch.
const TOKEN_BATCH: usize = 16;
/// The handle of the link that sends requests to `$cbs`, the token endpoint.
const CBS: u32 = 0;

/// Attaches a sender to each address, with handles from `first` on.
pub(super) fn attach_senders(
    peer: &mut Peer,
    first: u32,
    addresses: &[String],
) -> anyhow::Result<()> {
    for (first, batch) in (first..).step_by(BATCH).zip(addresses.chunks(BATCH)) {
        for (handle, address) in (first..).zip(batch) {
            let attach = frames::attach(handle, Role::Sender, address);
            peer.wire.queue_frame(0, &attach, &[]);
        }
        peer.wire.flush()?;
        for _ in batch {
            peer.await_said("credit", |frame| match &frame.performative {
                Performative::Flow(flow) => flow.handle.is_some_and(|handle| handle >= first),
                _ => false,
            })?;
        }
    }
    Ok(())
}

/// Attaches a receiver to each address, and takes `count` messages on each without settling them.
pub(super) fn receive_unsettled(
    peer: &mut Peer,
    first: u32,
    addresses: &[String],
    count: u32,
) -> anyhow::Result<()> {
    for (first, batch) in (first..).step_by(BATCH).zip(addresses.chunks(BATCH)) {
        for (handle, address) in (first..).zip(batch) {
            let attach = frames::attach(handle, Role::Receiver, address);
            peer.wire.queue_frame(0, &attach, &[]);
            peer.wire
                .queue_frame(0, &frames::credit(handle, 0, count), &[]);
        }
        peer.wire.flush()?;
        for _ in 0..batch.len() * count as usize {
            peer.await_said("a message", is_transfer)?;
        }
    }
    Ok(())
}

pub(super) fn detach_links(peer: &mut Peer, handles: &[u32]) -> anyhow::Result<()> {
    for batch in handles.chunks(BATCH) {
        for &handle in batch {
            let detach = Detach {
                handle,
                closed: true,
                error: None,
            };
            peer.wire.queue_frame(0, &detach, &[]);
        }
        peer.wire.flush()?;
        for _ in batch {
            let farewell = peer.farewell()?;
            ensure!(farewell.condition.is_empty(), "{farewell:?}");
        }
    }
    Ok(())
}

pub(super) fn put_tokens(peer: &mut Peer, requests: &[Bytes]) -> anyhow::Result<()> {
    for batch in requests.chunks(TOKEN_BATCH) {
        for request in batch {
            peer.queue_message(CBS, 0, request);
        }
        peer.wire.flush()?;
        for _ in batch {
            let response = Message::decode(&peer.await_said("a response", is_transfer)?.payload)?;
            let properties = response.application_properties.unwrap_or_default();
            let is_accepted = properties.get("status-code") == Some(&Value::Int(200));
            ensure!(is_accepted, "a token is refused: {properties:?}");
        }
    }
    Ok(())
}

/// Sends each message `copies` times to an address. Outcomes are ignored, because a queue may be full from an earlier
/// run.
pub(super) fn send_copies(
    peer: &mut Peer,
    handle: u32,
    address: &str,
    messages: &[Bytes],
    copies: u32,
) -> anyhow::Result<()> {
    peer.attached(&frames::attach(handle, Role::Sender, address))?;
    for batch in (0..copies).flat_map(|_| messages.chunks(BATCH)) {
        for message in batch {
            peer.queue_message(handle, 0, message);
        }
        peer.wire.flush()?;
        let mut settled = 0;
        peer.await_said("outcomes", |frame| {
            if let Performative::Disposition(range) = &frame.performative {
                settled += 1 + range.last.map_or(0, |last| last.ahead_of(range.first));
            }
            settled as usize == batch.len()
        })?;
    }
    Ok(())
}

fn is_transfer(frame: &Said) -> bool {
    matches!(frame.performative, Performative::Transfer(_))
}
