//! The buffer of outgoing frames.

use bytes::{Bytes, BytesMut};

use crate::codec::delivery_state::DeliveryState;
use crate::codec::performative::{AmqpError, Disposition, Transfer};
use crate::codec::{Encode, Role, SequenceNo};
use crate::frame::{self, FrameKind, ProtocolHeader};
use crate::limits;

/// Upper bound on the size of our transfer performatives, which have a 16-byte tag and no state.
const TRANSFER_SIZE: usize = 64;

/// Encoded frames that the engine's caller has not yet taken for writing.
#[derive(Debug)]
pub(super) struct Output {
    buffer: BytesMut,
    max_frame_size: usize,
    /// A pending disposition whose range may still grow. It is flushed before other performatives, so that a request is
    /// settled before its response is sent.
    disposition: Option<(u16, Disposition)>,
}

impl Output {
    pub(super) fn new() -> Output {
        Output {
            buffer: BytesMut::new(),
            max_frame_size: limits::MIN_MAX_FRAME_SIZE as usize,
            disposition: None,
        }
    }

    /// Limits frames to the peer's maximum size, or to ours if that is smaller.
    pub(super) fn limit_frames(&mut self, peer_max_frame_size: u32) {
        self.max_frame_size = peer_max_frame_size.min(limits::MAX_FRAME_SIZE) as usize;
    }

    pub(super) fn len(&self) -> usize {
        self.buffer.len()
    }

    pub(super) fn take(&mut self) -> BytesMut {
        self.flush();
        // An idle connection keeps no buffer.
        std::mem::take(&mut self.buffer)
    }

    pub(super) fn protocol_header(&mut self, header: ProtocolHeader) {
        self.buffer.extend_from_slice(header.bytes());
    }

    pub(super) fn heartbeat(&mut self) {
        frame::put(&mut self.buffer, FrameKind::Amqp, 0, |_| {});
    }

    pub(super) fn sasl(&mut self, body: &impl Encode) {
        frame::put(&mut self.buffer, FrameKind::Sasl, 0, |out| body.encode(out));
    }

    /// Writes a frame. Returns `false` and writes nothing if it exceeds the peer's maximum frame size.
    #[must_use = "nothing was written if this returns false"]
    pub(super) fn frame(&mut self, channel: u16, body: &impl Encode) -> bool {
        self.flush();
        let start = self.buffer.len();
        let size = frame::put(&mut self.buffer, FrameKind::Amqp, channel, |out| {
            body.encode(out)
        });
        if size > self.max_frame_size {
            self.buffer.truncate(start);
            return false;
        }
        true
    }

    /// Writes a frame that carries an error. If it is too large, drops the description, then the info. The condition
    /// always fits.
    pub(super) fn closing_frame<T: Encode>(
        &mut self,
        channel: u16,
        error: Option<AmqpError>,
        body: impl Fn(Option<AmqpError>) -> T,
    ) {
        if self.frame(channel, &body(error.clone())) {
            return;
        }
        let brief = error.map(|error| AmqpError {
            description: None,
            ..error
        });
        if self.frame(channel, &body(brief.clone())) {
            return;
        }
        let bare = brief.map(|error| AmqpError {
            info: None,
            ..error
        });
        let _ = self.frame(channel, &body(bare));
    }

    /// Writes one transfer frame with as much of `head` and `body` as fits. Returns `true` if nothing remains.
    pub(super) fn transfer(
        &mut self,
        channel: u16,
        transfer: &mut Transfer,
        head: &mut Bytes,
        body: &mut Bytes,
    ) -> bool {
        self.flush();
        let room = self.max_frame_size - frame::HEADER_BYTES - TRANSFER_SIZE;
        let remaining = head.len() + body.len();
        transfer.more = remaining > room;
        self.buffer
            .reserve(frame::HEADER_BYTES + TRANSFER_SIZE + remaining.min(room));
        frame::put(&mut self.buffer, FrameKind::Amqp, channel, |out| {
            transfer.encode(out);
            let first = head.split_to(head.len().min(room));
            out.extend_from_slice(&first);
            out.extend_from_slice(&body.split_to(body.len().min(room - first.len())));
        });
        !transfer.more
    }

    /// Queues a disposition, merging consecutive deliveries with the same state into one range.
    pub(super) fn queue_disposition(
        &mut self,
        channel: u16,
        role: Role,
        delivery: SequenceNo,
        settled: bool,
        state: Option<DeliveryState>,
    ) {
        if let Some((pending_channel, pending)) = &mut self.disposition {
            let last = pending.last.unwrap_or(pending.first);
            let extends = *pending_channel == channel
                && pending.role == role
                && pending.settled == settled
                && pending.state == state
                && delivery == last.plus(1);
            if extends {
                pending.last = Some(delivery);
                return;
            }
            self.flush();
        }
        let disposition = Disposition {
            role,
            first: delivery,
            // Some clients read null as zero.
            last: Some(delivery),
            settled,
            state,
            batchable: false,
        };
        self.disposition = Some((channel, disposition));
    }

    fn flush(&mut self) {
        let Some((channel, mut disposition)) = self.disposition.take() else {
            return;
        };
        // `frame` calls `flush`, but the recursion ends because the disposition has been taken.
        if !self.frame(channel, &disposition) {
            strip_error_details(&mut disposition);
            let _ = self.frame(channel, &disposition);
        }
    }
}

/// Strips the description and info from a rejection.
fn strip_error_details(disposition: &mut Disposition) {
    if let Some(DeliveryState::Rejected(rejected)) = &mut disposition.state
        && let Some(error) = &mut rejected.error
    {
        error.description = None;
        error.info = None;
    }
}
