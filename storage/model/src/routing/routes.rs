//! The part of a hub's routing that partitions store, so that each event is routed as of its arrival.

use std::collections::BTreeMap;

use bincode::{Decode, Encode};

use super::document::Routing;
use super::route::{Enrichment, Route};
use super::worker::RouteWorkerId;
use crate::condition::TwinUse;

/// The routes and enrichments of one version of the routing.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct Routes {
    /// The routing without its endpoints, and so without secrets.
    pub document: Routing,
    /// The name of each route worker's endpoint.
    pub workers: BTreeMap<RouteWorkerId, String>,
    pub twin_use: TwinUse,
}

impl Routes {
    pub(super) fn new(routing: &Routing, workers: BTreeMap<RouteWorkerId, String>) -> Self {
        let enabled = routing.all_routes().filter(|route| route.is_enabled);
        let enrichments = Vec::from_iter(routing.all_enrichments());
        let paths = enrichments.iter().filter_map(Enrichment::twin_path);
        let conditions = enabled.map(Route::compile).flat_map(Result::ok);
        let uses = conditions.chain(paths.flatten()).map(|it| it.twin_use());
        let twin_use = uses.max().unwrap_or_default();
        Self {
            twin_use,
            document: Routing {
                endpoints: Default::default(),
                enrichments,
                ..routing.clone()
            },
            workers,
        }
    }
}
