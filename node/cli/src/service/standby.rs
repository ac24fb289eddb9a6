//! Requests about a hub's pair of sites: a primary and its standby.

use reqwest::Method;
use roost_admin::standby::{PeerChange, Promotion, StandbyStatus};
use roost_model::HubName;

use super::client::ServiceClient;
use super::error::ServiceError;

impl ServiceClient {
    /// Returns this site's view of the pair. With `checks_endpoints`, the site also dials the routing endpoints.
    pub(crate) async fn standby_status(
        &self,
        hub: &HubName,
        checks_endpoints: bool,
    ) -> Result<StandbyStatus, ServiceError> {
        let query = [("endpoints", if checks_endpoints { "true" } else { "false" })];
        self.get(&standby_path(hub), &query).await?.json().await
    }

    /// Begins or continues a failover to this site. It has finished once the returned role is primary.
    pub(crate) async fn promote_site(
        &self,
        hub: &HubName,
        is_forced: bool,
    ) -> Result<StandbyStatus, ServiceError> {
        let path = ["admin", "hubs", hub.as_str(), "standby", "promote"];
        let mut promotion = Promotion::default();
        promotion.force = is_forced;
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
