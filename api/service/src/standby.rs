//! The operations on a hub's two sites: adding a standby, failing over, and removing it.

pub(crate) mod peer;
mod replay;
pub(crate) mod status;

use std::time::Duration;

use easy_ext::ext;
use roost_actors::ask::site::{Peer, PeerError};
use roost_actors::node::random;
use roost_actors::node::site::{conflict, site_error};
use roost_actors::wire::site::SiteOperation;
use roost_actors::{HubClient, HubError};
use roost_admin::standby::{NewStandby, PeerChange, RegisteredStandby, StandbyStatus};
use roost_cluster::{
    AccessCommand, FIRST_HUB, MAX_STANDBY_LAG, MetaCommand, SlotError, SlotRefusal,
};
use roost_model::document::{PeerSite, SiteRecord, SiteRole};
use roost_model::{Permissions, Precondition};
use tokio::time::timeout;

use self::status::{local_status, survey_sites};
use crate::error::invalid;
use crate::policies::{PoliciesExt as _, PolicyDraft};

/// How long one call waits for a failover to finish.
const PROMOTION_WAIT: Duration = Duration::from_secs(10);

/// The operator's commands for a hub's two sites.
#[ext(StandbyExt)]
pub impl HubClient {
    /// Prepares this primary for a standby: retains its logs from now on, and creates the policy for both sites.
    /// An earlier copy in the same cluster can no longer follow.
    ///
    /// # Errors
    /// 400004 for an invalid request; 409000 if this site is not the primary, or has a standby in another cluster.
    async fn register_standby(&self, new: NewStandby) -> Result<RegisteredStandby, HubError> {
        let context = &self.context;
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
        check_may_register(self, &site, &requested)?;
        let acquire = context
            .hub
            .acquire_slot(SiteRecord::SLOT, SiteRecord::SLOT_HOLDER);
        let timeline = acquire.await.map_err(site_error)?.timeline;
        let register = |site: &SiteRecord| {
            check_may_register(self, site, &requested)?;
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

        let stored = site.peer.unwrap_or_default();
        Ok(RegisteredStandby {
            cluster: format!("{own_cluster:032x}"),
            pair: format!("{:032x}", requested.pair),
            epoch: site.epoch,
            is_trusted: stored.is_trusted,
            addresses: stored.addresses,
        })
    }

    /// Makes this site the primary. A planned failover first waits up to [`MAX_STANDBY_LAG`] for this site to catch
    /// up. Returns at most ten seconds after the failover has begun, so the caller repeats it until the role is primary.
    /// The failover continues without further calls.
    ///
    /// # Errors
    /// 409000 if the failover is refused, which changes neither site; 503001 if it may have begun.
    async fn promote_site(&self, is_forced: bool) -> Result<StandbyStatus, HubError> {
        let hub = &self.context.hub;
        let site = hub.current_site().await.map_err(site_error)?;
        if is_forced {
            self.context.update_site(force).await?;
        } else if !site.role.claims_primary() {
            Box::pin(request_handover(self, &site)).await?;
        }
        let is_final = |role| matches!(role, SiteRole::Primary | SiteRole::Demoted);
        let _ = timeout(PROMOTION_WAIT, hub.wait_for_site_role(is_final)).await;
        Ok(local_status(self, &hub.site()))
    }

    /// Stops this site, which keeps its data. A forced promotion starts it again.
    ///
    /// # Errors
    /// 409000 while its data is being replaced.
    async fn demote_site(&self) -> Result<(), HubError> {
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
    async fn change_peer(&self, change: PeerChange) -> Result<(), HubError> {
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
    async fn remove_standby(&self) -> Result<(), HubError> {
        let hub = &self.context.hub;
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
            let hub = hub.id();
            self.commit_revision(MetaCommand::Access { hub, change })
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
}

fn check_may_register(
    client: &HubClient,
    site: &SiteRecord,
    new: &PeerSite,
) -> Result<(), HubError> {
    require_primary(site)?;
    let policy = SiteRecord::POLICY;
    match &site.peer {
        Some(peer) if peer.cluster != new.cluster => Err(conflict(format!(
            "the hub has a standby in another cluster, at {}: remove it first with `roost standby remove {}`",
            peer.addresses.join(", "),
            client.context.hub.label()
        ))),
        None if client.policy(policy).is_some() => Err(conflict(format!(
            "the sites need the policy name {policy}, which is in use: run `roost policy delete {policy}` first"
        ))),
        _ => Ok(()),
    }
}

async fn request_handover(client: &HubClient, site: &SiteRecord) -> Result<(), HubError> {
    let survey = Box::pin(survey_sites(client, site, MAX_STANDBY_LAG)).await?;
    if survey.has_handed_over {
        return Ok(());
    }
    let mut obstacles = survey.status.obstacles;
    if survey.is_catching_up {
        obstacles.push(replay::not_caught_up(MAX_STANDBY_LAG));
    }
    if !obstacles.is_empty() {
        // The failover of an earlier call may have moved on while the other site was asked.
        let current = client.context.hub.current_site().await;
        if current.map_err(site_error)?.role.claims_primary() {
            return Ok(());
        }
        return Err(conflict(obstacles.join("; ")));
    }
    let hand_over = async {
        let peer = Peer::of(&client.context, site)?;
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

/// Returns why this primary no longer retains its logs for the standby.
async fn slot_obstacle(client: &HubClient, site: &SiteRecord) -> Result<Option<String>, HubError> {
    let refusal = match client.context.hub.slot(SiteRecord::SLOT).await {
        Ok(slot) if slot.timeline != site.timeline => Some(SlotRefusal::OtherTimeline),
        Ok(slot) => slot.lost.map(SlotRefusal::Lost),
        Err(SlotError::Refused(refusal)) => Some(refusal),
        Err(error) => return Err(site_error(error)),
    };
    Ok(refusal.map(|refusal| slot_error(refusal.into()).to_string()))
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

fn no_peer() -> HubError {
    conflict("the hub has no other site: `roost standby create` adds one")
}

fn being_replaced() -> HubError {
    conflict(
        "this site's data is being replaced: finish that with `roost standby create --discard`",
    )
}

fn slot_error(error: SlotError) -> HubError {
    match error {
        SlotError::Refused(SlotRefusal::NotFound) => cannot_follow("its slot was deleted"),
        SlotError::Refused(SlotRefusal::Lost(cause)) => {
            cannot_follow(&format!("its slot is lost ({cause})"))
        }
        SlotError::Refused(refusal) => cannot_follow(&refusal.to_string()),
        error => site_error(error),
    }
}

fn cannot_follow(cause: &str) -> HubError {
    conflict(format!(
        "the standby can no longer follow, because {cause}: copy the hub again with `roost standby create --discard`"
    ))
}
