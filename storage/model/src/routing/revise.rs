//! A hub's stored routing, and how a new document follows the one before.

use std::collections::BTreeMap;

use bincode::{Decode, Encode};

use super::document::{InvalidRouting, Routing};
use super::endpoint::{Endpoint, EndpointKind};
use super::lane::{LaneId, LaneStart};
use super::route::{FALLBACK_NAME, RouteSource};
use crate::codec;
use crate::etag::ETag;
use crate::event::EventSources;
use crate::limits::MAX_ROUTING_BYTES;
use crate::time::Timestamp;

/// A valid document, with its version and the lanes that it has begun.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct HubRouting {
    pub document: Routing,
    /// Grows with every change; zero for a hub that never had one.
    pub etag: ETag,
    /// By the endpoint's name in lower case. An entry outlives the endpoint's routes, so that `startAt` counts once.
    lanes: BTreeMap<String, LaneStart>,
    last_lane: LaneId,
}

impl HubRouting {
    /// The next version, with this document. Masks stand for the secrets of this one.
    ///
    /// An endpoint gets new lanes with its first enabled route, and with a new `startAt`.
    ///
    /// # Errors
    /// The document's first fault.
    pub fn revise(&self, mut document: Routing, now: Timestamp) -> Result<Self, InvalidRouting> {
        if let Some(fallback) = &mut document.fallback_route {
            FALLBACK_NAME.clone_into(&mut fallback.name);
        }
        document.validate()?;
        for (kind, endpoint) in document.endpoints.iter_mut() {
            endpoint.normalize();
            let checked = endpoint.unmask(self.stored(kind, endpoint));
            let checked = checked.and_then(|()| endpoint.validate(kind));
            checked.map_err(InvalidRouting::about("endpoint", &endpoint.name))?;
        }
        let (mut lanes, mut last_lane) = (BTreeMap::new(), self.last_lane);
        for (kind, endpoint) in document.endpoints.iter() {
            let key = endpoint.name.to_ascii_lowercase();
            let is_same_start = |stored: &&Endpoint| {
                endpoint.start_at.is_none() || stored.start_at == endpoint.start_at
            };
            let kept = self
                .stored(kind, endpoint)
                .filter(is_same_start)
                .and(self.lanes.get(&key));
            let from = match kept {
                Some(kept) if self.document.is_routed(&key) || !document.is_routed(&key) => {
                    lanes.insert(key, *kept);
                    continue;
                }
                Some(_) => now,
                None if document.is_routed(&key) => {
                    endpoint.start_time().ok().flatten().unwrap_or(now)
                }
                None => continue,
            };
            if from > now {
                let reason = format!("startAt is in the future; the cluster's time is {now}");
                return Err(InvalidRouting::about("endpoint", &endpoint.name)(reason));
            }
            last_lane.0 += 1;
            lanes.insert(
                key,
                LaneStart {
                    id: last_lane,
                    from,
                },
            );
        }
        let revised = Self {
            document,
            etag: self.etag.next(),
            lanes,
            last_lane,
        };
        match revised.stored_bytes() {
            ..=MAX_ROUTING_BYTES => Ok(revised),
            bytes => Err(InvalidRouting(format!(
                "the routing of a hub takes at most {MAX_ROUTING_BYTES} bytes, not {bytes}"
            ))),
        }
    }

    /// The endpoints to which an enabled route leads.
    pub fn routed_endpoints(&self) -> impl Iterator<Item = (LaneStart, EndpointKind, &Endpoint)> {
        let all = self.document.endpoints.iter();
        all.filter(|(_, endpoint)| self.document.is_routed(&endpoint.name))
            .filter_map(|(kind, endpoint)| {
                Some((
                    *self.lanes.get(&endpoint.name.to_ascii_lowercase())?,
                    kind,
                    endpoint,
                ))
            })
    }

    /// `configured`, and the hub's own events that enabled routes ask for.
    pub fn event_sources(&self, configured: EventSources) -> EventSources {
        let routes = self.document.routes.iter();
        routes
            .filter(|route| route.is_enabled && route.source != RouteSource::DeviceMessages)
            .fold(configured, |sources, route| {
                sources.with(route.source.events())
            })
    }

    /// Its share of the meta group's row.
    pub fn stored_bytes(&self) -> usize {
        codec::encode(1, self).len()
    }

    fn stored(&self, kind: EndpointKind, endpoint: &Endpoint) -> Option<&Endpoint> {
        let (stored_kind, stored) = self.document.endpoints.named(&endpoint.name)?;
        (stored_kind == kind).then_some(stored)
    }
}
