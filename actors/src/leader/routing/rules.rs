//! Finds the routes and the twins by which each event of one endpoint is judged: those of the event's arrival.
//!
//! A replay is the exception. Its worker is newer than the events, and judges them as of its own start.

use std::ops::Range;
use std::sync::Arc;

use roost_model::SequenceNumber;
use roost_model::routing::{Failure, RouteWorkerId, Routes, Routing, Selector};

use super::read;
use crate::leader::Leadership;

pub(super) const END: SequenceNumber = SequenceNumber(u64::MAX);

/// What decides about a range of events.
#[derive(Debug, Clone)]
pub(super) struct Rules {
    pub(super) selector: Arc<Selector>,
    pub(super) events: Range<SequenceNumber>,
    /// Earlier events are judged by the twins as of this one.
    pub(super) twins_from: SequenceNumber,
    /// Whether any enabled route leads to the endpoint.
    pub(super) is_routed: bool,
}

/// The stored routes of one worker. Valid until the hub's routing changes.
#[derive(Debug)]
pub(super) struct RouteHistory {
    id: RouteWorkerId,
    pub(super) endpoint: String,
    /// The value of `$iothubname`.
    hub: String,
    /// The first event whose routes have the worker.
    start: SequenceNumber,
    last: Option<Rules>,
}

impl RouteHistory {
    /// Returns `None` if no stored routes have the worker, as before the upgrade to 0.8 is finished.
    pub(super) async fn open(
        leadership: &Leadership,
        id: RouteWorkerId,
        hub: &str,
    ) -> Result<Option<Self>, Failure> {
        let hub = hub.to_owned();
        read(leadership, move |reader| {
            let mut next = SequenceNumber::FIRST;
            while next < END
                && let Some((events, mut routes)) = reader.routes_at(next)?
            {
                if let Some(endpoint) = routes.workers.remove(&id) {
                    let start = events.start;
                    return Ok(Some(Self {
                        id,
                        endpoint,
                        hub,
                        start,
                        last: None,
                    }));
                }
                next = events.end;
            }
            Ok(None)
        })
        .await
    }

    pub(super) async fn rules_at(
        &mut self,
        leadership: &Leadership,
        event: SequenceNumber,
    ) -> Result<Rules, Failure> {
        if let Some(rules) = self.last.as_ref().filter(|it| it.events.contains(&event)) {
            return Ok(rules.clone());
        }
        let at = event.max(self.start);
        let found = read(leadership, move |reader| reader.routes_at(at)).await?;
        let (events, routes) = found.unwrap_or((event..END, Routes::default()));
        let (endpoint, document) = match routes.workers.get(&self.id) {
            Some(endpoint) => (endpoint, routes.document),
            None => (&self.endpoint, Routing::default()),
        };
        let rules = Rules {
            selector: Arc::new(Selector::new(&document, endpoint, &self.hub)),
            events: events.start.min(event)..events.end,
            twins_from: self.start,
            is_routed: document.is_routed(endpoint),
        };
        Ok(self.last.insert(rules).clone())
    }
}
