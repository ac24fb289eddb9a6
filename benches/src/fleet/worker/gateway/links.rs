//! The session of a gateway, without I/O: frames come in, and bytes collect in `output`.
//!
//! Device `n` has the handles `3n` for telemetry, and `3n + 1` and `3n + 2` for its twin if twin reads are enabled.

use std::collections::{HashMap, VecDeque};
use std::time::Duration;

use anyhow::{Context, bail};
use bytes::{BufMut as _, Bytes, BytesMut};
use roost_amqp::codec::delivery_state::DeliveryState;
use roost_amqp::codec::message::{Message, MessageId, Properties};
use roost_amqp::codec::performative::{AmqpError, Attach, Detach, Disposition, Flow, Performative};
use roost_amqp::codec::{Decode as _, Encode, Map, Reader, Role, SenderSettleMode, SequenceNo};
use roost_harness::amqp::frames;
use tokio::time::Instant;

use super::frame;
use crate::cluster::device_name;
use crate::fleet::worker::connection::Connection;
use crate::fleet::worker::shared::Offer;
use crate::sensor::Sensor;

const LINKS_PER_DEVICE: u32 = 3;
const TELEMETRY: u32 = 0;
const TWIN_RESPONSES: u32 = 1;
const TWIN_REQUESTS: u32 = 2;

/// The wait before a refused link or twin read is tried again.
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// No message is added while this many bytes wait for the socket.
const MAX_OUTPUT: usize = 256 * 1024;
/// Credit for twin responses.
const TWIN_CREDIT: u32 = 1_000;

#[derive(Debug)]
pub(super) struct Links<'c, 'a> {
    pub(super) output: BytesMut,
    connection: &'c mut Connection<'a>,
    devices: Vec<Device>,
    /// Maps remote link handles to local ones.
    handles: HashMap<u32, u32>,
    /// Messages by their delivery id, with the index of their device.
    unsettled: HashMap<u32, (usize, Offer)>,
    retries: VecDeque<(Instant, Retry)>,
    /// The next delivery id. Each delivery is one frame, so this is the next transfer id too.
    next_delivery: u32,
    /// The first transfer id that the hub's window does not allow.
    window_end: u32,
    last_sender: usize,
    sensor: Sensor,
}

#[derive(Debug, Clone, Default)]
struct Device {
    links: [Link; LINKS_PER_DEVICE as usize],
    twin: Twin,
    is_attached: bool,
}

#[derive(Debug, Clone, Copy, Default)]
struct Link {
    is_open: bool,
    sent: u32,
    /// The delivery count at which the credit ends.
    credit_end: u32,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Twin {
    #[default]
    Unread,
    Requested,
    Read,
}

#[derive(Debug, Clone, Copy)]
enum Retry {
    Attach(u32),
    ReadTwin(usize),
}

impl<'c, 'a> Links<'c, 'a> {
    /// Writes the protocol header, opens the connection and its session, and attaches all links.
    pub(super) fn open(connection: &'c mut Connection<'a>, header: &[u8]) -> Self {
        let shared = connection.shared;
        let count = shared.devices(connection.slot).len();
        let mut links = Self {
            output: BytesMut::from(header),
            sensor: Sensor::new(connection.slot, shared.assignment.message_size),
            connection,
            devices: vec![Device::default(); count],
            handles: HashMap::new(),
            unsettled: HashMap::new(),
            retries: VecDeque::new(),
            next_delivery: 0,
            window_end: 0,
            last_sender: 0,
        };
        links.put(&frames::open());
        links.put(&frames::begin());
        let handles = 0..count as u32 * LINKS_PER_DEVICE;
        for handle in
            handles.filter(|&handle| shared.assignment.reads_twins || split(handle).1 == TELEMETRY)
        {
            links.attach(handle);
        }
        links
    }

    fn put(&mut self, performative: &impl Encode) {
        frame::put(&mut self.output, frame::AMQP, |out| {
            performative.encode(out)
        });
    }

