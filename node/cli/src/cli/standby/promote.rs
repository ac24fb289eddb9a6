//! `roost standby promote`

use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use clap::Args;
use roost::output::{Paint, one_line, outln, pretty_json};
use roost::signals::Signals;
use roost_admin::standby::{PeerStatus, SiteRole, StandbyStatus};
use roost_model::HubName;
use tokio::time::{Instant, sleep};

use super::status::format_lag;
use crate::cli::input::{confirm_name, warn};
use crate::service::{ServiceClient, ServiceError, TargetArgs};
use crate::style;

const EXAMPLES: &str = "\
Examples:
  roost standby promote hub.example.com            planned: loses nothing, swaps the roles
  roost standby promote hub.example.com --force    the primary is lost; asks first

Run it at the site that is to become the primary, and then point the hub's name at that site. A
planned failover is refused, and the primary goes on serving, unless this site catches up within
30s. A failover that has begun continues without this command; run the command again to follow it.
See docs/operations/standby.md.";

const AFTER_PLANNED: &str = "The former primary is now the standby, and follows this site.";
const AFTER_FORCED: &str = "\
Save its last writes with `roost backup`. `roost standby create --discard` then makes it the standby.
Jobs are paused: `roost job resume` continues one.";
const UNTIL_DEMOTED: &str = "\
Until it is demoted, the former primary serves every client that reaches it. Even without clients it
goes on with routes, alarms, wills and jobs, and the alarms that it raises stay open at the endpoint.
Switch it off or demote it, and do not start it again while it cannot reach this site.";
const WHILE_WAITING: &str = "\
While a planned failover waits, `roost standby promote --force` at the former primary loses nothing.
At the site that waits, --force loses the writes that it has not replayed.";

const RETRY_INTERVAL: Duration = Duration::from_millis(500);
/// How long transient errors are retried, since a node may die during the failover.
const RETRY_TIMEOUT: Duration = Duration::from_secs(120);

/// Fail over: make this site the hub's primary; needs the cluster key, if there is one
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct PromoteArgs {
    /// The hub's name
    name: HubName,

    /// Proceed without the other site, and lose the writes that this site has not received
    #[arg(long)]
    force: bool,

    /// Do not ask for confirmation
    #[arg(long, requires = "force")]
    yes: bool,

    /// Print the final status as JSON, and everything else to standard error
    #[arg(long)]
    json: bool,

    #[command(flatten)]
    target: TargetArgs,
}

impl PromoteArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.target.resolve_cluster()?)?;
        let name = &self.name;
        let before = retry(|| client.standby_status(name, false)).await?;
        if before.role == SiteRole::Primary {
            // An empty hub of the same name must not be mistaken for the result of a failover.
            ensure!(
                before.peer.is_some(),
                "{name} is no standby in this cluster, and has none: `roost standby create` copies a hub"
            );
            self.say(&format!("this site is already the primary of {name}"));
            self.say(&name_reminder(name));
            return self.finish(&before);
        }
        if self.force {
            self.say(&consequences(&before).join("\n"));
            if !self.yes {
                let warning = "A forced promotion cannot be undone.";
                confirm_name(name.as_str(), warning, "--yes")?;
            }
        }
        let mut signals = Signals::listen()?;
        let after = tokio::select! {
            after = Box::pin(self.promote(&client, is_peer_reachable(&before))) => after?,
            () = signals.stop() => {
                bail!("interrupted; a failover that has begun continues, and the same command follows it")
            }
        };
        let paint = if self.json {
            Paint::stderr()
        } else {
            Paint::stdout()
        };
        let promoted = paint.good("promoted");
        self.say(&format!("{promoted} {name}: this site is the primary"));
        if let Some(peer) = before.peer.as_ref().filter(|_| self.force) {
            self.say(&demotion_advice(peer));
        }
        self.say(if self.force {
            AFTER_FORCED
        } else {
            AFTER_PLANNED
        });
        self.say(&name_reminder(name));
        self.finish(&after)
    }

    /// Repeats the request until this site is the primary. Prints a line for each response, which takes ten seconds.
    async fn promote(
        &self,
        client: &ServiceClient,
        is_peer_reachable: bool,
    ) -> anyhow::Result<StandbyStatus> {
        let name = &self.name;
        self.say(&format!("failing over {name} to this site"));
        let started = Instant::now();
        let mut last_advice = String::new();
        loop {
            let status = retry(|| client.promote_site(name, self.force)).await;
            let status = status.with_context(|| {
                let advice = if self.force || is_peer_reachable {
                    ""
                } else {
                    "; if the primary is lost, use --force"
                };
                format!("cannot promote this site (see `roost standby status {name}`{advice})")
            })?;
            let step = match status.role {
                SiteRole::Primary => return Ok(status),
                SiteRole::Standby => "waiting for the former primary's last writes",
                SiteRole::Promoting => "promoting the partitions",
                // Repeating a forced promotion would overrule whoever has demoted this site meanwhile.
                role => bail!(
                    "the failover has stopped, because this site's role is now {}",
                    role.name()
                ),
            };
            self.say(&format!("{}s: {step}", started.elapsed().as_secs()));
            if status.role == SiteRole::Standby
                && let Ok(status) = client.standby_status(name, false).await
                && status.role == SiteRole::Standby
            {
                let advice = waiting_advice(&status);
                if advice != last_advice {
                    self.say(&advice);
                }
                last_advice = advice;
            }
            sleep(RETRY_INTERVAL).await;
        }
    }

    fn say(&self, text: &str) {
        if self.json {
            eprintln!("{text}");
        } else {
            outln!("{text}");
        }
    }

    fn finish(&self, status: &StandbyStatus) -> anyhow::Result<()> {
        for warning in &status.warnings {
            warn(warning);
        }
        if self.json {
            outln!("{}", pretty_json(status)?);
        }
        Ok(())
    }
}

