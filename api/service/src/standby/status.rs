//! Checks whether a failover would work now.

use std::time::Duration;

use easy_ext::ext;
use futures::{StreamExt, stream};
use roost_actors::ask::site::{Peer, PeerError, inspect};
use roost_actors::node::sink::Outcome;
use roost_actors::node::site::{has_handed_over, level_obstacle, replicated_time, site_error};
use roost_actors::wire::site::{SiteFindings, SiteReport};
use roost_actors::{HubClient, HubError};
use roost_admin::standby::{PeerStatus, StandbyStatus};
use roost_model::document::{SiteRecord, SiteRole};
use roost_model::{Timestamp, duration};
use roost_partition::SiteMode;

use super::replay::{CATCH_UP_WAIT, await_replay, read_replay};
use super::slot_obstacle;
use crate::files::FilesExt as _;
use crate::routing::endpoint_test::EndpointTestExt as _;

/// A larger difference between the sites' clocks is reported. It exceeds the time that a response may take.
const MAX_CLOCK_OFFSET: Duration = Duration::from_secs(10);
/// A node runs few endpoint tests at once, and refuses further ones.
const CONCURRENT_TESTS: usize = 2;

/// The state of both sites.
pub(super) struct Survey {
    pub(super) status: StandbyStatus,
    /// Whether a planned failover to this site is under way.
    pub(super) has_handed_over: bool,
    /// Whether this standby lacks some of the latest writes, although there is no obstacle.
    pub(super) is_catching_up: bool,
    /// Kept out of the findings for the other site, which compares the clocks itself.
    clock_warning: Option<String>,
    report: Result<SiteReport, PeerError>,
}

/// The status of both sites.
#[ext(StandbyStatusExt)]
pub impl HubClient {
    /// Returns this site's role, the standby's lag, and what stands in the way of a failover. With `checks_endpoints`,
    /// a standby also connects to the endpoints of its routes, without sending a message.
    ///
    /// # Errors
    /// 503001 if a group of this cluster has no leader.
    async fn standby_status(&self, checks_endpoints: bool) -> Result<StandbyStatus, HubError> {
        let site = self.context.hub.current_site().await.map_err(site_error)?;
        let survey = Box::pin(survey_sites(self, &site, CATCH_UP_WAIT)).await?;
        let mut status = survey.status;
        status.warnings.extend(survey.clock_warning);
        Box::pin(check_peer(self, &site, &survey.report, &mut status)).await;
        if checks_endpoints && site.role == SiteRole::Standby {
            status.warnings.extend(endpoint_warnings(self).await);
        }
        Ok(status)
    }

    /// Returns the part of the status that needs no call to the other site. Omits what depends on the partitions if one
    /// has no leader.
    async fn own_site_status(&self) -> StandbyStatus {
        let site = self.context.hub.site();
        let mut status = local_status(self, &site);
        if let Ok(modes) = self.context.hub.site_modes().await {
            set_lag(self, &mut status, &modes);
            status.was_forced = was_forced(&site, &modes);
        }
        status
    }
}

/// Returns the part of the status that needs no call.
pub(super) fn local_status(client: &HubClient, site: &SiteRecord) -> StandbyStatus {
    let peer = site.peer.as_ref().map(|peer| PeerStatus {
        cluster: format!("{:032x}", peer.cluster),
        addresses: peer.addresses.clone(),
        ..PeerStatus::default()
    });
    StandbyStatus {
        hub: client.context.hub.label(),
        role: site.role.into(),
        epoch: site.epoch,
        peer,
        ..StandbyStatus::default()
    }
}

