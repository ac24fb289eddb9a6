//! Maps the packets of a plain client to calls of its broker session, and the session's messages to packets.

use std::collections::BTreeSet;
use std::num::NonZeroU16;

use ntex_mqtt::v5::codec::DisconnectReasonCode as Code;
use roost_broker::{Handshake, Receipt, SubscriptionOptions};
use roost_edge::{Departure, Refusal};
use roost_model::{ErrorCode, Identity, shorten};

use super::{Link, Plain};
use crate::codec::Incoming;
use crate::connection::{Dialect, Pending, Rules};
use crate::ending::{Ending, disconnect_code};

/// Maximum number of messages that are written before the socket is read again.
const WRITE_BATCH: usize = 64;

impl Dialect for Plain {
    const RULES: Rules = Rules {
        max_pending: 2048,
        max_pending_bytes: 1 << 20,
        has_min_read_rate: false,
        has_keep_alive_while_blocked: true,
        outlives_socket: true,
        reads_before_stop: false,
    };
    type Receipt = Receipt;
    /// The broker keeps its messages until [`Self::write`] takes them.
    type Event = ();

    fn names(&self) -> (&str, &Identity) {
        (self.connection.hub_label(), self.connection.identity())
    }

    async fn on_packet(&mut self, link: &mut Link, packet: Incoming) -> Result<(), Ending> {
        // Rare handlers are boxed, so that they do not enlarge the future of an idle connection.
        match packet {
            Incoming::Publish(inbound) => self.on_publish(link, inbound).await,
            Incoming::Subscribe(id, filters) => {
                Box::pin(self.on_pipelined(link, id, filters)).await
            }
            Incoming::Unsubscribe(id, filters) => {
                Box::pin(self.on_unsubscribe(link, id, filters)).await
            }
            Incoming::PublishRelease(id) => self.on_release(link, id).await,
            Incoming::Ack(kind, id) => {
                let handled = self.connection.handle_ack(kind, id);
                handled.map_err(|error| Ending::protocol_error(&error.to_string()))
            }
            Incoming::Ping => {
                link.pong();
                Ok(())
            }
            Incoming::PublishHeader(_) | Incoming::Progress => Ok(()),
            Incoming::Connect(_) => Err(Ending::protocol_error("a second CONNECT packet")),
            Incoming::Disconnect {
                publishes_will,
                session_expiry,
            } => {
                if let Some(expiry) = session_expiry {
                    if !self.wants_session && !expiry.is_zero() {
                        let reason =
                            "DISCONNECT cannot set a session expiry if that of CONNECT was 0";
                        return Err(Ending::protocol_error(reason));
                    }
                    self.connection.set_session_expiry(expiry);
                }
                Err(Ending::Disconnected { publishes_will })
            }
        }
    }

    fn on_refused(
        &mut self,
        link: &Link,
        publish: &Pending<Receipt>,
        refusal: &Refusal,
    ) -> Result<(), Ending> {
        // If the session has ended, report that instead of blaming the message.
        self.connection.check()?;
        self.connection.note_refused_message(refusal);
        if !self.stays_open_after(link, refusal, publish.qos) {
            return Err(Ending::Refused(disconnect_code(refusal), refusal.clone()));
        }
        if let Some(id) = publish.packet_id.filter(|_| publish.qos == 2) {
            self.connection.forget_unreleased(id);
        }
        Ok(())
    }

    async fn wait(&mut self, can_send: bool) -> Result<(), Ending> {
        Ok(self.connection.wait(can_send).await?)
    }

    fn on_event(&mut self, _: &mut Link, (): ()) -> Result<(), Ending> {
        Ok(())
    }

    fn write(&mut self, link: &mut Link) -> Result<(), Ending> {
        self.write_handshakes(link);
        self.write_messages(link)
    }

    fn on_ending(&mut self, ending: Ending) -> Ending {
        if ending.is_violation() {
            let refusal = Refusal::new(ErrorCode::ArgumentInvalid, ending.to_string());
            self.connection.note_refused_request(&refusal);
        }
        if !ending.is_by_client() {
            self.connection.set_close_cause(&ending);
        }
        ending
    }

    /// A kept session is stored by the time the client sees the socket close.
    fn detaches_first(&self, ending: &Ending) -> bool {
        departure(ending) == Departure::Clean && !self.connection.session_expiry().is_zero()
    }

    async fn detach(self, ending: &Ending) {
        self.connection.close(departure(ending)).await;
    }
}

