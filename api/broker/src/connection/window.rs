//! The sender's side of the QoS 1 and 2 handshakes: the messages that a client has not acknowledged. This module does
//! no I/O and reads no clock.
//!
//! ```text
//!  QoS 1:          PUBLISH ─► PUBACK
//!  QoS 2:  save ─► PUBLISH ─► PUBREC ─► save ─► PUBREL ─► PUBCOMP
//! ```
//!
//! A kept session is saved before PUBLISH, so that a message never gets a second packet identifier, and before PUBREL,
//! so that PUBLISH is never repeated after it. Saves are numbered. `next_save` is the number of the next one to start,
//! or 0 if the session is not kept; `saved` is the number of the last one that has succeeded.
//!
//! At the limit on QoS 2, the next messages get their identifiers ahead of time. The save before the current PUBREL
//! packets then covers them too, so a full window takes one save instead of two.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, VecDeque};
use std::num::NonZeroU16;

use super::outgoing::{AckKind, AckTarget, Content, Outgoing, UnexpectedAck};
use crate::kept::{KeptDelivery, Location};
use crate::message::size_of_publish;
use crate::profile::MAX_QOS_2_IN_FLIGHT;

/// Maximum number of unacknowledged messages, unless the client sets a lower limit.
const MAX_IN_FLIGHT: usize = 256;
/// Maximum total size of the messages that wait for a save, and of those that a resumed session reads again.
const MAX_BYTES: usize = 4 << 20;
/// Maximum number of PUBREL packets that answer a repeated or unknown PUBREC and have no PUBCOMP yet.
const MAX_EXTRA_RELEASES: usize = 1024;

#[derive(Debug, Default)]
pub(super) struct Window {
    pub(super) receive_maximum: Option<NonZeroU16>,
    /// The number of unfinished QoS 2 messages at which only QoS 0 is sent.
    pub(super) qos_2_limit: Option<NonZeroU16>,
    in_flight: BTreeMap<NonZeroU16, InFlight>,
    in_flight_bytes: usize,
    in_flight_qos_2: u16,
    /// The part of `in_flight_qos_2` that is not staged.
    sent_qos_2: u16,
    last_packet_id: u16,
    last_qos: u8,
    last_order: u64,
    /// The deliveries of a resumed session that this connection has not sent, each with its content once that is read.
    resumed: VecDeque<(KeptDelivery, Option<Content>)>,
    /// The PUBLISH and PUBREL packets that wait, each with the number of its save.
    staged: VecDeque<(u64, Outgoing)>,
    staged_bytes: usize,
    releases: VecDeque<(u64, NonZeroU16)>,
    /// The identifiers for which the client may send a PUBCOMP that ends no delivery. They are not assigned until then.
    extra_releases: VecDeque<NonZeroU16>,
    /// The numbers of the latest saves that a PUBLISH and a PUBREL have had to wait for.
    publish_save: u64,
    release_save: u64,
}

#[derive(Debug)]
struct InFlight {
    /// Orders PUBLISH packets by send time, and PUBREL packets by their PUBREC (MQTT 5.0, 4.6).
    order: u64,
    bytes: usize,
    target: AckTarget,
    kept: Option<KeptDelivery>,
    /// The client's next packet, or `None` while the PUBLISH is staged.
    awaits: Option<AckKind>,
    is_duplicate: bool,
}

impl InFlight {
    fn is_qos_2(&self) -> bool {
        self.kept.as_ref().is_some_and(|kept| kept.qos == 2)
    }
}

impl Window {
    pub(super) fn has_room(&self) -> bool {
        // The limit is higher with QoS 2, so that more messages share a save.
        let server_limit = if self.last_qos == 2 {
            usize::from(MAX_QOS_2_IN_FLIGHT)
        } else {
            MAX_IN_FLIGHT
        };
        let limit = self.receive_maximum.map_or(server_limit, |limit| {
            server_limit.min(usize::from(limit.get()))
        });
        self.in_flight.len() < limit && self.in_flight_bytes.max(self.staged_bytes) < MAX_BYTES
    }

    /// Returns whether the limit on QoS 2 allows a message beside `unfinished` ones. QoS 1 waits too, because a
    /// mosquitto that has reached its limit loses messages of either QoS.
    fn allows(&self, qos: u8, unfinished: u16) -> bool {
        let limit = self.qos_2_limit.filter(|_| qos > 0);
        limit.is_none_or(|limit| unfinished < limit.get())
    }

