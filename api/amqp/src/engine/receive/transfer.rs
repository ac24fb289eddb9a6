//! Handles the client's `transfer` frame [2.7.5].

use bytes::{Bytes, BytesMut};

use super::super::event::{Delivery, Event};
use super::super::fault::{Fault, Handled};
use super::super::id::{DeliveryId, LinkId};
use super::super::link::{LinkEnd, LinkState, Partial, Receiving};
use crate::codec::performative::{Transfer, condition};
use crate::engine::Engine;
use crate::limits;

impl Engine {
    /// Makes an attached link report deliveries of up to `bytes`, although it has advertised a smaller size. The host
    /// can then reject such a delivery alone, where the engine would detach the link.
    pub fn tolerate_message_size(&mut self, link: LinkId, bytes: u64) {
        let session = self.sessions.get_mut(&link.channel);
        if let Some(link) = session.and_then(|session| session.link(link))
            && let LinkEnd::Receiving(receiving) = &mut link.end
        {
            receiving.max_message_size = receiving.max_message_size.max(bytes);
        }
    }

    /// Returns whether this side has detached the link, and the client has not yet answered.
    pub fn is_detaching(&self, link: LinkId) -> bool {
        let session = self.sessions.get(&link.channel);
        session
            .and_then(|session| session.links.get(&link.handle))
            .is_some_and(|entry| entry.id == link && matches!(entry.state, LinkState::Detaching))
    }

    pub(super) fn receive_transfer(
        &mut self,
        channel: u16,
        transfer: Transfer,
        payload: Bytes,
    ) -> Handled {
        let Some(session) = self.sessions.get_mut(&channel) else {
            return Ok(());
        };
        session.inbound.count()?;
        if session.inbound.is_low() {
            self.low_windows.insert(channel);
        }
        let handle = transfer.handle;
        let Some(link) = session.links.get_mut(&handle) else {
            return Err(Fault::unattached(handle));
        };
        if matches!(link.state, LinkState::Detaching) {
            return Ok(());
        }
        let id = link.id;
        let LinkEnd::Receiving(receiving) = &mut link.end else {
            let description = "unexpected transfer from the receiver of the link";
            return Err(Fault::link(handle, condition::NOT_ALLOWED, description));
        };
        let before = receiving
            .partial
            .as_ref()
            .map_or(0, |partial| partial.payload.len());
        let max_assembly = self.config.max_assembly_bytes - (self.partial_bytes - before);
        let delivery = assemble(id, receiving, transfer, payload, max_assembly);
        let after = receiving
            .partial
            .as_ref()
            .map_or(0, |partial| partial.payload.len());
        self.partial_bytes = self.partial_bytes - before + after;
        if let Some(delivery) = delivery? {
            if !delivery.settled {
                session
                    .inbound
                    .unsettled
                    .insert(delivery.delivery.0, id, ());
            }
            self.events.push_back(Event::Delivery(Box::new(delivery)));
        }
        Ok(())
    }
}

/// Appends a frame to the link's partial delivery. Returns the delivery once it is complete.
fn assemble(
    link: LinkId,
    receiving: &mut Receiving,
    transfer: Transfer,
    payload: Bytes,
    max_assembly: usize,
) -> Result<Option<Delivery>, Fault> {
    let started = receiving.partial.take();
    if let Some(partial) = &started
        && !partial.is_continued_by(&transfer)
    {
        let description = "a delivery begins before the previous one has ended";
        return Err(Fault::link(
            link.handle,
            condition::NOT_ALLOWED,
            description,
        ));
    }
    let more = transfer.more;
    let aborted = transfer.aborted;
    let settled = transfer.settled;
    let mut partial = match started {
        Some(partial) => partial,
        None => Box::new(start_delivery(link.handle, receiving, transfer)?),
    };
    if aborted {
        // An aborted delivery is discarded and implicitly settled.
        return Ok(None);
    }
    partial.settled |= settled.unwrap_or(false);
    let size = partial.payload.len() + payload.len();
    if size as u64 > receiving.max_message_size {
        let description = format!("a message exceeds {} bytes", receiving.max_message_size);
        return Err(Fault::link(
            link.handle,
            condition::MESSAGE_SIZE_EXCEEDED,
            description,
        ));
    }
    if more {
        if size > max_assembly {
            let description = "the unfinished deliveries of the connection are too large";
            return Err(Fault::link(
                link.handle,
                condition::RESOURCE_LIMIT_EXCEEDED,
                description,
            ));
        }
        partial.payload.extend_from_slice(&payload);
        receiving.partial = Some(partial);
        return Ok(None);
    }
    Ok(Some(finish_delivery(link, *partial, payload)))
}

/// Completes a delivery with the payload of its last frame.
fn finish_delivery(link: LinkId, partial: Partial, last: Bytes) -> Delivery {
    let payload = if partial.payload.is_empty() {
        last
    } else {
        let mut payload = partial.payload;
        payload.extend_from_slice(&last);
        payload.freeze()
    };
    Delivery {
        link,
        delivery: DeliveryId(partial.delivery_id),
        tag: partial.tag,
        message_format: partial.message_format,
        settled: partial.settled,
        payload,
    }
}

/// Validates the first frame of a delivery and consumes one credit.
fn start_delivery(
    handle: u32,
    receiving: &mut Receiving,
    transfer: Transfer,
) -> Result<Partial, Fault> {
    if transfer.resume {
        let description = "link resumption is not supported";
        return Err(Fault::link(handle, condition::NOT_IMPLEMENTED, description));
    }
    let (Some(delivery_id), Some(tag)) = (transfer.delivery_id, transfer.delivery_tag) else {
        let description = "the first transfer of a delivery has no id or no tag";
        return Err(Fault::link(handle, condition::INVALID_FIELD, description));
    };
    if tag.len() > limits::MAX_DELIVERY_TAG {
        let description = "a delivery tag must have at most 32 bytes";
        return Err(Fault::link(handle, condition::INVALID_FIELD, description));
    }
    if !receiving.use_credit() {
        let description = "a delivery exceeds the credit of the link";
        return Err(Fault::link(
            handle,
            condition::TRANSFER_LIMIT_EXCEEDED,
            description,
        ));
    }
    Ok(Partial {
        delivery_id,
        tag: Bytes::copy_from_slice(&tag),
        message_format: transfer.message_format.unwrap_or(0),
        settled: false,
        payload: BytesMut::new(),
    })
}
