//! Requests about a hub's pair of sites: a primary and its standby.

use std::net::SocketAddr;

use reqwest::{Body, Method, Response};
use roost_admin::standby::{
    CopyStep, NewStandby, PeerChange, Promotion, RegisteredStandby, StandbyCopy, StandbyStatus,
};
use roost_cluster::HubRecord;
use roost_model::{HubName, PartitionId};

use super::client::{REQUEST_TIMEOUT, ServiceClient};
use super::error::ServiceError;

impl ServiceClient {
    /// Makes the client's own hub retain its log for a standby.
    pub(crate) async fn register_standby(
        &self,
        standby: &NewStandby,
    ) -> Result<RegisteredStandby, ServiceError> {
        let path = ["admin", "hub", "standby"];
        let response = self.send_json(Method::PUT, &path, standby).await?;
        response.json().await
    }

    /// Asks whether the cluster can take a standby of another cluster's hub.
    pub(crate) async fn check_standby(
        &self,
        hub: &HubRecord,
        discard: bool,
    ) -> Result<StandbyCopy, ServiceError> {
        let path = standby_path(&hub.definition.settings.configuration.name);
        let discard = discard.to_string();
        let query = [("discard", discard.as_str()), ("dryRun", "true")];
        let request = self.request(Method::PUT, &path, &query);
        let request = request.body(hub.to_bytes()).timeout(REQUEST_TIMEOUT);
        self.send(request).await?.json().await
    }

    /// Streams a standby's base to the cluster, without a timeout. It replaces no more than the dry run has `planned`.
    pub(crate) async fn create_standby(
        &self,
        hub: &HubName,
        planned: &StandbyCopy,
        step: Option<CopyStep>,
        body: Body,
    ) -> Result<StandbyCopy, ServiceError> {
        let discard = planned.replaces_hub.to_string();
        let discard_unrelated = planned.has_unrelated_data.to_string();
        let mut query = vec![
            ("discard", discard.as_str()),
            ("discardUnrelated", discard_unrelated.as_str()),
        ];
        query.extend(step.map(|step| ("step", step.name())));
        let parallel = planned.parallel_partitions.to_string();
        if step.is_some() && planned.parallel_partitions > 1 {
            query.push(("parallel", &parallel));
        }
        let request = self.request(Method::PUT, &standby_path(hub), &query);
        self.send(request.body(body)).await?.json().await
    }

    /// Streams the events of a partition that are not among those that a standby has described as `held`.
    pub(crate) async fn missing_events(
        &self,
        id: PartitionId,
        held: &[u8],
    ) -> Result<Response, ServiceError> {
        let number = id.to_string();
        let path = ["admin", "hub", "standby", "events", &number];
        self.upload(&path, &[], held.to_vec().into()).await
    }

    /// Returns this site's view of the pair. With `checks_endpoints`, the site also dials the routing endpoints.
    pub(crate) async fn standby_status(
        &self,
        hub: &HubName,
        checks_endpoints: bool,
    ) -> Result<StandbyStatus, ServiceError> {
        let query = [("endpoints", if checks_endpoints { "true" } else { "false" })];
        self.get(&standby_path(hub), &query).await?.json().await
    }

    /// Returns the status of the client's own hub. The site calls the other one only with `checks_peer`.
    pub(crate) async fn own_site(&self, checks_peer: bool) -> Result<StandbyStatus, ServiceError> {
        let query = [("peer", if checks_peer { "true" } else { "false" })];
        let response = self.get(&["admin", "hub", "standby"], &query).await?;
        response.json().await
    }

    /// Returns the address to which the client's requests go.
    pub(crate) async fn remote_address(&self) -> Option<SocketAddr> {
        let response = self.get(&["admin", "hub"], &[]).await.ok()?;
        response.into_response().remote_addr()
    }

    /// Begins or continues a failover to this site. It has finished once the returned role is primary.
    pub(crate) async fn promote_site(
        &self,
        hub: &HubName,
        is_forced: bool,
    ) -> Result<StandbyStatus, ServiceError> {
        let path = ["admin", "hubs", hub.as_str(), "standby", "promote"];
        let promotion = Promotion { force: is_forced };
        let response = self.send_json(Method::POST, &path, &promotion).await?;
        response.json().await
    }

    pub(crate) async fn change_peer(
        &self,
        hub: &HubName,
        change: &PeerChange,
    ) -> Result<(), ServiceError> {
        self.send_json(Method::PATCH, &standby_path(hub), change)
            .await
            .map(drop)
    }

    pub(crate) async fn remove_standby(&self, hub: &HubName) -> Result<(), ServiceError> {
        self.delete(&standby_path(hub)).await.map(drop)
    }

    /// Lets this site serve the client's own hub without an answer from its standby.
    pub(crate) async fn confirm_site(&self) -> Result<(), ServiceError> {
        self.send_bytes(Method::POST, &["admin", "hub", "confirm"], Vec::new())
            .await
            .map(drop)
    }

    /// Stops this site from serving the client's own hub.
    pub(crate) async fn demote_site(&self) -> Result<(), ServiceError> {
        self.send_bytes(Method::POST, &["admin", "hub", "demote"], Vec::new())
            .await
            .map(drop)
    }
}

fn standby_path(hub: &HubName) -> [&str; 4] {
    ["admin", "hubs", hub.as_str(), "standby"]
}
