//! The opening and closing handshakes of a connection [2.2] [2.4].

mod sasl;

use std::time::Instant;

use bytes::BytesMut;

use super::event::{Event, Side};
use super::{Engine, Output};
use crate::codec::performative::{AmqpError, Close, condition};
use crate::codec::sasl::SaslMechanisms;
use crate::frame::{self, Frame, FrameError, FrameKind, ProtocolHeader};
use crate::limits;
use crate::sasl::Mechanism;

/// The phase of the connection: the input that is expected next.
#[derive(Debug)]
pub(super) enum Phase {
    /// A protocol header. Clients without SASL begin with the AMQP header.
    Header { authenticated: bool },
    /// The choice of a mechanism.
    SaslInit,
    /// The response to an empty challenge.
    SaslResponse {
        mechanism: Mechanism,
        hostname: Option<String>,
    },
    /// No input until the host has decided on authentication.
    SaslOutcome,
    /// The open frame.
    Open,
    /// Any frame.
    Running,
    /// The close frame; everything else is ignored.
    Closing,
    /// No more input.
    Finished,
}

impl Phase {
    pub(super) const START: Phase = Phase::Header {
        authenticated: false,
    };

    fn max_frame_size(&self, configured: u32) -> u32 {
        match self {
            Phase::SaslInit | Phase::SaslResponse { .. } => limits::MAX_SASL_FRAME_SIZE,
            _ => configured.max(limits::MIN_MAX_FRAME_SIZE),
        }
    }
}

impl Engine {
    /// Consumes one protocol header or frame. Returns `false` if no progress is possible.
    pub(super) fn step(&mut self, now: Instant, input: &mut BytesMut) -> bool {
        match self.phase {
            Phase::Header { authenticated } => self.take_header(authenticated, now, input),
            Phase::SaslOutcome => false,
            Phase::Finished => {
                input.clear();
                false
            }
            _ => match frame::take(input, self.phase.max_frame_size(self.config.max_frame_size)) {
                Ok(None) => false,
                Ok(Some(frame)) => {
                    self.timers.received(now);
                    self.take_frame(now, frame);
                    true
                }
                Err(error) => {
                    // The next frame boundary is unknown.
                    self.fail(now, 0, error.into());
                    self.phase = Phase::Finished;
                    true
                }
            },
        }
    }

    fn take_header(&mut self, authenticated: bool, now: Instant, input: &mut BytesMut) -> bool {
        let Some(bytes) = input.first_chunk::<{ ProtocolHeader::LENGTH }>() else {
            return false;
        };
        let header = ProtocolHeader::parse(bytes);
        let bytes = input.split_to(ProtocolHeader::LENGTH);
        self.timers.received(now);
        match header {
            Some(ProtocolHeader::Amqp) => {
                self.output.protocol_header(ProtocolHeader::Amqp);
                self.phase = Phase::Open;
            }
            Some(ProtocolHeader::Sasl) if !authenticated => {
                self.output.protocol_header(ProtocolHeader::Sasl);
                let sasl_server_mechanisms = Mechanism::offered();
                self.output.sasl(&SaslMechanisms {
                    sasl_server_mechanisms,
                });
                self.phase = Phase::SaslInit;
            }
            _ => {
                // Respond with the supported header [2.2].
                self.output.protocol_header(ProtocolHeader::Amqp);
                let found = bytes.escape_ascii();
                let cause =
                    format!("unsupported protocol header \"{found}\": expected that of AMQP 1.0");
                self.finish(Side::Server, framing(&cause));
            }
        }
        true
    }

    fn take_frame(&mut self, now: Instant, frame: Frame) {
        let in_sasl = matches!(self.phase, Phase::SaslInit | Phase::SaslResponse { .. });
        if in_sasl {
            if let Err(fault) = self.take_sasl(frame) {
                self.sasl_failed(fault.error);
            }
            return;
        }
        let channel = frame.channel;
        let handled = match frame.kind {
            FrameKind::Amqp => self.receive(frame),
            FrameKind::Sasl => Err(FrameError::WrongLayer.into()),
        };
        if let Err(fault) = handled {
            self.fail(now, channel, fault);
        }
    }

    /// Ends the connection immediately and notifies the host.
    pub(super) fn finish(&mut self, by: Side, error: Option<AmqpError>) {
        self.phase = Phase::Finished;
        self.clear_sessions();
        self.events.push_back(Event::Closed { by, error });
    }

    /// Writes our close, preceded by our open if that has not been sent [2.4.1].
    pub(super) fn write_close(&mut self, now: Instant, error: Option<AmqpError>) {
        match self.phase {
            Phase::Running => {}
            Phase::Open => self.write_open(),
            // A close frame is not valid in this phase.
            _ => {
                self.phase = Phase::Finished;
                return;
            }
        }
        write_close(&mut self.output, error);
        self.timers.closing(now);
        self.phase = Phase::Closing;
        self.clear_sessions();
    }

    /// Ends an idle connection without a close frame, so that a client that was asleep reconnects. SDKs treat the
    /// standard condition, `amqp:resource-limit-exceeded` [2.4.5], as an exhausted quota and stay offline.
    pub(super) fn on_idle_timeout(&mut self) {
        let description = "nothing was received within the idle-time-out";
        let error = AmqpError::new(condition::RESOURCE_LIMIT_EXCEEDED, description);
        self.finish(Side::Server, Some(error));
    }

    pub(super) fn on_handshake_timeout(&mut self) {
        if matches!(self.phase, Phase::Closing) {
            // The host has already initiated the close or been notified of it.
            self.phase = Phase::Finished;
            return;
        }
        let description = "timed out waiting for the open frame";
        let error = AmqpError::new(condition::RESOURCE_LIMIT_EXCEEDED, description);
        self.finish(Side::Server, Some(error));
    }

    fn clear_sessions(&mut self) {
        self.sessions.clear();
        self.low_windows.clear();
        self.links = 0;
        self.partial_bytes = 0;
    }
}

pub(super) fn write_close(output: &mut Output, error: Option<AmqpError>) {
    output.closing_frame(0, error, |error| Close { error });
}

fn framing(description: &str) -> Option<AmqpError> {
    Some(AmqpError::new(condition::FRAMING_ERROR, description))
}
