//! Handles a session's SUBSCRIBE and UNSUBSCRIBE packets.

use std::num::NonZeroU16;
use std::sync::Arc;

use ntex_mqtt::QoS;
use ntex_mqtt::error::SpecViolation;
use ntex_mqtt::v3::codec::{Packet, SubscribeReturnCode};
use roost_broker::SubscriptionOptions;
use roost_edge::Refusal;
use roost_model::{Channel, Channels, shorten};

use super::{Event, IotHub, Link, feature, filter, spec_violation};
use crate::ending::Ending;
use crate::error::PacketError;

/// Maximum number of filters per packet, as they are handled on a thread that serves other devices. This limit is
/// specific to Roost.
const MAX_FILTERS: usize = 100;

/// The hub's answer to a change of subscriptions.
pub(crate) struct Changed {
    id: NonZeroU16,
    /// The SUBACK or UNSUBACK.
    response: Packet,
    channels: Result<Channels, Refusal>,
}

impl IotHub {
    /// Grants QoS 1 at most, and returns 0x80 for forbidden filters. The leader records the subscription before SUBACK
    /// is sent, so every later call finds the device subscribed.
    pub(super) fn on_subscribe(
        &mut self,
        link: &mut Link,
        packet_id: NonZeroU16,
        filters: &[(String, SubscriptionOptions)],
    ) -> Result<(), Ending> {
        check_filters(filters.iter().map(|(filter, _)| filter))?;
        if self.is_in_use(link, packet_id) {
            return Err(spec_violation(SpecViolation::PacketId_2_2_1_3_Sub));
        }
        let mut affected = Vec::new();
        let mut refused = Vec::new();
        let mut status = Vec::new();
        for (filter, options) in filters {
            let channels = feature::channels(filter, self.identity());
            if !channels.is_empty() && self.subscriptions.has_room_for(filter) {
                self.subscriptions.add(filter, &channels, options.qos > 0);
            } else if !feature::credentials::is_response_filter(filter) {
                refused.push(filter.as_str());
                status.push(SubscribeReturnCode::Failure);
                continue;
            }
            affected.extend(channels);
            status.push(SubscribeReturnCode::Success(match options.qos {
                0 => QoS::AtMostOnce,
                _ => QoS::AtLeastOnce,
            }));
        }
        self.log_refused_filters(link, &refused);
        let response = Packet::SubscribeAck { packet_id, status };
        self.request_change(link, packet_id, &affected, response)
    }

    pub(super) fn on_unsubscribe(
        &mut self,
        link: &mut Link,
        packet_id: NonZeroU16,
        filters: &[String],
    ) -> Result<(), Ending> {
        check_filters(filters.iter())?;
        if self.is_in_use(link, packet_id) {
            return Err(spec_violation(SpecViolation::PacketId_2_2_1_3_Unsub));
        }
        let mut affected = Vec::new();
        for filter in filters {
            self.subscriptions.remove(filter);
            affected.extend(feature::channels(filter, self.identity()));
        }
        let response = Packet::UnsubscribeAck { packet_id };
        self.request_change(link, packet_id, &affected, response)
    }

    /// Updates the hub's subscriptions to the `affected` channels to match the client's filters. Without a leader the
    /// request waits, because SDKs subscribe to twin responses as part of their first twin request.
    fn request_change(
        &mut self,
        link: &mut Link,
        id: NonZeroU16,
        affected: &[Channel],
        response: Packet,
    ) -> Result<(), Ending> {
        let change = self.subscriptions.change(affected);
        self.subscriptions.mark_requested(&change);
        self.subscribing.push(id);
        let session = Arc::clone(&self.session);
        link.start_control(self, async move {
            let changing = session.subscribe_with_retry(move |channels| change.apply(channels));
            let channels = changing.await;
            Event::Subscribed(Box::new(Changed {
                id,
                response,
                channels,
            }))
        })
    }

    pub(super) fn on_changed(&mut self, link: &Link, changed: Changed) -> Result<(), PacketError> {
        self.subscribing.retain(|id| *id != changed.id);
        self.subscribing.shrink_to_fit();
        self.subscriptions.set_confirmed(changed.channels?);
        link.packets.send_v3(changed.response);
        Ok(())
    }

    /// Logs one line for all refused filters of a packet.
    fn log_refused_filters(&self, link: &Link, refused: &[&str]) {
        let Some(first) = refused.first() else {
            return;
        };
        link.worker.metrics.filters_refused(refused.len());
        let filter = shorten(first, 200);
        let peer = &link.peer;
        let id = self.identity();
        let hub = self.session.hub_label();
        tracing::warn!(
            hub, %peer, %id, ?filter, filters = refused.len(),
            "subscription refused: the filter matches no topic available to this identity, selects by properties, or exceeds the limit of filters"
        );
    }
}

fn check_filters<'a>(mut filters: impl ExactSizeIterator<Item = &'a String>) -> Result<(), Ending> {
    let count = filters.len();
    if !filters.all(|text| filter::is_well_formed(text)) {
        return Err(spec_violation(SpecViolation::Subs_4_7_1));
    }
    if count > MAX_FILTERS {
        return Err(PacketError::ManyFilters(count).into());
    }
    Ok(())
}