    /// Returns whether a new message may get its identifier. Once PUBREL packets wait for saves, that is up to twice the
    /// limit. A resumed session treats such a message as sent, so one that can expire does not get it ahead of time.
    fn may_admit(&self, outgoing: &Outgoing) -> bool {
        let may_be_ahead = self.release_save > 0
            && outgoing.qos == 2
            && outgoing.publish().expires_at.is_none()
            && matches!(outgoing.acknowledgement.0, AckTarget::Untracked);
        let windows = if may_be_ahead { 2 } else { 1 };
        self.allows(outgoing.qos, self.in_flight_qos_2 / windows)
    }

    /// Returns the first staged message, unless the limit on QoS 2 holds it back.
    fn next_staged(&self) -> Option<&Outgoing> {
        let (_, first) = self.staged.front()?;
        self.allows(first.qos, self.sent_qos_2).then_some(first)
    }

    /// Returns the number of the latest save that a packet has had to wait for. Messages that the limit holds back ask
    /// for none, because it would delay the save for the PUBREL packets.
    pub(super) fn required_save(&self) -> u64 {
        let publish_save = self.next_staged().map_or(0, |_| self.publish_save);
        self.release_save.max(publish_save)
    }

    /// Restores a delivery of a kept session. If it has no `content`, it waits for [`Self::set_contents`].
    pub(super) fn resume(&mut self, kept: KeptDelivery, content: Option<Content>) {
        if kept.is_received {
            self.release(kept, 0);
        } else {
            self.resumed.push_back((kept, content));
        }
    }

    pub(super) fn is_resuming(&self) -> bool {
        !self.resumed.is_empty()
    }

    /// Returns the locations of the resumed deliveries that have no content.
    pub(super) fn unread(&self) -> impl Iterator<Item = &Location> {
        let unread = self.resumed.iter().filter(|(_, content)| content.is_none());
        unread.map(|(kept, _)| &kept.location)
    }

    /// Gives each resumed delivery its content. One for which `find` has none ends.
    pub(super) fn set_contents(
        &mut self,
        mut find: impl FnMut(&KeptDelivery) -> Option<Content>,
        next_save: u64,
    ) {
        for (kept, content) in std::mem::take(&mut self.resumed) {
            match content.or_else(|| find(&kept)) {
                Some(content) => self.resumed.push_back((kept, Some(content))),
                // The client may still hold the packet identifier.
                None if kept.qos == 2 => self.release(kept, next_save),
                None => {}
            }
        }
    }

    /// Takes the next message for [`Self::admit`], if the client has room for it. Resumed deliveries precede those in
    /// `ready` (MQTT 5.0, 4.4).
    pub(super) fn take_next(&mut self, ready: &mut VecDeque<Outgoing>) -> Option<Outgoing> {
        if !self.has_room() {
            return None;
        }
        let Some((kept, content)) = self.resumed.front() else {
            return ready.pop_front_if(|outgoing| self.may_admit(outgoing));
        };
        let content = content
            .clone()
            .filter(|_| self.allows(kept.qos, self.in_flight_qos_2))?;
        let (kept, _) = self.resumed.pop_front()?;
        Some(Outgoing::resumed(content, kept))
    }

    /// Assigns a packet identifier. Returns the message unless it has to wait for a save or for earlier messages.
    pub(super) fn admit(&mut self, mut outgoing: Outgoing, next_save: u64) -> Option<Outgoing> {
        let bytes = size_of_publish(outgoing.publish());
        let needs_save = outgoing.qos == 2 && !outgoing.is_duplicate;
        let save = if needs_save { next_save } else { 0 };
        let is_staged =
            save > 0 || !self.staged.is_empty() || !self.allows(outgoing.qos, self.sent_qos_2);
        if outgoing.qos > 0 {
            let id = *outgoing
                .packet_id
                .get_or_insert_with(|| self.next_packet_id());
            let kept = outgoing.to_kept();
            let target = std::mem::replace(&mut outgoing.acknowledgement.0, AckTarget::Packet(id));
            self.last_qos = outgoing.qos;
            self.last_order += 1;
            let sent = InFlight {
                order: self.last_order,
                bytes,
                target,
                kept,
                awaits: (!is_staged).then(|| first_ack(outgoing.qos)),
                is_duplicate: outgoing.is_duplicate,
            };
            self.insert(id, sent);
        }
        if !is_staged {
            return Some(outgoing);
        }
        self.publish_save = self.publish_save.max(save);
        self.staged_bytes += bytes;
        self.staged.push_back((save, outgoing));
        None
    }

