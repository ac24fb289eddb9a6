//! Checks whether a failover would work now.

use std::time::Duration;

use futures::{StreamExt, stream};
use roost_admin::standby::{PeerStatus, StandbyStatus};
use roost_cluster::MAX_STANDBY_LAG;
use roost_model::document::{SiteRecord, SiteRole};
use roost_model::{Timestamp, duration};
use roost_partition::SiteMode;

use crate::ask::site::{Peer, PeerError};
use crate::client::{HubClient, HubError};
use crate::node::sink::Outcome;
use crate::node::site::{replicated_time, site_error};
use crate::wire::site::{SiteOperation, SiteReport, SiteResponse};

/// A larger difference between the sites' clocks is reported. It exceeds the time that a response may take.
const MAX_CLOCK_OFFSET: Duration = Duration::from_secs(10);
/// A node runs few endpoint tests at once, and refuses further ones.
const CONCURRENT_TESTS: usize = 2;

/// The state of both sites.
pub(super) struct Survey {
    pub(super) status: StandbyStatus,
    /// Whether a planned failover to this site is under way.
    pub(super) has_handed_over: bool,
}

impl HubClient {
    /// Returns this site's role, the standby's lag, and what stands in the way of a failover. With `checks_endpoints`,
    /// a standby also connects to the endpoints of its routes, without sending a message.
    ///
    /// # Errors
    /// 503001 if a group of this cluster has no leader.
    #[doc(hidden)]
    pub async fn standby_status(&self, checks_endpoints: bool) -> Result<StandbyStatus, HubError> {
        let site = self.context.hub.current_site().await.map_err(site_error)?;
        let mut status = self.survey_sites(&site).await?.status;
        if checks_endpoints && site.role == SiteRole::Standby {
            status.warnings.extend(self.endpoint_warnings().await);
        }
        Ok(status)
    }

    /// Returns the part of the status that needs no call.
    pub(super) fn local_status(&self, site: &SiteRecord) -> StandbyStatus {
        let mut status = StandbyStatus::default();
        status.hub = self.context.hub.label();
        status.role = site.role.into();
        status.epoch = site.epoch;
        status.peer = site.peer.as_ref().map(|peer| {
            let mut known = PeerStatus::default();
            known.cluster = format!("{:032x}", peer.cluster);
            known.addresses = peer.addresses.clone();
            known
        });
        status
    }

    pub(super) async fn survey_sites(&self, site: &SiteRecord) -> Result<Survey, HubError> {
        let context = &self.context;
        let mut status = self.local_status(site);
        let report = self.inspect_peer(site).await;
        if let Some(peer) = &mut status.peer {
            peer.role = report.as_ref().ok().map(|it| it.summary.role.into());
            peer.error = report.as_ref().err().map(ToString::to_string);
        }
        let mut has_handed_over = false;
        match site.role {
            SiteRole::Primary if site.peer.is_some() => {
                let replicated_at = report.as_ref().ok().and_then(|it| it.replicated_at);
                self.set_lag(&mut status, replicated_at);
                status.warnings = self.primary_warnings(site, &report).await?;
            }
            SiteRole::Primary | SiteRole::Promoting { .. } => {}
            SiteRole::Standby => {
                let modes = context.hub.site_modes().await.map_err(site_error)?;
                let lag = self.set_lag(&mut status, replicated_time(&modes));
                has_handed_over = modes.iter().any(|mode| is_sealed(mode, site))
                    || report.as_ref().is_ok_and(|it| {
                        it.summary.role == SiteRole::Standby && it.summary.epoch == site.epoch + 1
                    });
                if !has_handed_over {
                    status.obstacles = obstacles(&modes, lag, &report);
                }
            }
            SiteRole::Demoted => {
                let modes = context.hub.site_modes().await.map_err(site_error)?;
                self.set_lag(&mut status, replicated_time(&modes));
                status.obstacles.push(
                    "this site was demoted and does not follow: `roost backup` saves what only it has, and \
                     `roost standby create --discard` makes it a standby"
                        .to_owned(),
                );
            }
            SiteRole::Replacing => status.obstacles.push(
                "this site's data is being replaced: if that has failed, repeat `roost standby create --discard`"
                    .to_owned(),
            ),
        }
        if let Ok(report) = &report {
            let now = context.cluster.clock().now();
            status.warnings.extend(clock_warning(report, now));
        }
        Ok(Survey {
            status,
            has_handed_over,
        })
    }

    async fn inspect_peer(&self, site: &SiteRecord) -> Result<SiteReport, PeerError> {
        let peer = Peer::of(&self.context, site)?;
        match peer.call_all(SiteOperation::Inspect).await? {
            SiteResponse::Report(report) => Ok(report),
            _ => Err(PeerError::unexpected()),
        }
    }

