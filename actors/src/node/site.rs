//! The rules by which a site compares itself with the other site of its hub.

use std::cmp::Ordering;
use std::sync::Arc;

use roost_cluster::SiteError;
use roost_model::document::{SiteRecord, SiteRole};
use roost_model::feed::{Category, Operation, Severity};
use roost_model::{ErrorCode, Level, Timestamp};
use roost_partition::SiteMode;

use super::{Context, ServeAtNode};
use crate::wire::error::HubError;
use crate::wire::reply::ReplyPort;
use crate::wire::site::{IsPrimaryConfirmed, SiteSummary};

impl Context {
    /// Returns what this site says about itself.
    pub fn site_summary(&self, site: &SiteRecord) -> SiteSummary {
        let meta = self.meta_state();
        SiteSummary {
            cluster: meta.cluster.unwrap_or_default(),
            pair: site.peer.as_ref().map_or(0, |peer| peer.pair),
            epoch: site.epoch,
            role: site.role,
            level: meta.level,
            now: self.cluster.clock().now(),
        }
    }

    /// Replaces the site's record with the result of `change`, unless that is `None`. Calls `change` again after a
    /// concurrent write. Returns the record that is in force.
    pub async fn update_site(
        &self,
        change: impl Fn(&SiteRecord) -> Result<Option<SiteRecord>, HubError>,
    ) -> Result<SiteRecord, HubError> {
        loop {
            let site = Box::pin(self.hub.current_site()).await;
            let site = site.map_err(site_error)?;
            let Some(next) = change(&site)?.filter(|next| *next != site) else {
                return Ok(site);
            };
            let replaced = Box::pin(self.hub.replace_site(&site, next.clone())).await;
            if replaced.map_err(site_error)? {
                if next.role != site.role {
                    self.record_role(&next);
                }
                return Ok(next);
            }
        }
    }

    /// Demotes this site if the other has become the primary without it, and otherwise confirms its role.
    pub async fn observe_peer(&self, peer: &SiteSummary) -> Result<(), HubError> {
        // The local record is at most older than the current one, so this check misses nothing.
        let cluster = self.meta_state().cluster.unwrap_or_default();
        if demotion(&self.hub.site(), cluster, peer).is_some() {
            self.update_site(|site| Ok(demotion(site, cluster, peer)))
                .await?;
        } else {
            self.hub.confirm_role();
        }
        Ok(())
    }

    fn record_role(&self, site: &SiteRecord) {
        let operation = Operation::new(Category::Administrative, "siteRoleChanged")
            .with("role", site.role.name())
            .with("epoch", site.epoch);
        if site.role == SiteRole::Demoted {
            let reason = "this site no longer serves the hub, and keeps its data until `roost standby create --discard`";
            tracing::warn!(hub = self.hub.label(), epoch = site.epoch, "{reason}");
            self.record(operation.because(Severity::Warning, reason));
        } else {
            self.record(operation);
        }
    }
}

impl ServeAtNode for IsPrimaryConfirmed {
    fn serve(self, context: &Arc<Context>, reply: ReplyPort<Self::Answer>) {
        reply.send(context.hub.is_role_confirmed() && context.hub.site_role().is_primary());
    }
}

/// Returns the record of a site that `peer` has superseded.
///
/// In a planned failover the old primary enters the new epoch first. So only a forced one puts a primary ahead.
/// Should both claim one epoch, the ids of their clusters decide.
fn demotion(site: &SiteRecord, cluster: u128, peer: &SiteSummary) -> Option<SiteRecord> {
    let loses_tie =
        site.role.claims_primary() && peer.epoch == site.epoch && peer.cluster > cluster;
    let is_superseded = peer.role.claims_primary() && (peer.epoch > site.epoch || loses_tie);
    (is_superseded && site.role != SiteRole::Replacing)
        .then(|| site.in_epoch(peer.epoch, SiteRole::Demoted))
}

/// Returns whether `peer` has stepped down for a planned failover to this standby.
pub fn has_handed_over(site: &SiteRecord, peer: &SiteSummary) -> bool {
    peer.role == SiteRole::Standby && peer.epoch == site.epoch + 1
}

/// Returns why clusters of these levels cannot swap their roles: neither can replay the log of a higher level.
pub fn level_obstacle(primary: Level, standby: Level) -> Option<String> {
    let reason = match primary.cmp(&standby) {
        Ordering::Equal => return None,
        Ordering::Greater => {
            "the primary's cluster has a higher level: upgrade the standby's nodes, and run `roost cluster upgrade` there"
        }
        Ordering::Less => {
            "the primary's cluster has a lower level, so it could not follow after a failover: upgrade its nodes, and \
             run `roost cluster upgrade` there"
        }
    };
    Some(reason.to_owned())
}

/// Returns the time before which the partitions have all of the primary's writes, if all of them have followed it.
pub fn replicated_time(modes: &[SiteMode]) -> Option<Timestamp> {
    modes.iter().map(SiteMode::replicated_at).min().flatten()
}

/// Converts to 503001 if a retry may succeed, and to 409000 otherwise.
pub fn site_error(error: impl Into<SiteError>) -> HubError {
    let error = error.into();
    if error.is_transient() {
        HubError::unavailable(&error.to_string())
    } else {
        conflict(error.to_string())
    }
}

pub fn conflict(reason: impl Into<String>) -> HubError {
    HubError::new(ErrorCode::GenericConflict, reason)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_primary_that_is_ahead_demotes_a_site() {
        use SiteRole::{Demoted, Primary, Promoting, Replacing, Standby};
        let forced = Promoting { is_forced: true };
        for (role, peer_role, peer_epoch, is_demoted) in [
            (Primary, Primary, 6, true),
            (Primary, forced, 6, true),
            (Standby, Primary, 5, true),
            (Demoted, Primary, 6, true),
            (Primary, Primary, 4, true),
            (Primary, Primary, 3, false),
            (Primary, Demoted, 6, false),
            (Standby, Primary, 4, false),
            (Standby, Standby, 5, false),
            (Replacing, Primary, 6, false),
        ] {
            let site = SiteRecord::default().in_epoch(4, role);
            let peer = SiteSummary {
                cluster: 1,
                pair: 1,
                epoch: peer_epoch,
                role: peer_role,
                level: Level::NEWEST,
                now: Timestamp(0),
            };
            assert_eq!(
                demotion(&site, 0, &peer),
                is_demoted.then(|| site.in_epoch(peer_epoch, Demoted)),
                "{role:?} meets {peer_role:?} of epoch {peer_epoch}"
            );
        }
    }

    #[test]
    fn the_replicated_time_is_that_of_the_slowest_partition() {
        let following = |at| SiteMode::Following {
            epoch: 0,
            applied: Some(1),
            replicated_at: Timestamp(at),
            is_sealed: false,
            is_base: false,
        };
        assert_eq!(
            replicated_time(&[following(7), following(5)]),
            Some(Timestamp(5))
        );
        assert_eq!(replicated_time(&[following(7), SiteMode::default()]), None);
    }
}
