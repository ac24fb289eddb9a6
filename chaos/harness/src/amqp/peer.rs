use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, bail};
use bytes::{BufMut, Bytes, BytesMut};
use roost_amqp::codec::delivery_state::DeliveryState;
use roost_amqp::codec::message::Message;
use roost_amqp::codec::performative::{AmqpError, Attach, Close, Open, Performative};
use roost_amqp::codec::{Decode, Encode, Reader, Role, Value};
use rustls::ClientConfig;

use super::frames;
use super::wire::{AMQP_HEADER, Heard, Wire};

/// Maximum payload per transfer, leaving room in the frame for the header and performative.
const MAX_TRANSFER_BYTES: usize = 60_000;

/// The channel number of a [`Peer`]'s only session.
const CHANNEL: u16 = 0;
/// Handles of the links to and from `$cbs`.
const CBS_SENDER: u32 = 0;
const CBS_RECEIVER: u32 = 1;

/// A client with an open connection and session. It discards frames that it is not waiting for, so operations must be
/// sequential.
#[derive(Debug)]
pub struct Peer {
    /// The underlying connection, for raw access.
    pub wire: Wire,
    next_delivery: u32,
    has_cbs: bool,
}

/// A performative from the hub, with its payload.
#[derive(Debug, Clone, PartialEq)]
pub struct Said {
    /// The session's channel number.
    pub channel: u16,
    pub performative: Performative,
    /// The message of a transfer.
    pub payload: Bytes,
}

/// A `detach`, `end` or `close` from the hub, with its error.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Farewell {
    /// `detach`, `end` or `close`.
    pub what: &'static str,
    /// The error condition, or empty if the frame carries no error.
    pub condition: String,
    /// The human-readable error description.
    pub description: String,
    /// The name of the service's error code, from the error's `info` map, or empty if there is no code.
    pub code: String,
}

impl Peer {
    /// Opens a connection and begins a session, without authenticating.
    ///
    /// # Errors
    /// The handshake fails.
    pub fn open(
        address: SocketAddr,
        tls: Arc<ClientConfig>,
        timeout: Duration,
    ) -> anyhow::Result<Self> {
        Self::open_on(Wire::connect(address, tls, timeout)?, &frames::open())
    }

    /// Sends `open` and begins a session on a connection that has completed at most the SASL exchange.
    ///
    /// # Errors
    /// The handshake fails.
    pub fn open_on(wire: Wire, open: &Open) -> anyhow::Result<Self> {
        let mut peer = Self::on(wire);
        peer.wire.queue(&AMQP_HEADER);
        peer.say(open)?;
        peer.say(&frames::begin())?;
        match peer.wire.receive()? {
            Some(Heard::Header(AMQP_HEADER)) => {}
            other => bail!("expected the header of AMQP, not {other:?}"),
        }
        peer.await_said("open", |frame| {
            matches!(frame.performative, Performative::Open(_))
        })?;
        peer.await_said("begin", |frame| {
            matches!(frame.performative, Performative::Begin(_))
        })?;
        Ok(peer)
    }

    /// Wraps a connection without performing the handshake.
    pub fn on(wire: Wire) -> Self {
        Self {
            wire,
            next_delivery: 0,
            has_cbs: false,
        }
    }

    /// Sends a performative in the session.
    ///
    /// # Errors
    /// The connection is closed.
    pub fn say(&mut self, body: &impl Encode) -> anyhow::Result<()> {
        self.say_with(body, &[])
    }

    /// Sends a performative with a payload.
    ///
    /// # Errors
    /// The connection is closed.
    pub fn say_with(&mut self, body: &impl Encode, payload: &[u8]) -> anyhow::Result<()> {
        self.wire.queue_frame(CHANNEL, body, payload);
        Ok(self.wire.flush()?)
    }

    /// Returns the next performative, or `None` if the hub has closed the connection.
    ///
    /// # Errors
    /// The read times out, or the frame is not a performative.
    pub fn hear(&mut self) -> anyhow::Result<Option<Said>> {
        match self.wire.receive()? {
            None => Ok(None),
            Some(Heard::Frame { channel, body }) => {
                let mut reader = Reader::new(&body);
                let performative = Performative::decode(&mut reader)?;
                let payload = body.slice(body.len() - reader.remaining()..);
                Ok(Some(Said {
                    channel,
                    performative,
                    payload,
                }))
            }
            Some(other) => bail!("expected a frame, not {other:?}"),
        }
    }

