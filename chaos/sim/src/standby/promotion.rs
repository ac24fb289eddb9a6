//! An operator who repeats `roost standby promote` until it succeeds, each time at a random node of the standby.

use anyhow::ensure;
use roost_actors::HubError;
use roost_admin::standby::{SiteRole, StandbyStatus};
use roost_service::prelude::*;
use tokio::sync::oneshot;
use tokio::sync::oneshot::error::TryRecvError;

use super::sites::{Sites, hub_at, spawn};
use crate::random::Random;
use crate::site::Site;

/// The delay between two attempts, in milliseconds.
const RETRY_INTERVAL: u64 = 200;

/// A failover in progress.
#[derive(Debug)]
pub(super) struct Promotion {
    site: Site,
    is_forced: bool,
    /// The epoch of the primary that is replaced.
    old_epoch: u64,
    attempt: Option<oneshot::Receiver<Result<StandbyStatus, HubError>>>,
    retry_at: u64,
    /// Why the last attempt did not complete the failover.
    pub(super) obstacle: String,
}

impl Promotion {
    pub(super) fn new(sites: &Sites, site: Site, is_forced: bool) -> Promotion {
        let kind = if is_forced { "forced" } else { "planned" };
        let history = sites.world(site).history();
        history.note(format_args!("begin of a {kind} failover"));
        let epochs = sites.steps.claims.iter().map(|claim| claim.epoch);
        Promotion {
            site,
            is_forced,
            old_epoch: epochs.max().unwrap_or_default(),
            attempt: None,
            retry_at: 0,
            obstacle: "the command has not returned".to_owned(),
        }
    }

    /// Starts or polls an attempt. Returns whether the site has reported that it is the primary.
    pub(super) fn step(&mut self, sites: &Sites, random: &mut Random) -> anyhow::Result<bool> {
        let Some(attempt) = &mut self.attempt else {
            if sites.now() >= self.retry_at {
                self.start_attempt(sites, random);
            }
            return Ok(false);
        };
        let history = sites.world(self.site).history();
        self.obstacle = match attempt.try_recv() {
            Err(TryRecvError::Empty) => return Ok(false),
            Ok(Ok(status)) if status.role == SiteRole::Primary => {
                let epoch = status.epoch;
                ensure!(
                    epoch > self.old_epoch,
                    "the promotion of {} reports success in the old epoch {epoch}",
                    self.site
                );
                history.note(format_args!("end of the failover to epoch {epoch}"));
                return Ok(true);
            }
            Ok(Ok(status)) => format!("the role is {:?}", status.role),
            Ok(Err(error)) => error.to_string(),
            Err(TryRecvError::Closed) => "the node's process has ended".to_owned(),
        };
        history.note(format_args!("not promoted: {}", self.obstacle));
        self.attempt = None;
        self.retry_at = sites.now() + RETRY_INTERVAL;
        Ok(false)
    }

    fn start_attempt(&mut self, sites: &Sites, random: &mut Random) {
        let nodes = Vec::from_iter(sites.world(self.site).nodes.values());
        let node = *random.pick(&nodes);
        let is_forced = self.is_forced;
        self.attempt = hub_at(node).map(|system| {
            let hub = system.hub();
            spawn(node, async move { hub.promote_site(is_forced).await })
        });
    }
}
