//! `roost standby status`

use std::time::Duration;

use anyhow::bail;
use clap::Args;
use roost::output::{Paint, Table, one_line, outln, pretty_json};
use roost_admin::standby::{PeerStatus, SiteRole, StandbyStatus};
use roost_model::{HubName, duration};

use crate::service::{ServiceClient, TargetArgs};
use crate::style;

const EXAMPLES: &str = "\
Examples:
  roost standby status hub.example.com
  roost standby status hub.example.com --max-lag 5s --json       for monitoring

The exit status is 1 if a planned failover would be refused, if something would not work after it,
or if the lag is above --max-lag. Both sites run the checks of `roost standby promote`, over new
connections. Only the standby tests the routing endpoints, so run it there before a failover.";

/// Show this site's role, the standby's lag, and whether a failover would work; needs the cluster key, if there is one
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct StatusArgs {
    /// The hub's name
    name: HubName,

    /// Fail if the standby is further behind than this; beyond 30s a planned failover is refused anyway
    #[arg(long, value_name = "DURATION", default_value = "30s", value_parser = duration::parse)]
    max_lag: Duration,

    /// Print the status as JSON
    #[arg(long)]
    json: bool,

    #[command(flatten)]
    target: TargetArgs,
}

impl StatusArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.target.resolve_cluster()?)?;
        let status = client.standby_status(&self.name, true).await?;
        let paint = Paint::stdout();
        if self.json {
            outln!("{}", pretty_json(&status)?);
        } else {
            outln!("{}", table(&status));
            let warnings = status.warnings.iter();
            for warning in warnings.filter(|text| !status.obstacles.contains(text)) {
                outln!("{}: {}", paint.bad("warning"), one_line(warning));
            }
        }
        check_readiness(&status, self.max_lag)?;
        if !self.json {
            let ready = paint.good("ready");
            outln!("{ready}: a planned failover would work now, and lose nothing");
        }
        Ok(())
    }
}

fn table(status: &StandbyStatus) -> Table {
    let mut table = Table::new(["hub", status.hub.as_str()]);
    let mut row = |name: &str, value: String| table.row([name.to_owned(), value]);
    row("this site", status.role.name().to_owned());
    row("epoch", status.epoch.to_string());
    if let Some(peer) = &status.peer {
        row("other site", describe_peer(peer));
        row("its addresses", peer.addresses.join(", "));
    }
    if let Some(time) = &status.replicated_time {
        row("replicated time", style::time(time));
    }
    if let Some(milliseconds) = status.lag_milliseconds {
        row("lag", format_lag(milliseconds));
    }
    table
}

fn describe_peer(peer: &PeerStatus) -> String {
    // A warning or an obstacle has the cause.
    match peer.role {
        Some(role) => role.name().to_owned(),
        None if !peer.connection_problems.is_empty() => "is reachable, but calls fail".to_owned(),
        None => "does not answer".to_owned(),
    }
}

/// Fails with the reason unless a planned failover would work completely, and the lag is at most `max_lag`.
fn check_readiness(status: &StandbyStatus, max_lag: Duration) -> anyhow::Result<()> {
    const REFUSED: &str = "a planned failover would be refused";
    if !status.obstacles.is_empty() {
        bail!("{REFUSED}: {}", status.obstacles.join("; "));
    }
    let Some(peer) = &status.peer else {
        bail!(
            "{} has no other site: run `roost standby create` at a second cluster",
            status.hub
        );
    };
    match (status.role, peer.role) {
        (SiteRole::Promoting, _)
        | (SiteRole::Standby, Some(SiteRole::Standby | SiteRole::Promoting)) => {
            bail!("a failover is in progress")
        }
        (_, None) => bail!("{REFUSED}: the other site {}", describe_peer(peer)),
        _ => {}
    }
    let Some(lag) = status.lag_milliseconds else {
        bail!("{REFUSED}: neither site follows the other");
    };
    if Duration::from_millis(lag) > max_lag {
        let (lag, max_lag) = (format_lag(lag), duration::to_text(max_lag));
        bail!("the lag of {lag} is above the maximum of {max_lag}");
    }
    if !status.warnings.is_empty() {
        let warnings = style::quantity(status.warnings.len(), "warning", "warnings");
        bail!("not ready for a failover, because of {warnings}");
    }
    Ok(())
}

/// Formats a lag to a tenth of a second, or in whole seconds from a minute on.
pub(super) fn format_lag(milliseconds: u64) -> String {
    let lag = Duration::from_millis(milliseconds);
    match lag.as_secs() {
        ..60 => format!("{:.1}s", lag.as_secs_f64()),
        seconds => duration::to_text(Duration::from_secs(seconds)),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    /// Checks a healthy standby's status in which `field` is replaced.
    fn check(field: &str, value: Value) -> Result<(), String> {
        let mut status = json!({
            "hub": "hub.example", "role": "standby", "lagMilliseconds": 400, "peer": {"role": "primary"}
        });
        status[field] = value;
        let status = serde_json::from_value(status).unwrap();
        check_readiness(&status, Duration::from_secs(30)).map_err(|error| error.to_string())
    }

    #[test]
    fn a_standby_is_ready_up_to_the_maximum_lag() {
        assert_eq!(check("lagMilliseconds", json!(30_000)), Ok(()));
        assert_eq!(
            check("lagMilliseconds", json!(90_500)).unwrap_err(),
            "the lag of 1m 30s is above the maximum of 30s"
        );
    }

    #[test]
    fn a_standby_that_is_not_ready_fails_with_the_reason() {
        for (field, value, reason) in [
            ("obstacles", json!(["the slot is lost"]), "the slot is lost"),
            ("peer", Value::Null, "roost standby create"),
            ("peer", json!({"error": "timed out"}), "does not answer"),
            ("lagMilliseconds", Value::Null, "neither site follows"),
            ("role", json!("promoting"), "in progress"),
            ("warnings", json!(["expired"]), "1 warning"),
        ] {
            let error = check(field, value).unwrap_err();
            assert!(error.contains(reason), "{error}");
        }
    }
}