    /// Waits for a matching performative, discarding others.
    ///
    /// # Errors
    /// The hub ends a link, the session or the connection instead, or the read times out.
    pub fn await_said(
        &mut self,
        what: &str,
        mut predicate: impl FnMut(&Said) -> bool,
    ) -> anyhow::Result<Said> {
        loop {
            let frame = self.hear()?;
            let frame =
                frame.with_context(|| format!("connection closed while waiting for {what}"))?;
            if predicate(&frame) {
                return Ok(frame);
            }
            if let Some(farewell) = Farewell::of(&frame.performative) {
                bail!("{farewell:?} instead of {what}");
            }
        }
    }

    /// Waits for a `detach`, `end` or `close`, discarding other frames.
    ///
    /// # Errors
    /// The socket closes without such a frame, or the read times out.
    pub fn farewell(&mut self) -> anyhow::Result<Farewell> {
        loop {
            let frame = self
                .hear()?
                .context("closed without detach, end or close")?;
            if let Some(farewell) = Farewell::of(&frame.performative) {
                return Ok(farewell);
            }
        }
    }

    /// Attaches a link and waits until the hub accepts it or refuses it with a `detach`. A sender link counts as
    /// accepted once the hub has granted credit.
    ///
    /// # Errors
    /// The session or the connection ends.
    pub fn attach(&mut self, attach: &Attach) -> anyhow::Result<Result<(), Farewell>> {
        self.say(attach)?;
        loop {
            let frame = self
                .hear()?
                .context("connection closed while waiting for an attach")?;
            match &frame.performative {
                Performative::Attach(_) if attach.role == Role::Receiver && !is_refusal(&frame) => {
                    return Ok(Ok(()));
                }
                Performative::Flow(flow) if flow.handle == Some(attach.handle) => {
                    return Ok(Ok(()));
                }
                other => match Farewell::of(other) {
                    Some(farewell) if farewell.what == "detach" => return Ok(Err(farewell)),
                    Some(farewell) => bail!("{farewell:?} instead of an attach"),
                    None => {}
                },
            }
        }
    }

    /// Like [`Peer::attach`], but treats a refusal as an error.
    ///
    /// # Errors
    /// The hub refuses the link.
    pub fn attached(&mut self, attach: &Attach) -> anyhow::Result<()> {
        match self.attach(attach)? {
            Ok(()) => Ok(()),
            Err(farewell) => bail!("{} refused: {farewell:?}", attach.name),
        }
    }

    /// Queues a message, split into as many transfer frames as needed, and returns its delivery id.
    pub fn queue_message(&mut self, handle: u32, format: u32, payload: &[u8]) -> u32 {
        let delivery = self.next_delivery;
        self.next_delivery += 1;
        let mut rest = payload;
        loop {
            let (part, remainder) = rest.split_at(rest.len().min(MAX_TRANSFER_BYTES));
            let mut transfer = frames::transfer(handle, delivery);
            transfer.message_format = Some(format);
            transfer.more = !remainder.is_empty();
            self.wire.queue_frame(CHANNEL, &transfer, part);
            rest = remainder;
            if rest.is_empty() {
                return delivery;
            }
        }
    }

    /// Sends a message and waits for its outcome.
    ///
    /// # Errors
    /// The hub closes the link, session or connection.
    pub fn send(
        &mut self,
        handle: u32,
        format: u32,
        payload: &[u8],
    ) -> anyhow::Result<DeliveryState> {
        let delivery = self.queue_message(handle, format, payload);
        self.wire.flush()?;
        self.outcome(delivery)
    }

    /// Waits for the outcome of a delivery.
    ///
    /// # Errors
    /// The hub closes the link, session or connection.
    pub fn outcome(&mut self, delivery: u32) -> anyhow::Result<DeliveryState> {
        let frame = self.await_said("an outcome", |frame| match &frame.performative {
            Performative::Disposition(found) => {
                let last = found.last.unwrap_or(found.first);
                (found.first.0..=last.0).contains(&delivery)
            }
            _ => false,
        })?;
        match frame.performative {
            Performative::Disposition(found) => found.state.context("settled without a state"),
            other => bail!("expected a disposition, found {other:?}"),
        }
    }

