//! The messages that a client has not acknowledged. This module does no I/O and reads no clock.
//!
//! With QoS 2, a kept session is saved before PUBLISH, so that a message never gets a second packet identifier, and
//! before PUBREL, so that PUBLISH is never repeated after it. Packets wait here for the save with a given number; 0
//! means that no save is needed.

use std::collections::{BTreeMap, VecDeque};
use std::num::NonZeroU16;

use super::outgoing::{AckTarget, Outgoing};
use crate::kept::KeptDelivery;
use crate::message::size_of_publish;

/// Maximum number of unacknowledged messages, unless the client sets a lower limit.
const MAX_IN_FLIGHT: usize = 256;
/// The limit while messages have QoS 2. It is higher so that more of them share a save.
const MAX_IN_FLIGHT_QOS_2: usize = 1024;
/// Maximum total size of the messages that wait for a save, and of those that a resumed session reads again.
const MAX_BYTES: usize = 4 << 20;

#[derive(Debug, Default)]
pub(super) struct Window {
    pub(super) receive_maximum: Option<NonZeroU16>,
    in_flight: BTreeMap<NonZeroU16, InFlight>,
    in_flight_bytes: usize,
    last_packet_id: u16,
    last_qos: u8,
    last_order: u64,
    staged: VecDeque<(u64, Outgoing)>,
    staged_bytes: usize,
    releases: VecDeque<(u64, NonZeroU16)>,
}

#[derive(Debug)]
struct InFlight {
    /// Orders PUBLISH packets by send time, and PUBREL packets by their PUBREC (MQTT 5.0, 4.6).
    order: u64,
    bytes: usize,
    target: AckTarget,
    kept: Option<KeptDelivery>,
}

impl Window {
    pub(super) fn has_room(&self) -> bool {
        let server_limit = if self.last_qos == 2 {
            MAX_IN_FLIGHT_QOS_2
        } else {
            MAX_IN_FLIGHT
        };
        let limit = self.receive_maximum.map_or(server_limit, |limit| {
            server_limit.min(usize::from(limit.get()))
        });
        self.in_flight.len() < limit && self.in_flight_bytes.max(self.staged_bytes) < MAX_BYTES
    }

    /// Assigns a packet identifier. Returns the message unless it has to wait for `save` or for earlier messages.
    pub(super) fn admit(&mut self, mut outgoing: Outgoing, save: u64) -> Option<Outgoing> {
        let bytes = size_of_publish(outgoing.publish());
        if outgoing.qos > 0 {
            let id = *outgoing
                .packet_id
                .get_or_insert_with(|| self.next_packet_id());
            let kept = outgoing.to_kept();
            let target = std::mem::replace(&mut outgoing.acknowledgement.0, AckTarget::Packet(id));
            self.last_qos = outgoing.qos;
            self.insert(id, bytes, target, kept);
        }
        if save == 0 && self.staged.is_empty() {
            return Some(outgoing);
        }
        self.staged_bytes += bytes;
        self.staged.push_back((save, outgoing));
        None
    }

    /// Returns the next waiting message if its save has completed. `saved` is the number of the last completed save.
    pub(super) fn pop_staged(&mut self, saved: u64) -> Option<Outgoing> {
        let outgoing = pop_saved(&mut self.staged, saved)?;
        self.staged_bytes -= size_of_publish(outgoing.publish());
        Some(outgoing)
    }

    /// Returns the next PUBREL if its save has completed. `saved` is the number of the last completed save.
    pub(super) fn pop_release(&mut self, saved: u64) -> Option<NonZeroU16> {
        pop_saved(&mut self.releases, saved)
    }

    /// Returns whether `id` is a QoS 2 message that the client has not received yet.
    pub(super) fn awaits_receipt(&self, id: NonZeroU16) -> bool {
        let kept = self.in_flight.get(&id).and_then(|sent| sent.kept.as_ref());
        kept.is_some_and(|kept| kept.qos == 2 && !kept.is_received)
    }