/// Repeats an idempotent request after transient errors. The client leaves a failed node for the next one.
async fn retry<F>(request: impl Fn() -> F) -> Result<StandbyStatus, ServiceError>
where
    F: Future<Output = Result<StandbyStatus, ServiceError>>,
{
    let deadline = Instant::now() + RETRY_TIMEOUT;
    let mut last_reason = String::new();
    loop {
        let reason = match request().await {
            // Whether the request was carried out does not matter.
            Err(ServiceError::Unconfirmed(cause))
                if cause.is_transient() && Instant::now() < deadline =>
            {
                cause.to_string()
            }
            Err(error) if error.is_transient() && Instant::now() < deadline => error.to_string(),
            outcome => return outcome,
        };
        if reason != last_reason {
            eprintln!("retrying: {}", one_line(&reason));
        }
        last_reason = reason;
        sleep(RETRY_INTERVAL).await;
    }
}

/// Returns what a forced promotion costs, a line each.
fn consequences(status: &StandbyStatus) -> Vec<String> {
    let mut lines = match &status.replicated_time {
        Some(time) => {
            let age = status.lag_milliseconds.map(format_lag);
            let age = age.map(|age| format!(", {age} ago")).unwrap_or_default();
            vec![
                format!("replicated time: {}{age}", style::time(time)),
                "Writes that the other site acknowledged after that time may be lost.".to_owned(),
            ]
        }
        None => vec![
            "replicated time: unknown, because this site does not follow the other".to_owned(),
            "All writes that only the other site has are lost.".to_owned(),
        ],
    };
    lines.extend(
        [
            UNTIL_DEMOTED,
            "Sequence numbers and versions jump ahead, and jobs are paused.",
        ]
        .map(str::to_owned),
    );
    match status.peer.as_ref().and_then(|peer| peer.role) {
        Some(SiteRole::Primary) if status.role == SiteRole::Standby => lines.push(
            "The primary is reachable. Without --force, a planned failover loses nothing."
                .to_owned(),
        ),
        Some(SiteRole::Standby) if status.role == SiteRole::Standby => {
            lines.push(WHILE_WAITING.to_owned());
        }
        Some(role) => lines.push(format!(
            "The other site is reachable, and its role is {}.",
            role.name()
        )),
        None => {}
    }
    if let Some(peer) = &status.peer
        && let Some(error) = &peer.error
    {
        lines.push(format!(
            "This site cannot call the other: {}",
            one_line(error)
        ));
        lines.push(format!(
            "If the other site is running, stop it with {}: both sites would serve.",
            demote_command(peer)
        ));
    }
    lines
}

