//! The operations on a hub's two sites: adding a standby, failing over, and removing it.

mod peer;
mod policy;
mod replay;
mod status;

use std::time::Duration;

use roost_admin::standby::{NewStandby, PeerChange, RegisteredStandby, StandbyStatus};
use roost_cluster::{
    AccessCommand, FIRST_HUB, MAX_STANDBY_LAG, MetaCommand, SlotError, SlotRefusal,
};
use roost_model::document::{PeerSite, SiteRecord, SiteRole};
use roost_model::{ErrorCode, Level, Permissions, Precondition};
use tokio::time::timeout;

use super::{HubClient, HubError, PolicyDraft};
use crate::ask::site::{Peer, PeerError};
use crate::node::random;
use crate::node::site::{conflict, site_error};
use crate::wire::site::SiteOperation;

/// How long one call waits for a failover to finish.
const PROMOTION_WAIT: Duration = Duration::from_secs(10);

impl HubClient {
    /// Prepares this primary for a standby: retains its logs from now on, and creates the policy for both sites.
    /// An earlier copy in the same cluster can no longer follow.
    ///
    /// # Errors
    /// 400004 for an invalid request; 409000 if this site is not the primary, or has a standby in another cluster.
    pub async fn register_standby(&self, new: NewStandby) -> Result<RegisteredStandby, HubError> {
        let context = &self.context;
        self.require_standby_level()?;
        let own_cluster = context.meta_state().cluster.unwrap_or_default();
        let requested = PeerSite {
            pair: u128::from_le_bytes(random::next_16_bytes()?),
            cluster: parse_cluster(&new.cluster)?,
            addresses: new.addresses,
            ca: new.ca_certificate.filter(|ca| !ca.is_empty()),
            // Without a cluster key, the first hub's owner is the operator.
            is_trusted: context.hub.id() == FIRST_HUB && context.meta_state().cluster_key.is_none(),
        };
        requested.check().map_err(invalid)?;
        if requested.cluster == own_cluster {
            return Err(invalid("the standby must be in another cluster".to_owned()));
        }
        let site = context.hub.current_site().await.map_err(site_error)?;
        self.check_may_register(&site, &requested)?;
        let acquire = context
            .hub
            .acquire_slot(SiteRecord::SLOT, SiteRecord::SLOT_HOLDER);
        let timeline = acquire.await.map_err(site_error)?.timeline;
        let register = |site: &SiteRecord| {
            self.check_may_register(site, &requested)?;
            let peer = match &site.peer {
                // Keep the addresses that the operator has allowed.
                Some(known) if known.is_trusted && !requested.is_trusted => PeerSite {
                    pair: requested.pair,
                    ..known.clone()
                },
                _ => requested.clone(),
            };
            Ok(Some(SiteRecord {
                timeline,
                peer: Some(peer),
                ..site.clone()
            }))
        };
        let site = context.update_site(register).await?;
        let policy = PolicyDraft {
            name: SiteRecord::POLICY.to_owned(),
            permissions: Permissions::ALL,
            primary: None,
            secondary: None,
        };
        self.put_policy(policy, Precondition::None).await?;

        let mut registered = RegisteredStandby::default();
        registered.cluster = format!("{own_cluster:032x}");
        registered.pair = format!("{:032x}", requested.pair);
        registered.epoch = site.epoch;
        let stored = site.peer.unwrap_or_default();
        registered.is_trusted = stored.is_trusted;
        registered.addresses = stored.addresses;
        Ok(registered)
    }

    fn check_may_register(&self, site: &SiteRecord, new: &PeerSite) -> Result<(), HubError> {
        require_primary(site)?;
        let policy = SiteRecord::POLICY;
        match &site.peer {
            Some(peer) if peer.cluster != new.cluster => Err(conflict(format!(
                "the hub has a standby in another cluster, at {}: remove it first with `roost standby remove {}`",
                peer.addresses.join(", "),
                self.context.hub.label()
            ))),
            None if self.policy(policy).is_some() => Err(conflict(format!(
                "the sites need the policy name {policy}, which is in use: run `roost policy delete {policy}` first"
            ))),
            _ => Ok(()),
        }
    }

    /// Makes this site the primary. A planned failover first waits up to [`MAX_STANDBY_LAG`] for this site to catch
    /// up. Returns at most ten seconds after the failover has begun, so the caller repeats it until the role is primary.
    /// The failover continues without further calls.
    ///
    /// # Errors
    /// 409000 if the failover is refused, which changes neither site; 503001 if it may have begun.
    pub async fn promote_site(&self, is_forced: bool) -> Result<StandbyStatus, HubError> {
        let hub = &self.context.hub;
        self.require_standby_level()?;
        let site = hub.current_site().await.map_err(site_error)?;
        if is_forced {
            self.context.update_site(force).await?;
        } else if !site.role.claims_primary() {
            Box::pin(self.request_handover(&site)).await?;
        }
        let is_final = |role| matches!(role, SiteRole::Primary | SiteRole::Demoted);
        let _ = timeout(PROMOTION_WAIT, hub.wait_for_site_role(is_final)).await;
        Ok(self.local_status(&hub.site()))
    }

