//! The client's responses to messages.

use std::num::NonZeroU16;
use std::sync::Arc;

use roost_model::Settlement;

use super::Connection;
use super::outgoing::{AckKind, AckTarget, Acknowledgement, Handshake, Outgoing, UnexpectedAck};
use crate::loss::Cause;

impl Connection {
    /// Sets the client's limit on unacknowledged messages.
    pub fn set_receive_maximum(&mut self, limit: Option<NonZeroU16>) {
        self.window.receive_maximum = limit;
    }

    /// Applies the profile's `maxQos2InFlight`, for an MQTT 3.1.1 client, which cannot state a limit of its own.
    pub fn limit_qos_2_in_flight(&mut self) {
        self.window.qos_2_limit = NonZeroU16::new(self.profile.max_qos_2_in_flight());
    }

    /// Marks a message as delivered.
    pub fn acknowledge(&mut self, acknowledgement: Acknowledgement) {
        let target = match acknowledgement.0 {
            AckTarget::Packet(id) => self.window.finish(id),
            target => target,
        };
        self.settle(target, Settlement::Complete);
    }

    /// Discards a message that is too large for the client. A command is dead-lettered. If the client may hold the
    /// packet identifier, [`Self::next_handshake`] returns a PUBREL for it.
    pub fn reject(&mut self, outgoing: Outgoing) {
        let was_acknowledged = outgoing.publish().qos > 0;
        let target = match outgoing.acknowledgement.0 {
            AckTarget::Packet(id) => self.window.discard(id, self.next_save()),
            target => target,
        };
        if was_acknowledged {
            let group = match &target {
                AckTarget::Shared(ack_handle) => Some(Arc::clone(&ack_handle.name)),
                _ => None,
            };
            self.count_loss(group, Cause::TooLarge);
        }
        self.settle(target, Settlement::Reject);
    }

    /// Handles a PUBACK, PUBREC or PUBCOMP. [`Self::next_handshake`] returns the PUBREL for a PUBREC, even if its
    /// identifier is unknown. The other packets are then ignored.
    ///
    /// # Errors
    /// The delivery awaits another kind of packet. That is a protocol violation, and the delivery stays as it was.
    pub fn handle_ack(&mut self, kind: AckKind, id: NonZeroU16) -> Result<(), UnexpectedAck> {
        let target = self.window.handle_ack(kind, id, self.next_save())?;
        self.settle(target, Settlement::Complete);
        Ok(())
    }

    /// Returns the next PUBREL or PUBCOMP, if one is ready.
    pub fn next_handshake(&mut self) -> Option<Handshake> {
        let saved = self.last_durable_save();
        let release = self.window.pop_release(saved).map(Handshake::Release);
        release.or_else(|| {
            let unreleased = &mut self.receipts.as_mut()?.unreleased;
            unreleased.pop_completed().map(Handshake::Complete)
        })
    }

    fn settle(&mut self, target: AckTarget, settlement: Settlement) {
        self.may_have_more = true;
        self.mark_changed();
        match target {
            AckTarget::Untracked | AckTarget::Packet(_) => {}
            AckTarget::Command(sequence) => self.settle_command(sequence, settlement),
            AckTarget::Shared(ack_handle) => ack_handle.complete(),
        }
    }
}