    /// Returns the next staged message, if its save has succeeded and the client has room for it.
    pub(super) fn pop_staged(&mut self, saved: u64) -> Option<Outgoing> {
        // An extra PUBREL that followed the PUBLISH would release the message too early.
        if let Some(id) = self.next_staged()?.packet_id
            && self.extra_releases.contains(&id)
            && self.releases.iter().any(|(_, released)| *released == id)
        {
            return None;
        }
        let outgoing = pop_saved(&mut self.staged, saved)?;
        self.staged_bytes -= size_of_publish(outgoing.publish());
        if let Some(sent) = outgoing
            .packet_id
            .and_then(|id| self.in_flight.get_mut(&id))
        {
            sent.awaits = Some(first_ack(outgoing.qos));
            self.sent_qos_2 += u16::from(sent.is_qos_2());
        }
        Some(outgoing)
    }

    /// Returns the next PUBREL, if its save has succeeded.
    pub(super) fn pop_release(&mut self, saved: u64) -> Option<NonZeroU16> {
        pop_saved(&mut self.releases, saved)
    }

    /// Handles an acknowledgement from the client, and returns what it settles. A PUBREC always gets a PUBREL. Any
    /// other packet is ignored if its identifier is unknown.
    pub(super) fn handle_ack(
        &mut self,
        kind: AckKind,
        id: NonZeroU16,
        next_save: u64,
    ) -> Result<AckTarget, UnexpectedAck> {
        use AckKind::{Ack, Complete, Received, Refused};
        match (kind, self.awaited(id)) {
            (Ack, Some(Ack)) | (Refused, Some(Received)) | (Complete, Some(Complete)) => {
                return Ok(self.finish(id));
            }
            (Received, Some(Received)) => return Ok(self.finish_with_release(id, next_save)),
            (Received, None | Some(Complete)) => self.add_extra_release(id),
            (Complete, _) if self.remove_extra_release(id) => {}
            (_, None) => {}
            (found, Some(expected)) => {
                return Err(UnexpectedAck {
                    id,
                    found,
                    expected,
                });
            }
        }
        Ok(AckTarget::Untracked)
    }

    /// Ends a delivery in any state, and returns what it settles.
    pub(super) fn finish(&mut self, id: NonZeroU16) -> AckTarget {
        self.remove(id).0
    }

    /// Ends a delivery whose PUBLISH cannot be sent, and returns what it settles. If an earlier connection may have
    /// sent it, the client holds the identifier until PUBREL (MQTT 5.0, 4.3.3).
    pub(super) fn discard(&mut self, id: NonZeroU16, next_save: u64) -> AckTarget {
        // The next message takes this one's place only after a save, or a resumed session could exceed the limit.
        if self.qos_2_limit.is_some()
            && let Some((save, _)) = self.staged.front_mut()
        {
            *save = next_save;
            self.publish_save = self.publish_save.max(next_save);
        }
        match self.in_flight.get(&id) {
            Some(sent) if sent.is_duplicate && sent.is_qos_2() => {
                self.finish_with_release(id, next_save)
            }
            _ => self.finish(id),
        }
    }

    /// Frees the memory of an empty window.
    pub(super) fn shrink(&mut self) {
        if self.in_flight.is_empty() {
            self.in_flight = BTreeMap::new();
            self.resumed.shrink_to_fit();
        }
    }

    /// Returns the unfinished deliveries, in the order in which a resumed session continues them.
    pub(super) fn to_kept(&self) -> Vec<KeptDelivery> {
        let mut all = Vec::from_iter(self.in_flight.values());
        all.sort_unstable_by_key(|sent| sent.order);
        let sent = all.iter().filter_map(|sent| sent.kept.clone());
        sent.chain(self.resumed.iter().map(|(kept, _)| kept.clone()))
            .collect()
    }