    fn attach(&mut self, handle: u32) {
        let (device, kind) = split(handle);
        let name = device_name(self.connection.shared.devices(self.connection.slot).start + device);
        let (role, node, snd_settle_mode) = match kind {
            TELEMETRY => (Role::Sender, "messages/events", SenderSettleMode::Unsettled),
            TWIN_RESPONSES => (Role::Receiver, "twin", SenderSettleMode::Settled),
            _ => (Role::Sender, "twin", SenderSettleMode::Unsettled),
        };
        let attach = frames::attach(handle, role, &format!("/devices/{name}/{node}"));
        self.put(&Attach {
            name: handle.to_string(),
            snd_settle_mode,
            ..attach
        });
    }

    /// Sends a message from the next device in turn, if that device is attached and has credit.
    pub(super) fn send(&mut self, offer: Offer) {
        self.last_sender = (self.last_sender + 1) % self.devices.len();
        let device = self.last_sender;
        if self.devices[device].is_attached
            && self.output.len() < MAX_OUTPUT
            && let message = Message::data(self.sensor.next_body()).to_bytes()
            && let Some(delivery) = self.transfer(device, TELEMETRY, &message)
        {
            self.unsettled.insert(delivery, (device, offer));
        } else {
            self.connection.shared.counts().unsent += 1;
        }
    }

    /// Queues a transfer and returns its delivery id, or `None` if there is no credit or the session window is full.
    fn transfer(&mut self, device: usize, kind: u32, message: &[u8]) -> Option<u32> {
        let link = &mut self.devices[device].links[kind as usize];
        let delivery = self.next_delivery;
        if link.sent >= link.credit_end || delivery >= self.window_end {
            return None;
        }
        link.sent += 1;
        self.next_delivery += 1;
        frame::put(&mut self.output, frame::AMQP, |out| {
            frames::transfer(device as u32 * LINKS_PER_DEVICE + kind, delivery).encode(out);
            out.put_slice(message);
        });
        Some(delivery)
    }

    pub(super) fn next_retry(&self) -> Option<Instant> {
        self.retries.front().map(|(at, _)| *at)
    }

    /// Runs the retries that are due.
    pub(super) fn retry(&mut self) {
        let now = Instant::now();
        while let Some(&(at, retry)) = self.retries.front()
            && at <= now
        {
            self.retries.pop_front();
            match retry {
                Retry::Attach(handle) => self.attach(handle),
                Retry::ReadTwin(device) => self.advance(device),
            }
        }
    }

    fn retry_later(&mut self, retry: Retry) {
        self.retries
            .push_back((Instant::now() + RETRY_DELAY, retry));
    }

    /// # Errors
    /// The frame ends the connection, or is not understood.
    pub(super) fn on_frame(&mut self, body: &Bytes) -> anyhow::Result<()> {
        let mut reader = Reader::new(body);
        match Performative::decode(&mut reader)? {
            Performative::Open(_) => {}
            Performative::Begin(begin) => self.window_end = begin.incoming_window,
            Performative::Attach(attach) => self.on_attach(&attach)?,
            Performative::Flow(flow) => self.on_flow(&flow),
            Performative::Disposition(disposition) => self.on_disposition(&disposition),
            Performative::Transfer(transfer) => {
                let message = Message::decode(&body.slice(body.len() - reader.remaining()..))?;
                self.on_twin(transfer.handle, &message);
            }
            Performative::Detach(detach) => self.on_detach(&detach)?,
            Performative::End(end) => {
                bail!("the session has ended: {}", describe(end.error.as_ref()))
            }
            Performative::Close(close) => bail!(
                "the connection has ended: {}",
                describe(close.error.as_ref())
            ),
        }
        Ok(())
    }

    fn on_attach(&mut self, attach: &Attach) -> anyhow::Result<()> {
        let handle = attach
            .name
            .parse()
            .context("the hub attaches an unknown link")?;
        self.handles.insert(attach.handle, handle);
        let (device, kind) = split(handle);
        // The hub refuses a link with an `attach` that has no source, followed by a `detach`.
        if kind == TWIN_RESPONSES && attach.source.is_some() {
            let next_outgoing_id = SequenceNo(self.next_delivery);
            self.put(&Flow {
                next_outgoing_id,
                ..frames::credit(handle, 0, TWIN_CREDIT)
            });
            self.devices[device].links[kind as usize].is_open = true;
            self.advance(device);
        }
        Ok(())
    }