    fn set_lag(
        &self,
        status: &mut StandbyStatus,
        replicated_at: Option<Timestamp>,
    ) -> Option<Duration> {
        let lag = replicated_at.map(|at| self.context.cluster.clock().now().since(at));
        status.replicated_time = replicated_at.map(Timestamp::to_iso);
        status.lag_milliseconds = lag.map(|lag| lag.as_millis() as u64);
        lag
    }

    async fn primary_warnings(
        &self,
        site: &SiteRecord,
        report: &Result<SiteReport, PeerError>,
    ) -> Result<Vec<String>, HubError> {
        let warning = match report {
            Err(PeerError::Refused(reason)) => Some(reason.clone()),
            Err(error) => Some(format!("the other site does not answer: {error}")),
            Ok(report) if report.summary.role != SiteRole::Standby => Some(format!(
                "the other site does not follow, because its role is {}: run `roost standby create --discard` there",
                report.summary.role.name()
            )),
            Ok(report) => self.slot_obstacle(site).await?.or(callback_problem(report)),
        };
        Ok(Vec::from_iter(warning))
    }

    async fn endpoint_warnings(&self) -> Vec<String> {
        let routing = self.routing();
        let object_store = self.file_settings().object_store;
        let mut tests = Vec::new();
        for (_, endpoint) in routing.document.endpoints.iter() {
            let name = &endpoint.name;
            let is_used = routing.document.is_routed(name) || *name == object_store;
            if is_used && endpoint.is_paused != Some(true) {
                tests.push(Box::pin(self.endpoint_warning(name)));
            }
        }
        let warnings = stream::iter(tests).buffered(CONCURRENT_TESTS);
        let warnings: Vec<Option<String>> = warnings.collect().await;
        warnings.into_iter().flatten().collect()
    }

    async fn endpoint_warning(&self, name: &str) -> Option<String> {
        let reason = match self.test_endpoint(name, false).await {
            Ok((_, report)) => {
                let mut findings = report.findings().iter();
                let failed = findings.find(|finding| finding.outcome == Outcome::Failed)?;
                failed.detail.clone()
            }
            Err(error) => error.to_string(),
        };
        Some(format!(
            "the endpoint {name} would not work from this site: {reason}"
        ))
    }
}

fn is_sealed(mode: &SiteMode, site: &SiteRecord) -> bool {
    matches!(mode, SiteMode::Following { epoch, is_sealed: true, .. } if *epoch == site.epoch)
}

/// Returns why a standby may not begin a planned failover.
fn obstacles(
    modes: &[SiteMode],
    lag: Option<Duration>,
    report: &Result<SiteReport, PeerError>,
) -> Vec<String> {
    let mut obstacles = Vec::new();
    match report {
        Err(PeerError::Refused(reason)) => obstacles.push(reason.clone()),
        Err(error) => obstacles.push(format!("the primary does not answer: {error}")),
        Ok(report) if report.summary.role != SiteRole::Primary => obstacles.push(format!(
            "the other site is not the primary: its role is {}",
            report.summary.role.name()
        )),
        Ok(report) => {
            obstacles.extend(report.obstacle.clone());
            obstacles.extend(callback_problem(report));
        }
    }
    for (partition, mode) in modes.iter().enumerate() {
        match mode {
            SiteMode::Following {
                applied: Some(_), ..
            } => {}
            SiteMode::Stopped { .. } => obstacles.push(format!(
                "partition {partition} was rescued and cannot follow: run `roost standby remove` at the primary, and \
                 then `roost standby create --discard`"
            )),
            _ if obstacles.is_empty() => {
                obstacles.push("this site has not begun to follow the primary yet".to_owned());
            }
            _ => {}
        }
    }
    if let Some(lag) = lag.filter(|lag| *lag > MAX_STANDBY_LAG) {
        obstacles.push(format!(
            "the standby is {} behind, and may be at most {}",
            duration::to_text(Duration::from_secs(lag.as_secs())),
            duration::to_text(MAX_STANDBY_LAG)
        ));
    }
    obstacles
}

fn callback_problem(report: &SiteReport) -> Option<String> {
    let error = report.callback_error.as_ref()?;
    Some(format!(
        "the other site cannot connect to this one, which it needs to follow: {error}; `roost standby set` there \
         changes the addresses and the CA"
    ))
}

fn clock_warning(report: &SiteReport, now: Timestamp) -> Option<String> {
    let offset = now
        .since(report.summary.now)
        .max(report.summary.now.since(now));
    (offset > MAX_CLOCK_OFFSET).then(|| {
        format!(
            "the clocks of the two sites differ by {}, which also distorts the lag",
            duration::to_text(Duration::from_secs(offset.as_secs()))
        )
    })
}
