//! The routing document: IoT Hub's `properties.routing`, with additional endpoint kinds.

use std::collections::BTreeSet;

use bincode::{Decode, Encode};
use serde::{Deserialize, Serialize};

use super::endpoint_lists::Endpoints;
use super::lenient::null_as_default;
use super::route::{BUILT_IN_ENDPOINT, Enrichment, FALLBACK_NAME, Route, RouteInput, RouteSource};
use crate::condition::InvalidCondition;
use crate::limits::{MAX_ENDPOINTS, MAX_ENRICHMENTS, MAX_ROUTES, MAX_ROUTING_NAME_CHARS};
use crate::nearest::{Reach, nearest};

const RESERVED_NAMES: [&str; 2] = [BUILT_IN_ENDPOINT, "fileNotifications"];

/// All endpoints, routes and enrichments of a hub. It is always written as a whole.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, Encode, Decode)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct Routing {
    #[serde(deserialize_with = "null_as_default")]
    pub endpoints: Endpoints,
    #[serde(deserialize_with = "null_as_default")]
    pub routes: Vec<Route>,
    /// Receives the telemetry that no route matches.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fallback_route: Option<Route>,
    #[serde(deserialize_with = "null_as_default")]
    pub enrichments: Vec<Enrichment>,
}

/// Why a routing document is refused. It never holds a secret.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct InvalidRouting(pub String);

/// Why a route or an enrichment is refused.
#[derive(Debug, thiserror::Error)]
enum InvalidRule {
    #[error("its source must be DeviceMessages")]
    FallbackSource,
    #[error("condition, {0}")]
    Condition(InvalidCondition),
    #[error("endpointNames needs exactly one name, not {0}")]
    EndpointCount(usize),
    #[error("the endpoint {0} takes only alarms: the source must be DeviceAlarmEvents, not {1}")]
    NotAlarms(String, RouteInput),
    #[error("endpointNames is empty")]
    NoEndpoint,
    #[error("{}", .0.message)]
    TwinPath(InvalidCondition),
    #[error("a value that begins with $twin must be one path and nothing else")]
    TwinValueNotAPath,
    #[error("the built-in endpoint events keeps messages as they were sent, without enrichments")]
    EnrichedStream,
    #[error(
        "there is no endpoint eventgrid, which Azure adds for Event Grid; remove this route, or create an http \
         endpoint of that name"
    )]
    EventGrid,
    #[error("there is no endpoint {given}, did you mean {suggestion}?")]
    MistypedEndpoint { given: String, suggestion: String },
    #[error("there is no endpoint {0:.64}")]
    UnknownEndpoint(String),
}

impl Routing {
    /// Returns the routes, then the fallback.
    pub fn all_routes(&self) -> impl Iterator<Item = &Route> {
        self.routes.iter().chain(&self.fallback_route)
    }

    /// Returns the enrichments, and those that mail and chat need.
    pub(super) fn all_enrichments(&self) -> impl Iterator<Item = Enrichment> {
        let notifying = self.endpoints.all().filter(|(kind, _)| kind.notifies());
        let tags = notifying.flat_map(|(_, endpoint)| endpoint.tag_enrichments());
        self.enrichments.iter().cloned().chain(tags)
    }

    /// Returns whether an enabled route leads to the endpoint.
    pub fn is_routed(&self, endpoint: &str) -> bool {
        self.all_routes().any(|route| route.leads_to(endpoint))
    }

    /// Pauses every endpoint: its messages wait, and none is sent until the owner resumes it.
    pub fn pause_all(&mut self) {
        for (_, endpoint) in self.endpoints.all_mut() {
            endpoint.is_paused = Some(true);
        }
    }

    /// Validates everything except the fields of each endpoint.
    pub(super) fn validate(&self) -> Result<(), InvalidRouting> {
        let endpoints = self.endpoints.all().map(|(_, item)| item.name.as_str());
        check_names("endpoint", endpoints, MAX_ENDPOINTS)?;
        check_names(
            "route",
            self.routes.iter().map(|item| item.name.as_str()),
            MAX_ROUTES,
        )?;
        let keys = self.enrichments.iter().map(|item| item.key.as_str());
        check_names("enrichment", keys, MAX_ENRICHMENTS)?;
        if let Some(reserved) = RESERVED_NAMES
            .iter()
            .find(|name| self.endpoints.get(name).is_some())
        {
            return Err(InvalidRouting(format!(
                "the name {reserved} is reserved for a built-in endpoint"
            )));
        }
        for route in self.all_routes() {
            self.check_route(route)
                .map_err(|error| InvalidRouting::of("route", &route.name, error))?;
        }
        for item in &self.enrichments {
            self.check_enrichment(item)
                .map_err(|error| InvalidRouting::of("enrichment", &item.key, error))?;
        }
        Ok(())
    }