fn is_peer_reachable(status: &StandbyStatus) -> bool {
    let peer = status.peer.as_ref();
    peer.is_some_and(|peer| peer.role.is_some() || !peer.connection_problems.is_empty())
}

/// Returns why a planned failover waits after the handover, and how to end the wait.
fn waiting_advice(status: &StandbyStatus) -> String {
    let remedy = if is_peer_reachable(status) {
        WHILE_WAITING
    } else {
        "The former primary does not answer. If it is lost, use --force."
    };
    let mut lines = Vec::from_iter(
        status
            .warnings
            .iter()
            .map(|warning| format!("warning: {}", one_line(warning))),
    );
    lines.push(remedy.to_owned());
    lines.join("\n")
}

/// Returns how the former primary stops after a forced promotion.
fn demotion_advice(peer: &PeerStatus) -> String {
    let command = demote_command(peer);
    // An error that was not examined counts as a refusal.
    if peer.is_refused.unwrap_or(peer.error.is_some()) {
        format!("The former primary may go on serving until you demote it by hand, with {command}.")
    } else {
        format!(
            "The former primary is demoted once the sites reach each other; {command} stops it sooner."
        )
    }
}

/// Includes `--via`, because the hub's name is about to lead to the new primary.
fn demote_command(peer: &PeerStatus) -> String {
    format!("`roost standby demote --via {}`", peer.addresses.join(","))
}

fn name_reminder(name: &HubName) -> String {
    format!("Point the name {name} at this site, in DNS or at your load balancer.")
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn warning(status: Value) -> String {
        consequences(&serde_json::from_value(status).unwrap()).join("\n")
    }

    #[test]
    fn a_forced_promotion_names_the_replicated_time_and_a_reachable_primary() {
        let mut status = json!({
            "role": "standby", "replicatedTime": "2026-05-01T10:00:00Z", "lagMilliseconds": 4200, "peer": {}
        });
        let text = warning(status.clone());
        assert!(text.contains("2026-05-01T10:00:00Z, 4.2s ago"), "{text}");
        assert!(!text.contains("reachable"), "{text}");
        status["peer"]["role"] = json!("primary");
        assert!(warning(status).contains("Without --force"));
    }

    #[test]
    fn a_demoted_site_is_not_offered_a_planned_failover() {
        let text = warning(json!({"role": "demoted", "peer": {"role": "primary"}}));
        assert!(text.contains("only the other site has"), "{text}");
        assert!(!text.contains("Without --force"), "{text}");
    }

    #[test]
    fn a_site_that_refuses_calls_is_not_promised_to_demote_itself() {
        for (is_refused, is_promised) in [(Some(false), true), (Some(true), false), (None, false)] {
            let peer =
                json!({"addresses": ["a:443", "b:443"], "error": "x", "isRefused": is_refused});
            let text = demotion_advice(&serde_json::from_value(peer).unwrap());
            assert_eq!(text.contains("is demoted once"), is_promised, "{text}");
            assert!(text.contains("demote --via a:443,b:443"), "{text}");
        }
    }

    #[test]
    fn a_waiting_failover_advises_force_at_the_former_primary_if_that_answers() {
        for (role, advice) in [(Some("standby"), "loses nothing"), (None, "If it is lost")] {
            let status = json!({"warnings": ["no room"], "peer": {"role": role}});
            let text = waiting_advice(&serde_json::from_value(status).unwrap());
            assert!(text.contains("no room") && text.contains(advice), "{text}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn transient_errors_are_retried_until_the_timeout() {
        let started = Instant::now();
        let address = || "node.example".to_owned();
        let silent = || std::future::ready(Err(ServiceError::TimedOut { address: address() }));
        assert!(retry(silent).await.is_err());
        assert!(started.elapsed() >= RETRY_TIMEOUT);

        let started = Instant::now();
        let invalid = || std::future::ready(Err(ServiceError::InvalidAddress(address())));
        assert!(retry(invalid).await.is_err());
        assert_eq!(started.elapsed(), Duration::ZERO);
    }
}
