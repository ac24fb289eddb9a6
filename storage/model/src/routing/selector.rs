//! Decides which messages one endpoint gets, and enriches them.

use std::sync::Arc;

use serde_json::Value as Json;

use super::document::Routing;
use super::message::{Message, RoutedMessage};
use super::route::{Enrichment, Route, contains_name};
use crate::condition::{Condition, Truth};
use crate::event::EventKind;

/// The compiled routes and enrichments of one endpoint.
#[derive(Debug)]
pub struct Selector {
    routes: Vec<CompiledRoute>,
    /// The fallback route, if it targets this endpoint, and all enabled routes. The fallback applies only if none of
    /// those match.
    fallback: Option<(CompiledRoute, Vec<CompiledRoute>)>,
    enrichments: Vec<CompiledEnrichment>,
}

#[derive(Debug)]
struct CompiledRoute {
    name: String,
    source: EventKind,
    condition: Condition,
}

#[derive(Debug)]
struct CompiledEnrichment {
    key: String,
    /// The literal value. Also used when the twin lacks `path`, as in IoT Hub.
    text: String,
    path: Option<Condition>,
}

impl Selector {
    /// Compiles the selector for an endpoint of a validated document. `hub` is the value of `$iothubname`.
    pub fn new(routing: &Routing, endpoint: &str, hub: &str) -> Self {
        let compile_all = |predicate: &dyn Fn(&Route) -> bool| {
            let routes = routing.routes.iter().filter(|route| predicate(route));
            routes.filter_map(CompiledRoute::new).collect::<Vec<_>>()
        };
        let fallback = routing
            .fallback_route
            .as_ref()
            .filter(|route| route.leads_to(endpoint));
        let enrichments = routing.all_enrichments();
        Self {
            routes: compile_all(&|route| route.leads_to(endpoint)),
            fallback: fallback
                .and_then(CompiledRoute::new)
                .map(|fallback| (fallback, compile_all(&|route| route.is_enabled))),
            enrichments: enrichments
                .filter(|enrichment| contains_name(&enrichment.endpoint_names, endpoint))
                .map(|enrichment| CompiledEnrichment::new(&enrichment, hub))
                .collect(),
        }
    }

    /// Returns whether any route to the endpoint has this source.
    pub fn has_source(&self, source: EventKind) -> bool {
        let fallback = self.fallback.iter().map(|(route, _)| route);
        self.routes
            .iter()
            .chain(fallback)
            .any(|route| route.source == source)
    }

    /// Returns whether [`Selector::select`] needs the sender's twin.
    pub fn reads_twin(&self) -> bool {
        let fallback_routes = self
            .fallback
            .iter()
            .flat_map(|(fallback, all)| all.iter().chain([fallback]));
        self.routes
            .iter()
            .chain(fallback_routes)
            .any(|route| route.condition.reads_twin())
            || self
                .enrichments
                .iter()
                .any(|enrichment| enrichment.path.is_some())
    }

    /// Returns the enriched message if any route matches. Calls `on_undefined` with the name of each evaluated route
    /// whose condition is undefined.
    pub fn select(
        &self,
        message: &Arc<Message>,
        twin: &Json,
        mut on_undefined: impl FnMut(&str),
    ) -> Option<RoutedMessage> {
        let mut matches = |route: &CompiledRoute| {
            let truth = route.evaluate(message, twin);
            if truth == Truth::Undefined {
                on_undefined(&route.name);
            }
            truth == Truth::True
        };
        let is_selected = self.routes.iter().any(&mut matches)
            || self.fallback.as_ref().is_some_and(|(fallback, all)| {
                all.iter()
                    .all(|route| route.evaluate(message, twin) != Truth::True)
                    && matches(fallback)
            });
        is_selected.then(|| RoutedMessage {
            message: Arc::clone(message),
            enrichments: self
                .enrichments
                .iter()
                .map(|enrichment| enrichment.evaluate(twin))
                .collect(),
        })
    }
}

impl CompiledRoute {
    fn new(route: &Route) -> Option<Self> {
        Some(Self {
            name: route.name.clone(),
            source: route.input().events(),
            condition: route.compile().ok()?,
        })
    }

    fn evaluate(&self, message: &Message, twin: &Json) -> Truth {
        if self.source == message.kind() {
            self.condition.evaluate(message, twin)
        } else {
            Truth::False
        }
    }
}

impl CompiledEnrichment {
    fn new(enrichment: &Enrichment, hub: &str) -> Self {
        let is_hub_name = enrichment.value.eq_ignore_ascii_case("$iothubname");
        Self {
            key: enrichment.key.clone(),
            text: if is_hub_name { hub } else { &enrichment.value }.to_owned(),
            path: enrichment.twin_path().and_then(Result::ok),
        }
    }

    fn evaluate(&self, twin: &Json) -> (String, String) {
        let value = match self.path.as_ref().and_then(|path| path.twin_value(twin)) {
            Some(Json::String(text)) => text.clone(),
            Some(other) => other.to_string(),
            None => self.text.clone(),
        };
        (self.key.clone(), value)
    }
}
