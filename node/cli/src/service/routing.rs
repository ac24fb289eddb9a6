//! Conditional read-modify-write of a hub's routing document.

use anyhow::{Context as _, bail};
use percent_encoding::percent_decode_str;
use reqwest::{Method, StatusCode};
use roost_admin::{Endpoint, EndpointTestResult, Routing};
use roost_model::nearest::{Reach, nearest};

use super::client::{HubResponse, REQUEST_TIMEOUT};
use super::{Received, ServiceClient, ServiceError};

const PATH: [&str; 2] = ["admin", "routing"];

impl ServiceClient {
    /// Reads the routing. Secrets are masked, and writing a mask back leaves the secret unchanged.
    pub(crate) async fn routing(&self) -> Result<Routing, ServiceError> {
        self.get(&PATH, &[]).await?.json().await
    }

    /// Posts to a path below an endpoint, optionally restricted to one event.
    pub(crate) async fn post_to_endpoint(
        &self,
        name: &str,
        path: &[&str],
        event: Option<&str>,
    ) -> Result<(), ServiceError> {
        let path = [&PATH[..], &["endpoints", name], path].concat();
        let query = Vec::from_iter(event.map(|event| ("event", event)));
        self.upload(&path, &query, Vec::new().into())
            .await
            .map(drop)
    }

    /// Has a node test an endpoint, with a message if `send` is set.
    pub(crate) async fn test_endpoint(
        &self,
        name: &str,
        send: bool,
    ) -> Result<Received<EndpointTestResult>, ServiceError> {
        let path = [&PATH[..], &["endpoints", name, "test"]].concat();
        let query = Vec::from_iter(send.then_some(("send", "true")));
        let request = self.request(Method::POST, &path, &query).body(Vec::new());
        let response = self.send(request.timeout(REQUEST_TIMEOUT)).await?;
        response.json().await
    }

    /// Applies `change` to the routing, and retries if another client changed it concurrently.
    pub(crate) async fn change_routing(
        &self,
        change: impl Fn(&mut Routing) -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        self.change_routes(change).await.map(drop)
    }

    /// Like [`ServiceClient::change_routing`], and returns the hub's warnings about the changed routes.
    pub(crate) async fn change_routes(
        &self,
        change: impl Fn(&mut Routing) -> anyhow::Result<()>,
    ) -> anyhow::Result<Vec<String>> {
        loop {
            let response = self.get(&PATH, &[]).await?;
            let etag = response.header("etag").map(str::to_owned);
            let mut document: Routing = response.json().await?;
            change(&mut document)?;
            match self
                .send_json_if(Method::PUT, &PATH, &[], &document, etag.as_deref())
                .await
            {
                Err(ServiceError::Refused(refusal))
                    if refusal.status == StatusCode::PRECONDITION_FAILED => {}
                put => return Ok(put?.route_warnings()),
            }
        }
    }
}

impl HubResponse {
    /// Returns the warnings in the response to a change of the routing.
    pub(crate) fn route_warnings(&self) -> Vec<String> {
        let json = percent_decode_str(self.header("roost-warnings").unwrap_or_default());
        serde_json::from_str(&json.decode_utf8_lossy()).unwrap_or_default()
    }
}

/// Returns the index of the route of this name.
pub(crate) fn route_position(routing: &Routing, name: &str) -> anyhow::Result<usize> {
    position_of(
        "route",
        routing.routes.iter().map(|route| &route.name),
        name,
    )
}

/// Returns the endpoint of this name, whatever its kind.
pub(crate) fn endpoint_named<'a>(
    routing: &'a mut Routing,
    name: &str,
) -> anyhow::Result<&'a mut Endpoint> {
    let mut endpoints = Vec::from_iter(routing.endpoints.values_mut().flatten());
    let position = position_of("endpoint", endpoints.iter().map(|entry| &entry.name), name)?;
    Ok(endpoints.swap_remove(position))
}

/// Removes an endpoint; with `force` also from the routes and enrichments that name it.
pub(crate) fn remove_endpoint(
    routing: &mut Routing,
    name: &str,
    force: bool,
) -> anyhow::Result<()> {
    endpoint_named(routing, name)?;
    for list in routing.endpoints.values_mut() {
        list.retain(|endpoint| !endpoint.name.eq_ignore_ascii_case(name));
    }
    let before = routing.clone();
    let unlink_endpoint = |names: &mut Vec<String>| {
        names.retain(|other| !other.eq_ignore_ascii_case(name));
        !names.is_empty()
    };
    routing
        .routes
        .retain_mut(|route| unlink_endpoint(&mut route.endpoint_names));
    routing
        .enrichments
        .retain_mut(|entry| unlink_endpoint(&mut entry.endpoint_names));
    routing
        .fallback_route
        .take_if(|route| !unlink_endpoint(&mut route.endpoint_names));
    if !force && *routing != before {
        bail!(
            "routes or enrichments name the endpoint {name}; --force removes those references, and deletes any left without an endpoint"
        );
    }
    Ok(())
}

/// Returns the index of `name` among the `names` of all routes, endpoints or enrichments (`noun`), ignoring case.
pub(crate) fn position_of<'a>(
    noun: &str,
    names: impl Iterator<Item = &'a String>,
    name: &str,
) -> anyhow::Result<usize> {
    let names = Vec::from_iter(names.map(String::as_str));
    let position = names
        .iter()
        .position(|entry| entry.eq_ignore_ascii_case(name));
    position.with_context(|| match nearest(name, names, Reach::Mistyped) {
        Some(suggestion) => format!("there is no {noun} {name}, did you mean {suggestion}?"),
        None => format!("there is no {noun} {name}"),
    })
}