impl Plain {
    /// Handles a SUBSCRIBE together with those that follow it in the read buffer, and then the next packet.
    async fn on_pipelined(
        &mut self,
        link: &mut Link,
        id: NonZeroU16,
        mut filters: Vec<(String, SubscriptionOptions)>,
    ) -> Result<(), Ending> {
        let mut packets = vec![(id, filters.len())];
        let mut seen: BTreeSet<String> = filters.iter().map(|(text, _)| text.clone()).collect();
        let next = loop {
            match link.packets.io.decode(&link.packets.codec) {
                // A repeated filter ends the batch, because it gets its retained messages again.
                Ok(Some(Incoming::Subscribe(id, more)))
                    if more.iter().all(|(text, _)| !seen.contains(text)) =>
                {
                    seen.extend(more.iter().map(|(text, _)| text.clone()));
                    packets.push((id, more.len()));
                    filters.extend(more);
                }
                other => break other,
            }
        };
        self.on_subscribe(link, packets, filters).await?;
        match next? {
            Some(Incoming::Subscribe(id, filters)) => {
                self.on_subscribe(link, vec![(id, filters.len())], filters)
                    .await
            }
            Some(packet) => Box::pin(self.on_packet(link, packet)).await,
            None => Ok(()),
        }
    }

    /// Applies a batch of SUBSCRIBE packets, reading the partitions' end offsets and saving the session only once.
    /// `packets` has the id and the number of filters of each SUBSCRIBE.
    async fn on_subscribe(
        &mut self,
        link: &mut Link,
        packets: Vec<(NonZeroU16, usize)>,
        filters: Vec<(String, SubscriptionOptions)>,
    ) -> Result<(), Ending> {
        // Finish earlier publishes first, so that the subscription sees their retained messages.
        link.acknowledge_all(self).await?;
        let results = self.connection.subscribe(filters).await;
        let results = results.map_err(filter_ending)?;
        let refused = results.iter().filter(|result| result.is_err());
        link.worker.metrics.filters_refused(refused.count());
        let mut start = 0;
        for (id, count) in packets {
            link.packets.subscribed(id, &results[start..start + count]);
            start += count;
        }
        Ok(())
    }

    async fn on_unsubscribe(
        &mut self,
        link: &mut Link,
        id: NonZeroU16,
        filters: Vec<String>,
    ) -> Result<(), Ending> {
        let existed = self.connection.unsubscribe(filters).await;
        let existed = existed.map_err(filter_ending)?;
        link.packets.unsubscribed(id, &existed);
        Ok(())
    }

    fn write_handshakes(&mut self, link: &Link) {
        while let Some(handshake) = self.connection.next_handshake() {
            match handshake {
                Handshake::Release(id) => link.packets.release(id),
                Handshake::Complete(id) => link.packets.complete(id, true),
            }
        }
    }

    fn write_messages(&mut self, link: &Link) -> Result<(), Ending> {
        for written in 0..WRITE_BATCH {
            if !link.packets.can_send() {
                break;
            }
            let next = self.connection.try_next();
            let Some(outgoing) =
                next.inspect_err(|refusal| self.connection.note_refused_request(refusal))?
            else {
                break;
            };
            if written == 0 {
                self.connection.check()?;
            }
            if let Err(error) = link.packets.publish(&outgoing, || self.connection.now()) {
                // The message counts as sent (MQTT 5.0, 3.1.2.11.4).
                let topic = shorten(&outgoing.publish().topic, 200);
                let reason = format!(
                    "a message on {topic:?} does not fit into a packet for this client: {error}"
                );
                self.connection
                    .note_refused_request(&Refusal::new(ErrorCode::MessageTooLarge, reason));
                self.connection.reject(outgoing);
                // A resent QoS 2 message is replaced by its PUBREL.
                self.write_handshakes(link);
                continue;
            }
            link.worker.metrics.delivered(outgoing.qos > 0);
            if outgoing.qos == 0 {
                self.connection.acknowledge(outgoing.acknowledgement);
            }
        }
        Ok(())
    }
}

fn departure(ending: &Ending) -> Departure {
    match ending {
        Ending::Disconnected {
            publishes_will: false,
        } => Departure::Clean,
        _ => Departure::Lost,
    }
}

fn filter_ending(refusal: Refusal) -> Ending {
    match refusal.code() {
        ErrorCode::ArgumentInvalid => {
            Ending::Violation(Code::TopicFilterInvalid, refusal.to_string())
        }
        _ => Ending::Hub(refusal),
    }
}
