//! Operator commands for floating IPs. Adding or moving an address waits for the new holder to take it.

use std::net::IpAddr;
use std::time::Duration;

pub use roost_admin::AddressStatus;
use roost_model::{HubId, NodeId};
use tokio::time::{sleep, timeout};

use crate::control::hub_admin::HubAdminError;
use crate::local_addresses::AddressState;
use crate::meta::{AddressCommand, AddressRecord, MetaCommand, MetaRejection};
use crate::shared::Cluster;

/// How long to wait for the new holder to take an address. After that, its status reports the problem.
const TAKEOVER_TIMEOUT: Duration = Duration::from_secs(6);
const POLL_INTERVAL: Duration = Duration::from_millis(25);

impl Cluster {
    /// Returns the addresses of all hubs.
    pub async fn addresses(&self) -> Vec<AddressStatus> {
        let meta = self.shared.meta_state();
        let states = self.shared.query_holder_states(&meta).await;
        let status = |(ip, record): (&IpAddr, &AddressRecord)| AddressStatus {
            address: *ip,
            hub: meta.hub_label(record.hub),
            node: record.holder.get(),
            held: states.get(ip).is_some_and(AddressState::is_held),
            problem: match states.get(ip) {
                Some(AddressState::Held) => None,
                Some(state) => Some(state.to_string()),
                None => Some("the node does not answer".to_owned()),
            },
        };
        meta.addresses.iter().map(status).collect()
    }

    /// Adds an address to a hub and assigns it to the most suitable of the hub's nodes.
    ///
    /// # Errors
    /// [`HubAdminError`], for example if none of its nodes may hold the address, or another machine answers for it.
    pub async fn add_address(&self, hub: HubId, ip: IpAddr) -> Result<(), HubAdminError> {
        let meta = self.shared.meta_state();
        meta.check_new_address(ip, hub)?;
        let eligible = self
            .shared
            .eligible_holders(ip, &meta.nodes_of(hub))
            .await?;
        let holder = meta
            .best_holder(ip, hub, &eligible)
            .ok_or(MetaRejection::UnknownHub)?;
        let problem = match self.shared.request_probe(holder, ip).await {
            Ok(None) => None,
            Ok(Some(conflicting_host)) => Some(format!(
                "{ip} is in use: the machine with {conflicting_host} answers for it"
            )),
            Err(error) => Some(format!(
                "node {holder} cannot check whether {ip} is in use: {error}"
            )),
        };
        if let Some(problem) = problem {
            return Err(HubAdminError::Impossible(problem));
        }
        self.change_hubs(MetaCommand::Address(
            ip,
            AddressCommand::Add { hub, holder },
        ))
        .await?;
        self.wait_until_held(ip).await;
        Ok(())
    }

    /// Removes an address from a hub and closes the connections to it.
    ///
    /// # Errors
    /// [`HubAdminError`], for example if the hub does not have it.
    pub async fn remove_address(&self, hub: HubId, ip: IpAddr) -> Result<(), HubAdminError> {
        self.change_hubs(MetaCommand::Address(ip, AddressCommand::Remove { hub }))
            .await
    }

    /// Moves an address to `to`, or by default to the most suitable other node of its hub.
    ///
    /// # Errors
    /// [`HubAdminError`], for example if that node has it already, or cannot hold it.
    pub async fn move_address(
        &self,
        hub: HubId,
        ip: IpAddr,
        to: Option<NodeId>,
    ) -> Result<(), HubAdminError> {
        let meta = self.shared.meta_state();
        let record = meta.addresses.get(&ip).filter(|record| record.hub == hub);
        let record = *record.ok_or(MetaRejection::UnknownAddress(ip))?;
        let mut nodes = meta.nodes_of(hub);
        nodes.retain(|node| *node != record.holder && to.is_none_or(|to| to == *node));
        if nodes.is_empty() {
            return Err(HubAdminError::Impossible(match to {
                Some(to) if to == record.holder => format!("node {to} holds {ip} already"),
                Some(to) => format!("the hub is not placed on node {to}"),
                None => "the hub has no other node".to_owned(),
            }));
        }
        self.shared
            .move_to_best(ip, record, &nodes, "requested by an operator")
            .await?;
        self.wait_until_held(ip).await;
        Ok(())
    }

    /// Moves addresses one at a time to balance them over the nodes, first per hub and then overall.
    ///
    /// # Errors
    /// [`HubAdminError`]; addresses that were moved before the failure stay moved.
    pub async fn spread_addresses(&self) -> Result<(), HubAdminError> {
        let meta = self.shared.meta_state();
        for (ip, record) in &meta.addresses {
            let nodes = meta.nodes_of(record.hub);
            self.shared
                .move_to_best(*ip, *record, &nodes, "rebalanced by an operator")
                .await?;
            self.wait_until_held(*ip).await;
        }
        Ok(())
    }

    async fn wait_until_held(&self, ip: IpAddr) {
        let taken = async {
            while let Some(record) = self.shared.meta_state().addresses.get(&ip) {
                let states = self.shared.query_states(record.holder, vec![ip]).await;
                if states
                    .get(&ip)
                    .is_some_and(|state| state.is_held() || state.has_conflict())
                {
                    return;
                }
                sleep(POLL_INTERVAL).await;
            }
        };
        let _ = timeout(TAKEOVER_TIMEOUT, taken).await;
    }
}
