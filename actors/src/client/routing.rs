//! The hub's routing, and the health of its endpoints.

use std::future::ready;
use std::sync::Arc;

use futures::future::try_join_all;
use roost_cluster::{MetaCommand, MetaState};
use roost_model::routing::{
    EndpointKind, Health, HubRouting, InvalidRouting, Route, RouteInput, RouteSource, Routing,
};
use roost_model::{ErrorCode, Level, Precondition};

use super::HubClient;
use super::documents::check_precondition;
use crate::wire::error::HubError;
use crate::wire::routing::{LaneReport, ReadRouteWorkers};

/// The health of one endpoint.
#[derive(Debug, Clone)]
pub struct EndpointHealth {
    pub name: String,
    pub kind: EndpointKind,
    pub is_paused: bool,
    pub health: Health,
    /// The route workers' reports, by partition. Empty if no enabled route leads to the endpoint.
    pub lanes: Vec<LaneReport>,
}

impl HubClient {
    /// Returns the routing configuration and its version.
    pub fn routing(&self) -> Arc<HubRouting> {
        self.context.routing().unwrap_or_default()
    }

    /// Replaces the routing. Every partition's leader uses the new one when this returns.
    ///
    /// # Errors
    /// 400004 for an invalid document, 409000 before the cluster's upgrade is finished, 412001 if the precondition
    /// fails. 503001 if the change may be stored but a partition has no leader.
    pub async fn set_routing(
        &self,
        document: Routing,
        precondition: Precondition,
    ) -> Result<Arc<HubRouting>, HubError> {
        let mut sources = document.routes.iter().map(Route::input);
        if sources.any(|source| {
            matches!(
                source,
                RouteInput::Base(
                    RouteSource::DeviceJobLifecycleEvents | RouteSource::DigitalTwinChangeEvents
                )
            )
        }) {
            self.require_level(
                Level::DOCUMENTS,
                "routes for events of jobs and digital twins",
            )?;
        }
        if document
            .routes
            .iter()
            .any(|route| route.input() == RouteInput::DeviceAlarmEvents)
        {
            self.require_alarms()?;
        }
        if has_hub_endpoint(&document) {
            self.require_level(Level::DOCUMENTS, "file storage")?;
        }
        let level = self.level();
        if uses_topic_placeholder(&document) {
            self.require_level(Level::V0_4, "{topic}")?;
        }
        if document.level() > Level::ROUTES {
            self.require_level(document.level(), "an alertmanager endpoint")?;
        }
        let hub = self.context.hub.id();
        let version = |meta: &MetaState| meta.routing.get(&hub).map(|routing| routing.etag);
        let prepare = || {
            let stored = self.routing();
            check_precondition(precondition, Some(stored.etag), "the routing")?;
            let revised =
                stored.revise_at(document.clone(), self.context.cluster.clock().now(), level);
            let revised = revised
                .and_then(|revised| {
                    self.check_endpoints(&revised.document)
                        .map(|()| Arc::new(revised))
                })
                .map_err(|error| HubError::new(ErrorCode::ArgumentInvalid, error.to_string()))?;
            Ok((MetaCommand::SetRouting(hub, Arc::clone(&revised)), revised))
        };
        self.compare_and_set(version, || ready(prepare())).await
    }

    /// The health of all endpoints, from the leaders of all partitions.
    ///
    /// # Errors
    /// 503001 when a partition has no leader.
    pub async fn routing_health(&self) -> Result<Vec<EndpointHealth>, HubError> {
        let routing = self.routing();
        let routed: Vec<_> = routing.routed_endpoints().collect();
        let partitions = self.all_partitions().filter(|_| !routed.is_empty());
        let reports =
            try_join_all(partitions.map(|partition| self.ask(partition, ReadRouteWorkers))).await?;
        let now = self.context.cluster.clock().now();
        let all = routing.document.endpoints.iter().map(|(kind, endpoint)| {
            let start = routed
                .iter()
                .find(|(.., candidate)| candidate.name == endpoint.name);
            let workers: Vec<LaneReport> = start.map_or_else(Vec::new, |(start, ..)| {
                let find_report = |workers: &Vec<LaneReport>| {
                    workers.iter().find(|worker| worker.id == start.id).cloned()
                };
                reports
                    .iter()
                    .map(|workers| find_report(workers).unwrap_or_default())
                    .collect()
            });
            let records: Vec<_> = workers.iter().map(|worker| &worker.record).collect();
            EndpointHealth {
                name: endpoint.name.clone(),
                kind,
                is_paused: endpoint.is_paused == Some(true),
                health: Health::of(&records, now),
                lanes: workers,
            }
        });
        Ok(all.collect())
    }

    fn check_endpoints(&self, document: &Routing) -> Result<(), InvalidRouting> {
        document.endpoints.iter().try_for_each(|(kind, endpoint)| {
            let is_hub_url = endpoint
                .url
                .as_deref()
                .is_some_and(|url| url.starts_with("hub:"));
            let checked = match &self.context.node.connector {
                _ if is_hub_url
                    && let Err(error) = self.require_level(Level::DOCUMENTS, "hub://") =>
                {
                    Err(error.to_string())
                }
                Some(connector) => connector.check(kind, endpoint),
                None => Err("message routing is not available on this node".to_owned()),
            };
            checked.map_err(InvalidRouting::about("endpoint", &endpoint.name))
        })
    }
}

/// Whether an endpoint is `hub://`, which older nodes do not support.
fn has_hub_endpoint(document: &Routing) -> bool {
    let endpoints = document.endpoints.iter();
    let mut urls = endpoints.flat_map(|(_, endpoint)| endpoint.urls().unwrap_or_default());
    urls.any(|url| url.scheme() == "hub")
}

/// Whether a topic or subject contains `{topic}`, which nodes of level 6 do not support.
fn uses_topic_placeholder(document: &Routing) -> bool {
    let endpoints = document.endpoints.iter();
    let mut templates =
        endpoints.flat_map(|(_, endpoint)| endpoint.topic.iter().chain(&endpoint.subject));
    templates.any(|template| template.contains("{topic}"))
}
