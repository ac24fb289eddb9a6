//! The publishes of a plain client.

use std::num::NonZeroU16;

use ntex_mqtt::v5::codec::DisconnectReasonCode as Code;
use roost_edge::Refusal;
use roost_model::{ErrorCode, shorten};

use super::{Link, Plain, convert};
use crate::codec::{Inbound, MAX_TOPIC_ALIASES};
use crate::connection::Outcome;
use crate::ending::{Ending, disconnect_code};

impl Plain {
    pub(super) async fn on_publish(
        &mut self,
        link: &mut Link,
        inbound: Inbound,
    ) -> Result<(), Ending> {
        let Inbound {
            packet_id,
            qos,
            is_duplicate,
            payload_bytes: bytes,
            ..
        } = inbound;
        let qos_2_id = packet_id.filter(|_| qos == 2);
        if let Some(id) = qos_2_id {
            // Whether this publish is a duplicate depends on the outcome of the earlier one.
            self.await_outcome_of(link, id).await?;
        }
        let alias = inbound
            .properties
            .as_ref()
            .and_then(|fields| fields.topic_alias);
        let mut publish = convert::publish(inbound, || self.connection.now())?;
        if let Some(alias) = alias {
            self.resolve_alias(alias, &mut publish.topic)?;
        }
        let size = publish.size();
        let limit = link.packets.codec.max_payload_bytes;
        let outcome = if bytes <= limit {
            match self
                .connection
                .publish(publish, packet_id, is_duplicate)
                .await
            {
                Ok(receipt) if receipt.is_duplicate() => Outcome::Done,
                Ok(receipt) => Outcome::Queued(receipt, bytes),
                Err(refusal) => Outcome::Refused(refusal),
            }
        } else if is_duplicate && qos_2_id.is_some_and(|id| self.connection.is_unreleased(id)) {
            Outcome::Done
        } else {
            let topic = shorten(&publish.topic, 200);
            let reason = format!(
                "cannot publish to {topic:?}: the message has {bytes} bytes; at most {limit} are allowed (mqtt.max_message_bytes)"
            );
            Outcome::Refused(Refusal::new(ErrorCode::MessageTooLarge, reason))
        };
        let is_fatal = matches!(&outcome, Outcome::Refused(refusal) if !self.stays_open_after(link, refusal, qos));
        link.publishes.push(packet_id, qos, size, outcome);
        if is_fatal {
            // Acknowledge earlier messages and read no later ones.
            link.acknowledge_all(self).await?;
        }
        Ok(())
    }

    pub(super) async fn on_release(
        &mut self,
        link: &mut Link,
        id: NonZeroU16,
    ) -> Result<(), Ending> {
        // The client may not have waited for PUBREC.
        self.await_outcome_of(link, id).await?;
        if !self.connection.release(id) {
            link.packets.complete(id, false);
        }
        Ok(())
    }

    /// Acknowledges the pending publishes, if one of them has the identifier `id`.
    async fn await_outcome_of(&mut self, link: &mut Link, id: NonZeroU16) -> Result<(), Ending> {
        if link.publishes.contains(id) {
            link.acknowledge_all(self).await?;
        }
        Ok(())
    }

    fn resolve_alias(&mut self, alias: NonZeroU16, topic: &mut String) -> Result<(), Ending> {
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
    /// closing, unless the profile is set to drop those on forbidden topics.
    pub(super) fn stays_open_after(&self, link: &Link, refusal: &Refusal, qos: u8) -> bool {
        let is_v5 = link.packets.codec.is_v5();
        let drops = qos == 0 || self.connection.drops_past_limits();
        match (refusal.code(), disconnect_code(refusal)) {
            (ErrorCode::ThrottlingException | ErrorCode::DeviceThrottlingLimitExceeded, _) => {
                is_v5 || qos == 0
            }
            (ErrorCode::IotHubUnauthorizedAccess, _) => {
                is_v5 || qos == 0 || self.connection.drops_denied()
            }
            (_, Code::QuotaExceeded) => is_v5 || drops,
            (_, Code::PacketTooLarge) => !is_v5 && drops,
            _ => false,
        }
    }
}
