//! A hub's stored routing and its updates.

use bincode::{Decode, Encode};

use super::document::{InvalidRouting, Routing};
use super::endpoint::{Endpoint, EndpointType, InvalidEndpoint};
use super::intent;
use super::route::{FALLBACK_NAME, RouteInput, RouteSource};
use super::routes::Routes;
use super::state::EndpointStates;
use super::worker::{RouteWorkerId, RouteWorkerStart};
use crate::codec;
use crate::etag::ETag;
use crate::event::EventSources;
use crate::level::Level;
use crate::limits::MAX_ROUTING_BYTES;
use crate::time::Timestamp;

/// A validated routing document, with its version and the starting points of its route workers.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct HubRouting {
    pub document: Routing,
    /// Increases with every change; zero for a hub whose routing was never set.
    pub etag: ETag,
    states: EndpointStates,
    last_worker: RouteWorkerId,
}

impl HubRouting {
    /// Returns the next version, containing `document`. Masked secrets are filled in from this version.
    ///
    /// An endpoint gets new route workers with its first enabled route, and when `startAt` changes. Until the upgrade
    /// to 0.8 is finished, it loses them with its last enabled route.
    ///
    /// # Errors
    /// Returns the first validation error.
    pub fn revise(
        &self,
        mut document: Routing,
        now: Timestamp,
        level: Level,
    ) -> Result<Self, InvalidRouting> {
        if let Some(fallback) = &mut document.fallback_route {
            FALLBACK_NAME.clone_into(&mut fallback.name);
        }
        document.validate()?;
        intent::check(&document, &self.document)?;
        for (kind, endpoint) in document.endpoints.all_mut() {
            self.prepare_endpoint(kind, endpoint)
                .map_err(|error| InvalidRouting::of("endpoint", &endpoint.name, error))?;
        }
        let mut states = EndpointStates::default();
        states.identity = self.identity().or(Some(now));
        let mut last_worker = self.last_worker;
        for (kind, endpoint) in document.endpoints.all() {
            let name = &endpoint.name;
            let stored = self.stored(kind, endpoint);
            let mut state = self.states.get(name);
            state.is_confined |= !stored.is_some_and(|old| endpoint.uses_only_servers_of(old));
            state.has_short_ids = kind == EndpointType::Nats && self.has_short_ids(name);
            state.has_plain_format |= stored.is_none();
            if stored
                .is_none_or(|old| endpoint.start_at.is_some() && old.start_at != endpoint.start_at)
            {
                state.start = None;
            }
            let has_workers = state.start.is_some() && self.keeps_workers(name, level);
            if document.is_routed(name) && !has_workers {
                let from = match state.start {
                    Some(_) => now,
                    None => endpoint.start_time().ok().flatten().unwrap_or(now),
                };
                if from > now {
                    let error = InvalidEndpoint::FutureStart(now);
                    return Err(InvalidRouting::of("endpoint", name, error));
                }
                last_worker.0 += 1;
                state.start = Some(RouteWorkerStart {
                    id: last_worker,
                    from,
                });
            }
            states.insert(name, state);
        }
        let revised = Self {
            document,
            etag: self.etag.next(),
            states,
            last_worker,
        };
        match revised.stored_bytes() {
            ..=MAX_ROUTING_BYTES => Ok(revised),
            bytes => Err(InvalidRouting(format!(
                "a hub's routing configuration must be at most {MAX_ROUTING_BYTES} bytes, not {bytes}"
            ))),
        }
    }

    /// Returns the endpoints that have route workers. Those of an endpoint without an enabled route still deliver the
    /// messages that arrived before.
    pub fn routed_endpoints(
        &self,
        level: Level,
    ) -> impl Iterator<Item = (RouteWorkerStart, EndpointType, &Endpoint)> {
        let all = self.document.endpoints.all();
        all.filter(move |(_, endpoint)| self.keeps_workers(&endpoint.name, level))
            .filter_map(|(kind, endpoint)| {
                Some((self.states.get(&endpoint.name).start?, kind, endpoint))
            })
    }

    fn keeps_workers(&self, endpoint: &str, level: Level) -> bool {
        level >= Level::V0_8 || self.document.is_routed(endpoint)
    }

    /// Returns what the partitions store of this version.
    pub fn routes(&self) -> Routes {
        let workers = self.routed_endpoints(Level::V0_8);
        let names = workers.map(|(start, _, endpoint)| (start.id, endpoint.name.clone()));
        Routes::new(&self.document, names.collect())
    }

    /// Returns `configured` plus the hub event sources that enabled routes need.
    pub fn event_sources(&self, configured: EventSources) -> EventSources {
        let routes = self.document.routes.iter();
        let enabled = routes.filter(|route| route.is_enabled);
        enabled.fold(configured, |sources, route| match route.input() {
            RouteInput::Base(RouteSource::DeviceMessages) | RouteInput::DeviceAlarmEvents => {
                sources
            }
            RouteInput::Base(source) => sources.with(source.events()),
        })
    }

    /// Returns the encoded size in the meta group.
    pub fn stored_bytes(&self) -> usize {
        codec::encode(1, self).len()
    }

    /// Returns whether an endpoint is subject to the rules that keep additional hubs from reaching the nodes' addresses
    /// and other hubs' folders. Endpoints stored by release 0.2 are exempt until their server changes.
    pub fn is_confined(&self, endpoint: &str) -> bool {
        self.states.get(endpoint).is_confined
    }

    /// Returns whether a NATS endpoint omits its name from message ids, as release 0.2 did, so that deduplication works
    /// across the upgrade. Only the first NATS endpoint stored by 0.2 does so, and the behaviour never passes to
    /// another endpoint.
    pub fn has_short_ids(&self, endpoint: &str) -> bool {
        if self.identity().is_some() {
            return self.states.get(endpoint).has_short_ids;
        }
        let mut all = self.document.endpoints.all();
        let first = all.find(|(kind, _)| *kind == EndpointType::Nats);
        first.is_some_and(|(_, first)| first.name.eq_ignore_ascii_case(endpoint))
    }

    /// Returns whether an endpoint treats plain MQTT payloads as JSON even without a content type, and tags time series
    /// points with their topic. Endpoints stored by release 0.3 or earlier do not, so that their readers keep working.
    pub fn has_plain_format(&self, endpoint: &str) -> bool {
        self.states.get(endpoint).has_plain_format
    }

    /// Returns a hub identifier that survives renames and restores: the earliest known time of its routing. `None` for
    /// a routing stored by release 0.2.
    pub fn identity(&self) -> Option<Timestamp> {
        self.states.identity
    }

    /// Normalizes an endpoint, restores its masked secrets and validates it.
    fn prepare_endpoint(
        &self,
        kind: EndpointType,
        endpoint: &mut Endpoint,
    ) -> Result<(), InvalidEndpoint> {
        let stored = self.stored(kind, endpoint);
        let without_query = |endpoint: &Endpoint| {
            let url = endpoint.url.as_deref().unwrap_or_default();
            url.split('?').next().map(str::to_owned)
        };
        if stored.is_none_or(|stored| without_query(stored) != without_query(endpoint)) {
            endpoint.check_user_info()?;
        }
        endpoint.normalize();
        if kind == EndpointType::Chat {
            endpoint.hide_url_path();
        }
        endpoint.unmask(stored)?;
        endpoint.validate(kind)
    }

    fn stored(&self, kind: EndpointType, endpoint: &Endpoint) -> Option<&Endpoint> {
        let (stored_kind, stored) = self.document.endpoints.get(&endpoint.name)?;
        (stored_kind == kind).then_some(stored)
    }
}
