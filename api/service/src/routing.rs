//! The hub's routing, and the health of its endpoints.

pub(crate) mod dead_letters;
pub(crate) mod endpoint_test;

use std::future::ready;
use std::sync::Arc;

use easy_ext::ext;
use futures::future::try_join_all;
use roost_actors::wire::routing::ReadRouteWorkers;
use roost_actors::{HubClient, HubError, RouteWorkerReport, check_precondition};
use roost_cluster::{MetaCommand, MetaState};
use roost_model::document::find_measurement;
use roost_model::routing::{EndpointType, Health, HubRouting, InvalidRouting, Routing};
use roost_model::{ErrorCode, Level, Precondition};

/// The health of one endpoint.
#[derive(Debug, Clone)]
pub struct EndpointHealth {
    pub name: String,
    pub kind: EndpointType,
    pub is_paused: bool,
    pub health: Health,
    /// The route workers' reports, by partition. Empty if no enabled route has led to the endpoint.
    pub workers: Vec<RouteWorkerReport>,
}

/// Changes of the routing, and the health of its endpoints.
#[ext(RoutingExt)]
pub impl HubClient {
    /// Replaces the routing. Every partition's leader uses the new one when this returns.
    ///
    /// # Errors
    /// 400004 for an invalid document, 412001 if the precondition
    /// fails. 503001 if the change may be stored but a partition has no leader.
    async fn set_routing(
        &self,
        document: Routing,
        precondition: Precondition,
    ) -> Result<Arc<HubRouting>, HubError> {
        let hub = self.context.hub.id();
        let version = |meta: &MetaState| meta.routing.get(&hub).map(|routing| routing.etag);
        let prepare = || {
            let revised = Arc::new(self.revise_routing(document.clone(), precondition)?);
            Ok((MetaCommand::SetRouting(hub, Arc::clone(&revised)), revised))
        };
        self.compare_and_set(version, || ready(prepare())).await
    }

    /// Returns the version that [`RoutingExt::set_routing`] would store.
    ///
    /// # Errors
    /// 400004 for an invalid document, 412001 if the precondition fails.
    fn revise_routing(
        &self,
        document: Routing,
        precondition: Precondition,
    ) -> Result<HubRouting, HubError> {
        let stored = self.routing();
        check_precondition(precondition, Some(stored.etag), "the routing")?;
        if document
            .endpoints
            .all()
            .any(|(_, endpoint)| !endpoint.readings.is_empty())
        {
            self.require_level(Level::V0_8, "readings in endpoints")?;
        }
        if document
            .endpoints
            .all()
            .any(|(_, it)| it.max_concurrency.is_some())
        {
            self.require_level(Level::V0_8, "maxConcurrency")?;
        }
        if document.endpoints.all().any(|(kind, _)| kind.notifies()) {
            self.require_level(Level::V0_8, "endpoints for mail and chat")?;
        }
        stored
            .revise(document, self.now(), self.level())
            .and_then(|revised| check_endpoints(self, &revised.document).map(|()| revised))
            .map_err(|error| HubError::new(ErrorCode::ArgumentInvalid, error.to_string()))
    }

    /// The health of all endpoints, from the leaders of all partitions.
    ///
    /// # Errors
    /// 503001 when a partition has no leader.
    async fn routing_health(&self) -> Result<Vec<EndpointHealth>, HubError> {
        let routing = self.routing();
        let routed: Vec<_> = routing.routed_endpoints(self.level()).collect();
        let partitions = self.partitions().filter(|_| !routed.is_empty());
        let reports =
            try_join_all(partitions.map(|partition| self.ask(partition, ReadRouteWorkers))).await?;
        let now = self.now();
        let all = routing.document.endpoints.all().map(|(kind, endpoint)| {
            let start = routed
                .iter()
                .find(|(.., candidate)| candidate.name == endpoint.name);
            let workers: Vec<RouteWorkerReport> = start.map_or_else(Vec::new, |(start, ..)| {
                let find_report = |workers: &Vec<RouteWorkerReport>| {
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
                workers,
            }
        });
        Ok(all.collect())
    }
}

fn check_endpoints(hub: &HubClient, document: &Routing) -> Result<(), InvalidRouting> {
    let measurements = &hub.context.definitions().measurements;
    document.endpoints.all().try_for_each(|(kind, endpoint)| {
        let checked = match &hub.context.node.connector {
            Some(connector) => connector.check(kind, endpoint),
            None => Err("message routing is not available on this node".to_owned()),
        };
        let unknown = endpoint
            .readings
            .0
            .iter()
            .find_map(|name| find_measurement(measurements, name).err());
        let checked = unknown.map_or(checked, |error| Err(format!("readings: {error}")));
        checked.map_err(InvalidRouting::about("endpoint", &endpoint.name))
    })
}