    fn check_route(&self, route: &Route) -> Result<(), InvalidRule> {
        if route.name == FALLBACK_NAME
            && route.input() != RouteInput::Base(RouteSource::DeviceMessages)
        {
            return Err(InvalidRule::FallbackSource);
        }
        route.compile().map_err(InvalidRule::Condition)?;
        match &route.endpoint_names[..] {
            [name] if name.eq_ignore_ascii_case(BUILT_IN_ENDPOINT) => Ok(()),
            [name] => match (self.endpoints.get(name), route.input()) {
                (Some((kind, endpoint)), source)
                    if kind.takes_only_alarms() && source != RouteInput::DeviceAlarmEvents =>
                {
                    Err(InvalidRule::NotAlarms(endpoint.name.clone(), source))
                }
                _ => self.check_endpoint_exists(name),
            },
            names => Err(InvalidRule::EndpointCount(names.len())),
        }
    }

    fn check_enrichment(&self, enrichment: &Enrichment) -> Result<(), InvalidRule> {
        if let Some(path) = enrichment.twin_path()
            && !path.map_err(InvalidRule::TwinPath)?.is_twin_path()
        {
            return Err(InvalidRule::TwinValueNotAPath);
        }
        if enrichment.endpoint_names.is_empty() {
            return Err(InvalidRule::NoEndpoint);
        }
        enrichment.endpoint_names.iter().try_for_each(|name| {
            if name.eq_ignore_ascii_case(BUILT_IN_ENDPOINT) {
                Err(InvalidRule::EnrichedStream)
            } else {
                self.check_endpoint_exists(name)
            }
        })
    }

    fn check_endpoint_exists(&self, name: &str) -> Result<(), InvalidRule> {
        if self.endpoints.get(name).is_some() {
            return Ok(());
        }
        if name.eq_ignore_ascii_case("eventgrid") {
            return Err(InvalidRule::EventGrid);
        }
        let known = self.endpoints.all().map(|(_, item)| item.name.as_str());
        Err(match nearest(name, known, Reach::Mistyped) {
            Some(suggestion) => InvalidRule::MistypedEndpoint {
                given: name.to_owned(),
                suggestion: suggestion.to_owned(),
            },
            None => InvalidRule::UnknownEndpoint(name.to_owned()),
        })
    }
}

impl InvalidRouting {
    /// Returns a function that prefixes a reason with the offending item's kind and name.
    pub fn about(kind: &str, name: &str) -> impl FnOnce(String) -> Self {
        move |reason| Self::of(kind, name, reason)
    }

    pub(super) fn of(kind: &str, name: &str, reason: impl std::fmt::Display) -> Self {
        Self(format!("{kind} {name:.64}: {reason}"))
    }
}

fn check_names<'n>(
    kind: &str,
    names: impl Iterator<Item = &'n str>,
    limit: usize,
) -> Result<(), InvalidRouting> {
    let mut seen = BTreeSet::new();
    for name in names {
        let is_allowed =
            |character: char| character.is_ascii_alphanumeric() || "-._".contains(character);
        let reason = if name.is_empty()
            || name.len() > MAX_ROUTING_NAME_CHARS
            || !name.chars().all(is_allowed)
        {
            format!(
                "{kind} {name:.64}: a name must be 1 to {MAX_ROUTING_NAME_CHARS} characters of A-Z, a-z, 0-9 and -._"
            )
        } else if !seen.insert(name.to_ascii_lowercase()) {
            format!("{kind} {name}: the name is taken")
        } else if seen.len() > limit {
            format!("a hub has at most {limit} {kind}s")
        } else {
            continue;
        };
        return Err(InvalidRouting(reason));
    }
    Ok(())
}