    /// Schedules the PUBREL of a message that is not in the window.
    pub(super) fn release(&mut self, mut kept: KeptDelivery, save: u64) {
        if let Some(id) = kept.packet_id {
            kept.is_received = true;
            kept.command = None;
            self.insert(id, 0, AckTarget::Untracked, Some(kept));
            self.releases.push_back((save, id));
        }
    }

    pub(super) fn remove(&mut self, id: NonZeroU16) -> Option<(AckTarget, Option<KeptDelivery>)> {
        let sent = self.in_flight.remove(&id)?;
        self.in_flight_bytes -= sent.bytes;
        Some((sent.target, sent.kept))
    }

    /// Frees the memory of an empty window.
    pub(super) fn shrink(&mut self) {
        if self.in_flight.is_empty() {
            self.in_flight = BTreeMap::new();
        }
    }

    pub(super) fn to_kept(&self) -> Vec<KeptDelivery> {
        let mut all = Vec::from_iter(self.in_flight.values());
        all.sort_unstable_by_key(|sent| sent.order);
        all.iter().filter_map(|sent| sent.kept.clone()).collect()
    }

    fn insert(
        &mut self,
        id: NonZeroU16,
        bytes: usize,
        target: AckTarget,
        kept: Option<KeptDelivery>,
    ) {
        self.last_order += 1;
        self.in_flight_bytes += bytes;
        let order = self.last_order;
        self.in_flight.insert(
            id,
            InFlight {
                order,
                bytes,
                target,
                kept,
            },
        );
    }

    fn next_packet_id(&mut self) -> NonZeroU16 {
        loop {
            self.last_packet_id = self.last_packet_id.wrapping_add(1);
            if let Some(id) = NonZeroU16::new(self.last_packet_id)
                && !self.in_flight.contains_key(&id)
            {
                return id;
            }
        }
    }
}

fn pop_saved<T>(queue: &mut VecDeque<(u64, T)>, saved: u64) -> Option<T> {
    if queue.front()?.0 > saved {
        return None;
    }
    let (_, item) = queue.pop_front()?;
    if queue.is_empty() {
        queue.shrink_to_fit();
    }
    Some(item)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::super::outgoing::Content;
    use super::*;
    use crate::kept::Location;

    fn message(qos: u8) -> Outgoing {
        Outgoing::new(
            Content::Direct(Arc::default()),
            Some(Location::Queue(0)),
            qos,
        )
    }

    #[test]
    fn qos_2_packets_wait_for_the_session_save_and_keep_their_order() {
        let mut window = Window::default();
        assert!(window.admit(message(2), 1).is_none());
        assert!(window.admit(message(0), 0).is_none());
        assert!(window.pop_staged(0).is_none());
        let id = window.pop_staged(1).unwrap().packet_id.unwrap();
        assert_eq!(window.pop_staged(1).unwrap().qos, 0);

        assert!(window.awaits_receipt(id));
        let (_, kept) = window.remove(id).unwrap();
        window.release(kept.unwrap(), 2);
        assert!(window.to_kept()[0].is_received);
        assert_eq!(window.pop_release(1), None);
        assert_eq!(window.pop_release(2), Some(id));
    }

    #[test]
    fn a_resumed_message_keeps_its_packet_identifier() {
        let mut before = Window::default();
        let sent = before.admit(message(1), 0).unwrap();
        let resumed =
            Outgoing::resumed(Content::Direct(Arc::default()), before.to_kept().remove(0));

        let mut window = Window {
            receive_maximum: NonZeroU16::new(2),
            ..Window::default()
        };
        let resent = window.admit(resumed, 0).unwrap();
        assert_eq!(
            (resent.packet_id, resent.is_duplicate),
            (sent.packet_id, true)
        );
        assert_ne!(
            window.admit(message(1), 0).unwrap().packet_id,
            sent.packet_id
        );
        assert!(!window.has_room());
    }
}