    async fn request_handover(&self, site: &SiteRecord) -> Result<(), HubError> {
        let survey = Box::pin(self.survey_sites(site, MAX_STANDBY_LAG)).await?;
        if survey.has_handed_over {
            return Ok(());
        }
        let mut obstacles = survey.status.obstacles;
        if survey.is_catching_up {
            obstacles.push(replay::not_caught_up(MAX_STANDBY_LAG));
        }
        if !obstacles.is_empty() {
            // The failover of an earlier call may have moved on while the other site was asked.
            let current = self.context.hub.current_site().await;
            if current.map_err(site_error)?.role.claims_primary() {
                return Ok(());
            }
            return Err(conflict(obstacles.join("; ")));
        }
        let hand_over = async {
            let peer = Peer::of(&self.context, site)?;
            peer.call_all(SiteOperation::HandOver).await
        };
        match hand_over.await {
            Ok(_) => Ok(()),
            Err(PeerError::Refused(reason)) => Err(conflict(reason)),
            Err(PeerError::Unanswered(reason)) => Err(HubError::unavailable(&format!(
                "the primary did not confirm the failover, which may have begun: {reason}"
            ))),
        }
    }

    /// Stops this site, which keeps its data. A forced promotion starts it again.
    ///
    /// # Errors
    /// 409000 while its data is being replaced, or before the cluster's upgrade is finished.
    pub async fn demote_site(&self) -> Result<(), HubError> {
        self.require_standby_level()?;
        let demote = |site: &SiteRecord| match site.role {
            SiteRole::Demoted => Ok(None),
            SiteRole::Replacing => Err(being_replaced()),
            SiteRole::Standby => Ok(Some(site.in_epoch(site.epoch, SiteRole::Demoted))),
            // Both sites may be forced next. With different epochs, they still agree which of them wins.
            _ => Ok(Some(site.in_epoch(site.epoch + 1, SiteRole::Demoted))),
        };
        self.context.update_site(demote).await.map(drop)
    }

    /// Changes how this site reaches the other, and allows it to. Only the cluster's operator may call this.
    ///
    /// # Errors
    /// 400004 for invalid addresses; 409000 if the hub has no other site.
    pub async fn change_peer(&self, change: PeerChange) -> Result<(), HubError> {
        self.require_standby_level()?;
        let update = |site: &SiteRecord| {
            let mut peer = site.peer.clone().ok_or_else(no_peer)?;
            peer.is_trusted = true;
            if let Some(addresses) = &change.addresses {
                peer.addresses = addresses.clone();
            }
            if let Some(ca) = &change.ca_certificate {
                peer.ca = (!ca.is_empty()).then(|| ca.clone());
            }
            peer.check().map_err(invalid)?;
            Ok(Some(SiteRecord {
                peer: Some(peer),
                ..site.clone()
            }))
        };
        self.context.update_site(update).await.map(drop)
    }

    /// Makes this primary forget its standby, and deletes the slot and the policy.
    ///
    /// # Errors
    /// 409000 if this site is not the primary, or has no standby.
    pub async fn remove_standby(&self) -> Result<(), HubError> {
        let hub = &self.context.hub;
        self.require_standby_level()?;
        let site = hub.current_site().await.map_err(site_error)?;
        require_primary(&site)?;
        let has_slot = match hub.delete_slot(SiteRecord::SLOT).await {
            Ok(()) => true,
            Err(SlotError::Refused(SlotRefusal::NotFound)) => false,
            Err(error) => return Err(site_error(error)),
        };
        if site.peer.is_none() {
            return has_slot.then_some(()).ok_or_else(no_peer);
        }
        if self.policy(SiteRecord::POLICY).is_some() {
            let change = AccessCommand::DeletePolicy {
                name: SiteRecord::POLICY.to_owned(),
                precondition: Precondition::None,
            };
            // `delete_policy` refuses this while the hub has a standby.
            let unit = hub.id();
            self.commit_revision(MetaCommand::Access { unit, change })
                .await?;
        }
        // The record goes last, so that the command can be repeated after a failure.
        let forget = |site: &SiteRecord| {
            require_primary(site)?;
            Ok(Some(SiteRecord {
                peer: None,
                ..site.clone()
            }))
        };
        self.context.update_site(forget).await.map(drop)
    }

    fn require_standby_level(&self) -> Result<(), HubError> {
        self.require_level(Level::V0_5, "a standby site")
    }
}

/// Returns the record of a forced promotion. It skips an epoch, which the other site may have entered by handing over.
fn force(site: &SiteRecord) -> Result<Option<SiteRecord>, HubError> {
    let role = SiteRole::Promoting { is_forced: true };
    match site.role {
        SiteRole::Primary | SiteRole::Promoting { .. } => Ok(None),
        SiteRole::Standby | SiteRole::Demoted => Ok(Some(site.in_epoch(site.epoch + 2, role))),
        SiteRole::Replacing => Err(being_replaced()),
    }
}

fn require_primary(site: &SiteRecord) -> Result<(), HubError> {
    match site.role {
        SiteRole::Primary => Ok(()),
        role => Err(conflict(format!(
            "this site's role is {}: run the command against the primary",
            role.name()
        ))),
    }
}

fn parse_cluster(text: &str) -> Result<u128, HubError> {
    let id = u128::from_str_radix(text, 16).ok();
    id.filter(|_| text.len() == 32)
        .ok_or_else(|| invalid("invalid cluster: expected 32 hexadecimal digits".to_owned()))
}

fn invalid(reason: String) -> HubError {
    HubError::new(ErrorCode::ArgumentInvalid, reason)
}

fn no_peer() -> HubError {
    conflict("the hub has no other site: `roost standby create` adds one")
}

fn being_replaced() -> HubError {
    conflict(
        "this site's data is being replaced: finish that with `roost standby create --discard`",
    )
}
