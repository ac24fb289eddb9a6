//! Incoming publishes, which are acknowledged in order.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::num::NonZeroU16;
use std::pin::Pin;
use std::task::{Context, Poll};

use ntex_mqtt::v5::codec::DisconnectReasonCode as Code;
use roost_broker::Receipt;
use roost_edge::Refusal;
use roost_model::ErrorCode;

use super::Link;
use crate::plain::decode::Inbound;
use crate::plain::encode::MAX_TOPIC_ALIASES;
use crate::plain::ending::{Ending, disconnect_code};

/// A publish that is not yet acknowledged.
pub(super) struct Pending {
    packet_id: Option<NonZeroU16>,
    qos: u8,
    /// The total size of the topic, payload and properties, in bytes.
    size: usize,
    outcome: Outcome,
}

enum Outcome {
    Queued(Receipt, usize),
    Refused(Refusal),
    /// A message of QoS 2 that the session has stored already.
    Duplicate,
}

impl Link {
    pub(super) async fn on_publish(&mut self, mut inbound: Box<Inbound>) -> Result<(), Ending> {
        self.resolve_alias(&mut inbound)?;
        let packet_id = inbound.packet_id;
        let qos = inbound.publish.qos;
        let bytes = inbound.payload_bytes;
        let size = inbound.publish.size();
        let limit = self.codec.max_message_bytes();
        let outcome = if qos == 2 && packet_id.is_some_and(|id| self.connection.is_unreleased(id)) {
            Outcome::Duplicate
        } else if bytes > limit {
            let topic: String = inbound.publish.topic.chars().take(200).collect();
            let reason = format!(
                "cannot publish to {topic:?}: the message has {bytes} bytes; at most {limit} are allowed (mqtt.max_message_bytes)"
            );
            Outcome::Refused(Refusal::new(ErrorCode::MessageTooLarge, reason))
        } else {
            inbound.publish.expires_at = inbound
                .lifetime
                .map(|lifetime| self.connection.now().saturating_add(lifetime));
            match self
                .connection
                .publish_packet(inbound.publish, packet_id)
                .await
            {
                Ok(receipt) => Outcome::Queued(receipt, bytes),
                Err(refusal) => Outcome::Refused(refusal),
            }
        };
        let is_fatal =
            matches!(&outcome, Outcome::Refused(refusal) if !self.stays_open_after(refusal, qos));
        self.unacknowledged += usize::from(packet_id.is_some());
        self.pending_bytes += size;
        self.pending.push_back(Pending {
            packet_id,
            qos,
            size,
            outcome,
        });
        if is_fatal {
            // Acknowledge earlier messages and read no later ones.
            self.acknowledge_all().await?;
        }
        Ok(())
    }

    pub(super) async fn on_release(&mut self, id: NonZeroU16) -> Result<(), Ending> {
        if self
            .pending
            .iter()
            .any(|pending| pending.packet_id == Some(id))
        {
            // The client has not waited for PUBREC.
            self.acknowledge_all().await?;
        }
        if !self.connection.release(id) {
            self.codec.complete(&self.io, id, false);
        }
        Ok(())
    }

    fn resolve_alias(&mut self, inbound: &mut Inbound) -> Result<(), Ending> {
        let Some(alias) = inbound.alias else {
            return Ok(());
        };
        let topic = &mut inbound.publish.topic;
        if alias.get() > MAX_TOPIC_ALIASES {
            let reason = format!("invalid topic alias {alias}: must be 1 to {MAX_TOPIC_ALIASES}");
            return Err(Ending::Violation(Code::TopicAliasInvalid, reason));
        }
        if topic.is_empty() {
            let unknown =
                || Ending::protocol_error(&format!("the topic alias {alias} has no topic yet"));
            topic.clone_from(self.aliases.get(&alias).ok_or_else(unknown)?);
        } else {
            self.aliases.insert(alias, topic.clone());
        }
        Ok(())
    }

    /// Returns whether the connection stays open after a refused publish. MQTT 3.1.1 can refuse QoS 1 and 2 only by
    /// closing, unless the profile is set to drop them. A throttled message is never dropped, because a retry succeeds.
    fn stays_open_after(&self, refusal: &Refusal, qos: u8) -> bool {
        let is_v5 = self.codec.is_v5();
        let drops = qos == 0 || self.connection.drops_refused();
        match (refusal.code(), disconnect_code(refusal)) {
            (ErrorCode::ThrottlingException | ErrorCode::DeviceThrottlingLimitExceeded, _) => {
                is_v5 || qos == 0
            }
            (ErrorCode::IotHubUnauthorizedAccess, _) | (_, Code::QuotaExceeded) => is_v5 || drops,
            (_, Code::PacketTooLarge) => !is_v5 && drops,
            _ => false,
        }
    }

    pub(super) fn acknowledge_oldest(&mut self, stored: Result<(), Refusal>) -> Result<(), Ending> {
        let Some(Pending {
            packet_id,
            qos,
            size,
            outcome,
        }) = self.pending.pop_front()
        else {
            return Ok(());
        };
        self.unacknowledged -= usize::from(packet_id.is_some());
        self.pending_bytes -= size;
        match (&stored, outcome) {
            (Ok(()), Outcome::Queued(_, bytes)) => self.worker.metrics.accepted(qos > 0, bytes),
            (Ok(()), _) => {}
            (Err(refusal), _) => {
                // If the session has ended, report that instead of blaming the message.
                self.connection.check()?;
                self.connection.note_refused_message(refusal);
                if !self.stays_open_after(refusal, qos) {
                    return Err(Ending::Refused(disconnect_code(refusal), refusal.clone()));
                }
                if let Some(id) = packet_id.filter(|_| qos == 2) {
                    self.connection.forget_unreleased(id);
                }
            }
        }
        if let Some(id) = packet_id {
            self.codec
                .acknowledge(&self.io, id, qos, stored.as_ref().err());
        }
        Ok(())
    }

    pub(super) async fn acknowledge_all(&mut self) -> Result<(), Ending> {
        while !self.pending.is_empty() {
            let stored = poll_fn(|context| poll_oldest(&mut self.pending, context)).await;
            self.acknowledge_oldest(stored)?;
        }
        Ok(())
    }
}

/// Returns the outcome of the oldest publish; pending forever if there is none.
pub(super) fn poll_oldest(
    pending: &mut VecDeque<Pending>,
    context: &mut Context<'_>,
) -> Poll<Result<(), Refusal>> {
    match pending.front_mut().map(|oldest| &mut oldest.outcome) {
        None => Poll::Pending,
        Some(Outcome::Queued(receipt, _)) => Pin::new(receipt).poll(context),
        Some(Outcome::Refused(refusal)) => Poll::Ready(Err(refusal.clone())),
        Some(Outcome::Duplicate) => Poll::Ready(Ok(())),
    }
}