/// Runs the checks of a planned failover. A standby has up to `wait` to catch up.
pub(super) async fn survey_sites(
    client: &HubClient,
    site: &SiteRecord,
    wait: Duration,
) -> Result<Survey, HubError> {
    let context = &client.context;
    let mut status = local_status(client, site);
    let report = inspect(context, site).await;
    let now = context.cluster.clock().now();
    if let Some(peer) = &mut status.peer {
        peer.role = report.as_ref().ok().map(|it| it.summary.role.into());
        peer.level = report.as_ref().ok().map(|it| it.summary.level.0);
        peer.error = report.as_ref().err().map(ToString::to_string);
    }
    let clock_warning = report.as_ref().ok().and_then(|it| clock_warning(it, now));
    match site.role {
        SiteRole::Primary if site.peer.is_some() => {
            if let Ok(report) = &report {
                // Both times are by this site's clock.
                let replicated_at = report.replicated_at;
                status.replicated_time = replicated_at.map(Timestamp::to_iso);
                status.lag_milliseconds = replicated_at.map(|at| now.since(at).as_millis() as u64);
                status.obstacles.extend(level_obstacle(client.level(), report.summary.level));
            }
            let obstacle = match context.hub.why_site_waits() {
                Some(reason) => Some(reason),
                None => primary_obstacle(client, site, &report).await?,
            };
            // Scripts look for it among the warnings too.
            status.warnings.extend(obstacle.clone());
            status.obstacles.extend(obstacle);
        }
        SiteRole::Primary | SiteRole::Promoting { .. } => {}
        SiteRole::Standby => {
            let survey = survey_standby(client, site, status, report, wait).await?;
            return Ok(Survey { clock_warning, ..survey });
        }
        SiteRole::Demoted => {
            let modes = context.hub.site_modes().await.map_err(site_error)?;
            set_lag(client, &mut status, &modes);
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
    Ok(Survey {
        status,
        has_handed_over: false,
        is_catching_up: false,
        clock_warning,
        report,
    })
}

async fn survey_standby(
    client: &HubClient,
    site: &SiteRecord,
    mut status: StandbyStatus,
    report: Result<SiteReport, PeerError>,
    wait: Duration,
) -> Result<Survey, HubError> {
    let mut obstacles = peer_obstacles(&report);
    let replay = match &report {
        Ok(report) if obstacles.is_empty() => {
            await_replay(client, site, report.summary.now, wait).await?
        }
        _ => read_replay(client).await?,
    };
    let lag = set_lag(client, &mut status, &replay.modes);
    let has_handed_over = replay.is_sealed(site)
        || report
            .as_ref()
            .is_ok_and(|it| has_handed_over(site, &it.summary));
    if !has_handed_over {
        replay.add_obstacles(lag, &mut obstacles);
        let context = &client.context;
        for node in context
            .cluster
            .nodes_with_damaged_events(context.hub.id())
            .await
        {
            obstacles.push(format!(
                "node {node} of the standby has damaged events: unless another of its nodes repairs them, run \
                 `roost standby create --discard`"
            ));
        }
        status.obstacles = obstacles;
    } else if let Some(failure) = replay.failure() {
        status
            .warnings
            .push(format!("the failover waits, because {failure}"));
    }
    Ok(Survey {
        is_catching_up: !has_handed_over && !replay.has_caught_up && status.obstacles.is_empty(),
        status,
        has_handed_over,
        clock_warning: None,
        report,
    })
}

/// Runs this site's checks for the other site's status. `warnings` count only at a standby.
pub(super) async fn findings(
    client: &HubClient,
    site: &SiteRecord,
    warnings: Vec<String>,
) -> Result<SiteFindings, HubError> {
    let mut findings = SiteFindings::default();
    if site.role == SiteRole::Standby {
        let status = survey_sites(client, site, CATCH_UP_WAIT).await?.status;
        findings.obstacles = status.obstacles;
        findings.warnings = [status.warnings, warnings].concat();
        findings.lag_milliseconds = status.lag_milliseconds;
    }
    if let Ok(peer) = Peer::of(&client.context, site) {
        findings.refusals = peer.refusals().await;
    }
    Ok(findings)
}

/// Adds the other site's findings, and tests every address of both sites.
async fn check_peer(
    client: &HubClient,
    site: &SiteRecord,
    report: &Result<SiteReport, PeerError>,
    status: &mut StandbyStatus,
) {
    let Ok(peer) = Peer::of(&client.context, site) else {
        return;
    };
    let mut is_refused = false;
    let mut problems = Vec::new();
    match report {
        Ok(report) if report.callback_error.is_some() => problems.extend(callback_problem(report)),
        Ok(_) => {
            let findings = peer.check().await.unwrap_or_else(|error| SiteFindings {
                warnings: vec![format!("the checks have failed: {error}")],
                ..SiteFindings::default()
            });
            problems.extend(
                findings
                    .refusals
                    .iter()
                    .map(String::as_str)
                    .map(at_other_site),
            );
            add_findings(status, findings);
            // By now the standby has copied a new certificate of the hub, and presents it.
            problems.extend(peer.refusals().await);
            status.warnings.extend(problems.iter().cloned());
        }
        Err(PeerError::Refused(reason)) => {
            problems.push(reason.clone());
            // A rescued site refuses all but this call, which is enough to demote it.
            is_refused = peer.with_new_connections().exchange().await.is_err();
        }
        Err(PeerError::Unanswered(_)) => {}
    }
    if let Some(peer) = &mut status.peer {
        peer.is_refused = Some(is_refused);
        peer.connection_problems = problems;
    }
}

fn set_lag(client: &HubClient, status: &mut StandbyStatus, modes: &[SiteMode]) -> Option<Duration> {
    status.replicated_time = Some(replicated_time(modes)?.to_iso());
    let lag = client.context.hub.standby_lag(modes)?;
    status.lag_milliseconds = Some(lag.as_millis() as u64);
    Some(lag)
}

async fn primary_obstacle(
    client: &HubClient,
    site: &SiteRecord,
    report: &Result<SiteReport, PeerError>,
) -> Result<Option<String>, HubError> {
    let obstacle = match report {
        Err(PeerError::Refused(reason)) => Some(reason.clone()),
        Err(error) => Some(format!("the other site does not answer: {error}")),
        Ok(report) if report.summary.role != SiteRole::Standby => Some(format!(
            "the other site does not follow, because its role is {}: run `roost standby create --discard` there",
            report.summary.role.name()
        )),
        Ok(report) => slot_obstacle(client, site)
            .await?
            .or(callback_problem(report)),
    };
    Ok(obstacle)
}

async fn endpoint_warnings(client: &HubClient) -> Vec<String> {
    let routing = client.routing();
    let object_store = client.file_settings().object_store;
    let mut tests = Vec::new();
    for (_, endpoint) in routing.document.endpoints.all() {
        let name = &endpoint.name;
        let is_used = routing.document.is_routed(name) || *name == object_store;
        if is_used && endpoint.is_paused != Some(true) {
            tests.push(Box::pin(endpoint_warning(client, name)));
        }
    }
    let warnings = stream::iter(tests).buffered(CONCURRENT_TESTS);
    let warnings: Vec<Option<String>> = warnings.collect().await;
    warnings.into_iter().flatten().collect()
}

async fn endpoint_warning(client: &HubClient, name: &str) -> Option<String> {
    let reason = match client.test_endpoint(name, false).await {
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

/// Returns whether a primary has its role from a forced failover.
fn was_forced(site: &SiteRecord, modes: &[SiteMode]) -> Option<bool> {
    let has_forked = |mode: &SiteMode| matches!(mode, SiteMode::Active { start: None, .. });
    match site.role {
        SiteRole::Primary => Some(site.epoch > 1 && modes.iter().all(has_forked)),
        SiteRole::Promoting { is_forced } => Some(is_forced),
        _ => None,
    }
}

/// Adds the other site's obstacles and warnings, except those that this site has found too.
fn add_findings(status: &mut StandbyStatus, findings: SiteFindings) {
    let known = [status.obstacles.clone(), status.warnings.clone()].concat();
    let if_new = |text: &String| (!known.contains(text)).then(|| at_other_site(text));
    status
        .warnings
        .extend(findings.warnings.iter().filter_map(if_new));
    if status.role == roost_admin::standby::SiteRole::Primary {
        status
            .obstacles
            .extend(findings.obstacles.iter().filter_map(if_new));
        status.lag_milliseconds = findings.lag_milliseconds.or(status.lag_milliseconds);
    }
}

fn at_other_site(text: &str) -> String {
    format!("at the other site: {text}")
}

/// Returns why the other site would not hand over to this standby, or could not follow it.
fn peer_obstacles(report: &Result<SiteReport, PeerError>) -> Vec<String> {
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
            "the clocks of the two sites differ by {}",
            duration::to_text(Duration::from_secs(offset.as_secs()))
        )
    })
}
