//! The client's responses to messages.

use std::num::NonZeroU16;

use roost_model::Settlement;

use super::Connection;
use super::outgoing::{AckTarget, Acknowledgement, Handshake};

impl Connection {
    /// Sets the client's limit on unacknowledged messages.
    pub fn set_receive_maximum(&mut self, limit: Option<NonZeroU16>) {
        self.window.receive_maximum = limit;
    }

    /// Marks a message as delivered.
    pub fn acknowledge(&mut self, acknowledgement: Acknowledgement) {
        self.settle(acknowledgement.0, Settlement::Complete);
    }

    /// Discards a message that cannot be sent to the client. A command is dead-lettered.
    pub fn reject(&mut self, acknowledgement: Acknowledgement) {
        self.settle(acknowledgement.0, Settlement::Reject);
    }

    /// Ends a delivery after PUBACK, PUBCOMP, or a PUBREC with an error. Ignores an unknown identifier.
    pub fn acknowledge_packet(&mut self, id: NonZeroU16) {
        self.settle(AckTarget::Packet(id), Settlement::Complete);
    }

    /// Handles a PUBREC. [`Self::next_handshake`] returns the PUBREL once a kept session has recorded it.
    pub fn mark_received(&mut self, id: NonZeroU16) {
        if self.window.awaits_receipt(id)
            && let Some((target, Some(kept))) = self.window.remove(id)
        {
            let save = self.require_save();
            self.window.release(kept, save);
            self.settle(target, Settlement::Complete);
        }
    }

    /// Returns the next PUBREL or PUBCOMP, if one is ready.
    pub fn next_handshake(&mut self) -> Option<Handshake> {
        let saved = self.last_durable_save();
        let release = self.window.pop_release(saved).map(Handshake::Release);
        release.or_else(|| self.unreleased.pop_completed().map(Handshake::Complete))
    }

    fn settle(&mut self, target: AckTarget, settlement: Settlement) {
        self.may_have_more = true;
        self.mark_changed();
        match target {
            AckTarget::Untracked => {}
            AckTarget::Packet(id) => {
                if let Some((target, _)) = self.window.remove(id) {
                    self.settle(target, settlement);
                }
            }
            AckTarget::Command(sequence) => self.settle_command(sequence, settlement),
            AckTarget::Shared(ack_handle) => ack_handle.complete(),
        }
    }
}