    /// Attaches to `$cbs` on two links, with credit for responses.
    ///
    /// # Errors
    /// The hub refuses one of the links.
    pub fn attach_cbs(&mut self) -> anyhow::Result<()> {
        if !self.has_cbs {
            self.attached(&frames::attach(CBS_RECEIVER, Role::Receiver, "$cbs"))?;
            self.say(&frames::credit(CBS_RECEIVER, 0, 1_000_000))?;
            self.attached(&frames::attach(CBS_SENDER, Role::Sender, "$cbs"))?;
            self.has_cbs = true;
        }
        Ok(())
    }

    /// Sends `request` to `$cbs` and returns its outcome.
    ///
    /// # Errors
    /// The hub closes the link, session or connection.
    pub fn send_cbs(&mut self, request: &[u8]) -> anyhow::Result<DeliveryState> {
        self.attach_cbs()?;
        self.send(CBS_SENDER, 0, request)
    }

    /// Sends `request` to `$cbs` and returns the response's status.
    ///
    /// # Errors
    /// The hub closes the link, session or connection.
    pub fn ask_cbs(&mut self, request: &[u8]) -> anyhow::Result<i64> {
        Ok(self.cbs_request(request)?.0)
    }

    /// Sends a request to `$cbs` and returns the response's status and description.
    fn cbs_request(&mut self, request: &[u8]) -> anyhow::Result<(i64, String)> {
        self.attach_cbs()?;
        let _ = self.queue_message(CBS_SENDER, 0, request);
        self.wire.flush()?;
        let response = self.await_said("a response", |frame| {
            matches!(frame.performative, Performative::Transfer(_))
        })?;
        let response = Message::decode(&response.payload)?;
        let properties = response.application_properties.unwrap_or_default();
        let status = properties
            .get("status-code")
            .and_then(|value| value.as_integer());
        let status = status.context("a response without a status")?;
        let description = properties
            .get("status-description")
            .and_then(Value::as_text);
        Ok((
            i64::try_from(status)?,
            description.unwrap_or_default().to_owned(),
        ))
    }

    /// Sends a token to `$cbs` and returns the response's status.
    ///
    /// # Errors
    /// The hub closes the link, session or connection.
    pub fn put_token(&mut self, token: &str) -> anyhow::Result<i64> {
        self.ask_cbs(&frames::put_token(u64::from(self.next_delivery), token))
    }

    /// Sends a token to `$cbs` and returns the response's status and description.
    ///
    /// # Errors
    /// The hub closes the link, session or connection.
    pub fn put_token_told(&mut self, token: &str) -> anyhow::Result<(i64, String)> {
        self.cbs_request(&frames::put_token(u64::from(self.next_delivery), token))
    }

    /// Sends `close` and waits until the hub has closed the socket.
    ///
    /// # Errors
    /// Another frame arrives first.
    pub fn gone(&mut self) -> anyhow::Result<()> {
        // The socket may already be closed.
        let _ = self.say(&Close { error: None });
        match self.wire.receive()? {
            None => Ok(()),
            Some(other) => bail!("unexpected {other:?} after close"),
        }
    }
}

/// Returns whether this is an `attach` without a source, which announces a `detach`.
fn is_refusal(frame: &Said) -> bool {
    matches!(&frame.performative, Performative::Attach(attach) if attach.source.is_none())
}

impl Farewell {
    fn of(performative: &Performative) -> Option<Self> {
        let error: &Option<AmqpError> = match performative {
            Performative::Detach(detach) => &detach.error,
            Performative::End(end) => &end.error,
            Performative::Close(close) => &close.error,
            _ => return None,
        };
        let error = error.as_ref();
        let description = error.and_then(|error| error.description.clone());
        let info = error.and_then(|error| error.info.as_ref());
        let code = info
            .and_then(|info| info.get("iothub-errorcode"))
            .and_then(Value::as_text);
        Some(Self {
            what: performative.name(),
            condition: error.map_or_else(String::new, |error| error.condition.to_string()),
            description: description.unwrap_or_default(),
            code: code.unwrap_or_default().to_owned(),
        })
    }
}

/// A frame body of raw bytes.
#[derive(Debug, Clone)]
pub struct Raw(pub Vec<u8>);

impl Encode for Raw {
    fn encode(&self, out: &mut BytesMut) {
        out.put_slice(&self.0);
    }
}