    /// Returns the packet that continues a delivery, if the client can know its identifier.
    fn awaited(&self, id: NonZeroU16) -> Option<AckKind> {
        match self.in_flight.get(&id) {
            Some(sent) => sent.awaits,
            None => Some(first_ack(self.resumed[self.find_resumed(id)?].0.qos)),
        }
    }

    fn find_resumed(&self, id: NonZeroU16) -> Option<usize> {
        self.resumed
            .iter()
            .position(|(kept, _)| kept.packet_id == Some(id))
    }

    fn finish_with_release(&mut self, id: NonZeroU16, next_save: u64) -> AckTarget {
        let (target, kept) = self.remove(id);
        if let Some(kept) = kept {
            self.release(kept, next_save);
        }
        target
    }

    /// Schedules the PUBREL of a delivery that is not in the window.
    fn release(&mut self, mut kept: KeptDelivery, save: u64) {
        let Some(id) = kept.packet_id else {
            return;
        };
        kept.is_received = true;
        kept.command = None;
        self.last_order += 1;
        let released = InFlight {
            order: self.last_order,
            bytes: 0,
            target: AckTarget::Untracked,
            kept: Some(kept),
            awaits: Some(AckKind::Complete),
            is_duplicate: false,
        };
        self.insert(id, released);
        self.release_save = self.release_save.max(save);
        self.releases.push_back((save, id));
    }

    /// Schedules a PUBREL that changes no delivery. It follows the earlier ones, and so also waits for their saves.
    fn add_extra_release(&mut self, id: NonZeroU16) {
        if self.releases.len() >= usize::from(MAX_QOS_2_IN_FLIGHT) + MAX_EXTRA_RELEASES {
            return;
        }
        if self.extra_releases.len() == MAX_EXTRA_RELEASES {
            self.extra_releases.pop_front();
        }
        self.extra_releases.push_back(id);
        self.releases.push_back((0, id));
    }

    fn remove_extra_release(&mut self, id: NonZeroU16) -> bool {
        let index = self.extra_releases.iter().position(|extra| *extra == id);
        index
            .and_then(|index| self.extra_releases.remove(index))
            .is_some()
    }

    fn insert(&mut self, id: NonZeroU16, sent: InFlight) {
        self.in_flight_bytes += sent.bytes;
        self.in_flight_qos_2 += u16::from(sent.is_qos_2());
        self.sent_qos_2 += u16::from(sent.is_qos_2() && sent.awaits.is_some());
        self.in_flight.insert(id, sent);
    }

    fn remove(&mut self, id: NonZeroU16) -> (AckTarget, Option<KeptDelivery>) {
        if let Some(sent) = self.in_flight.remove(&id) {
            self.in_flight_bytes -= sent.bytes;
            self.in_flight_qos_2 -= u16::from(sent.is_qos_2());
            self.sent_qos_2 -= u16::from(sent.is_qos_2() && sent.awaits.is_some());
            return (sent.target, sent.kept);
        }
        let index = self.find_resumed(id);
        let resumed = index.and_then(|index| self.resumed.remove(index));
        let kept = resumed.map(|(kept, _)| kept);
        let command = kept.as_ref().and_then(|kept| kept.command);
        (
            command.map_or(AckTarget::Untracked, AckTarget::Command),
            kept,
        )
    }

    /// Returns an unused identifier. Resumed deliveries that have one are all sent before the first call.
    fn next_packet_id(&mut self) -> NonZeroU16 {
        loop {
            self.last_packet_id = self.last_packet_id.wrapping_add(1);
            if let Some(id) = NonZeroU16::new(self.last_packet_id)
                && !self.in_flight.contains_key(&id)
                && !self.extra_releases.contains(&id)
            {
                return id;
            }
        }
    }
}

/// Returns the packet with which a client accepts a PUBLISH.
fn first_ack(qos: u8) -> AckKind {
    if qos == 2 {
        AckKind::Received
    } else {
        AckKind::Ack
    }
}

fn pop_saved<T>(queue: &mut VecDeque<(u64, T)>, saved: u64) -> Option<T> {
    let (_, item) = queue.pop_front_if(|(save, _)| *save <= saved)?;
    if queue.is_empty() {
        queue.shrink_to_fit();
    }
    Some(item)
}