    fn on_flow(&mut self, flow: &Flow) {
        let next = flow.next_incoming_id.map_or(0, |next| next.0);
        self.window_end = next.saturating_add(flow.incoming_window);
        if let Some(&handle) = flow.handle.and_then(|handle| self.handles.get(&handle)) {
            let (device, kind) = split(handle);
            let link = &mut self.devices[device].links[kind as usize];
            let count = flow.delivery_count.map_or(0, |count| count.0);
            link.credit_end = count.saturating_add(flow.link_credit.unwrap_or(0));
            link.is_open |= link.credit_end > 0;
            self.advance(device);
        }
    }

    /// Requests the device's twin if needed, or marks the device as attached once it is ready.
    fn advance(&mut self, index: usize) {
        let device = &mut self.devices[index];
        let needs_twin = self.connection.shared.assignment.reads_twins && device.twin != Twin::Read;
        if !needs_twin {
            if device.links[TELEMETRY as usize].is_open && !device.is_attached {
                device.is_attached = true;
                self.connection.device_attached();
            }
        } else if device.twin == Twin::Unread && device.links.iter().all(|link| link.is_open) {
            match self.transfer(index, TWIN_REQUESTS, &twin_request()) {
                Some(_) => self.devices[index].twin = Twin::Requested,
                None => self.retry_later(Retry::ReadTwin(index)),
            }
        }
    }

    fn on_twin(&mut self, handle: u32, response: &Message) {
        let Some((device, _)) = self.handles.get(&handle).copied().map(split) else {
            return;
        };
        let status = response
            .message_annotations
            .as_ref()
            .and_then(|all| all.get("status")?.as_integer());
        if status == Some(200) {
            self.devices[device].twin = Twin::Read;
            self.advance(device);
        } else {
            self.connection
                .shared
                .counts()
                .record_reason("the twin read is refused");
            self.devices[device].twin = Twin::Unread;
            self.retry_later(Retry::ReadTwin(device));
        }
    }

    fn on_disposition(&mut self, disposition: &Disposition) {
        let is_accepted = matches!(disposition.state, Some(DeliveryState::Accepted));
        for delivery in disposition.first.0..=disposition.last.unwrap_or(disposition.first).0 {
            if let Some((_, offer)) = self.unsettled.remove(&delivery) {
                self.connection.record_response(&offer, is_accepted);
            }
        }
        if let Some(DeliveryState::Rejected(rejected)) = &disposition.state {
            let reason = format!(
                "a message is rejected: {}",
                describe(rejected.error.as_ref())
            );
            self.connection.shared.counts().record_reason(&reason);
        }
    }

    fn on_detach(&mut self, detach: &Detach) -> anyhow::Result<()> {
        let handle = self
            .handles
            .remove(&detach.handle)
            .context("the hub detaches an unknown link")?;
        let reason = describe(detach.error.as_ref());
        if self.connection.temporary().is_some() && reason.starts_with("amqp:unauthorized-access") {
            bail!("the gateway's credential is no longer valid");
        }
        self.connection
            .shared
            .counts()
            .record_reason(&format!("a link is detached: {reason}"));
        let (index, kind) = split(handle);
        let device = &mut self.devices[index];
        device.links[kind as usize] = Link::default();
        device.twin = Twin::Unread;
        if std::mem::take(&mut device.is_attached) {
            self.connection.devices_detached(1);
            self.unsettled.retain(|_, (device, _)| *device != index);
        }
        self.put(&Detach {
            handle,
            closed: true,
            error: None,
        });
        self.retry_later(Retry::Attach(handle));
        Ok(())
    }
}

/// Splits a link handle into the device index and the link kind.
fn split(handle: u32) -> (usize, u32) {
    (
        (handle / LINKS_PER_DEVICE) as usize,
        handle % LINKS_PER_DEVICE,
    )
}

fn twin_request() -> Bytes {
    let request = Message {
        message_annotations: Some(Map::new().symbol("operation", "GET")),
        properties: Some(Properties {
            correlation_id: Some(MessageId::Ulong(1)),
            ..Properties::default()
        }),
        ..Message::data(&b" "[..])
    };
    request.to_bytes()
}

fn describe(error: Option<&AmqpError>) -> String {
    error.map_or_else(
        || "no error given".to_owned(),
        |error| {
            format!(
                "{} {}",
                error.condition,
                error.description.as_deref().unwrap_or_default()
            )
        },
    )
}
