//! `roost standby create`
//!
//! ```text
//!  check both clusters ─► register at the primary ─► stream its base to the standby ─► wait until that follows
//! ```

mod addresses;
mod events_first;
mod primary;
mod progress;
mod upload;
mod wait;

use std::path::PathBuf;

use anyhow::{Context as _, ensure};
use roost::backup::{Backup, Output};
use roost::output::{Paint, outln};
use roost_admin::ClusterStatus;
use roost_admin::standby::{NewStandby, PrimarySite, SiteRole, StandbyCopy, StandbyStatus};
use roost_cluster::CLUSTER_KEY_NAME;
use roost_model::HubName;

use self::primary::Primary;
use super::peer;
use super::status::format_lag;
use crate::cli::confirm::Confirm;
use crate::cli::input;
use crate::fetch_backup::{Options, fetch};
use crate::service::{ServiceClient, Target, TargetArgs, body_pipe};
use crate::style;

const EXAMPLES: &str = "\
Examples:
  roost standby create --from owner.key --from-via 10.0.0.1,10.0.0.2,10.0.0.3 --from-ca ca.pem
  roost standby create --from owner.key --from-via 10.0.0.1,10.0.0.2,10.0.0.3 --discard

The --from options name the primary, and the options under Hub name the standby's cluster. Each site
dials the other's addresses, and verifies its certificate for the hub's name: the primary's with
--from-ca, the standby's with --ca. If the hub has its own certificate, --from-ca applies to both.
The copy passes through this machine.

--discard replaces a hub of the same name: a standby, a demoted primary, or a hub without devices.
All nodes of its cluster must be up. The hub keeps its nodes, its number of replicas, its floating
IPs and its ceilings. A standby or a demoted primary may have writes that the primary lacks, so the
command asks for the hub's name, and a script needs --yes.

If the primary has 32 MiB of events or more, they are copied first. --discard then erases the old
data at the start, except for the events that both sites share. To continue an interrupted copy,
repeat the command with --discard.";

/// Copy a hub from another cluster, and follow it as its standby; needs the cluster key, if there is one
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct Args {
    /// Connection string of the hub's owner at the primary, or a file with it; `-` is standard input
    #[arg(long, value_name = "CONNECTION_STRING")]
    from: String,

    /// The HTTPS listeners of the primary's nodes, each as HOST or HOST:PORT
    #[arg(long, required = true, value_name = "HOSTS", value_delimiter = ',', value_parser = peer::parse_address)]
    from_via: Vec<String>,

    /// File of the CA that has issued the primary's certificate [default: the system's]
    #[arg(long, value_name = "FILE")]
    from_ca: Option<PathBuf>,

    /// Replace the data of this cluster's hub of the same name
    #[arg(long)]
    discard: bool,

    /// The HTTPS listeners at which the primary reaches this cluster [default: the address that this command uses,
    /// and those of the nodes]
    #[arg(long, value_name = "HOSTS", value_delimiter = ',', value_parser = peer::parse_address)]
    own_via: Vec<String>,

    #[command(flatten)]
    confirm: Confirm,

    #[command(flatten)]
    target: TargetArgs,
}

impl Args {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        let target = self.target.resolve_cluster()?;
        let client = ServiceClient::new(&target)?;
        let primary = Primary::connect(&self.from, &self.from_via, self.from_ca.as_deref());
        let primary = primary.await.context("cannot use the primary")?;
        let name = primary.name();
        let checked = self.check_cluster(&target, &client, &primary).await;
        let (standby, planned) =
            checked.with_context(|| format!("cannot create a standby of {name}"))?;
        let is_events_first = events_first::applies(&primary, &planned);
        self.confirm_discard(name, &planned, is_events_first)?;

        let registered = primary.client.register_standby(&standby).await;
        let registered = registered.context("the primary has not accepted the standby")?;
        let site = primary.site(&registered);
        let copied = if is_events_first {
            let base = Box::pin(events_first::copy(
                &primary, site, &standby, &client, &planned,
            ))
            .await;
            base.map(|base| (base, planned.replaces_hub))
        } else {
            copy(&primary, &site, &client, &planned).await
        };
        // Without a cluster key, the hub's owner is the operator, and has the primary's keys once the copy is stored.
        let client = match target.policy() {
            Ok(CLUSTER_KEY_NAME) => client,
            _ => ServiceClient::new(&Target {
                credential: primary.credential.clone(),
                ..target.clone()
            })?,
        };
        let (base, has_replaced) = match copied {
            Ok(copied) => copied,
            Err(error) => {
                let role = match client.standby_status(name, false).await {
                    Ok(status) => Some(status.role),
                    Err(failure) => failure.is_transient().then_some(SiteRole::Unknown),
                };
                input::warn(&describe_leftovers(name, role));
                return Err(error.context("the copy was not confirmed"));
            }
        };
        print_copy(&base, has_replaced);
        print_addresses(name, &standby.addresses, &registered.addresses);
        let status = wait::until_following(&client, name, base.hub.at).await?;
        print_next_steps(name, &status, registered.is_trusted);
        Ok(())
    }

    /// Asks before data is erased that the primary may lack.
    fn confirm_discard(
        &self,
        name: &HubName,
        planned: &StandbyCopy,
        is_events_first: bool,
    ) -> anyhow::Result<()> {
        let risk = match planned.replaced_role {
            _ if planned.has_unrelated_data => {
                "is not a copy of the primary: they only share the name, as after a reinstallation"
            }
            Some(SiteRole::Demoted) => "is demoted, and may have writes that the primary lacks",
            // Equal ids prove nothing here, because `roost hub rescue` keeps the hub's id.
            Some(SiteRole::Standby) => {
                "is a standby. If its primary was rescued or restored, it may have writes that the primary has lost"
            }
            _ => return Ok(()),
        };
        let when = if is_events_first {
            " before the copy begins"
        } else {
            ""
        };
        let warning = format!(
            "This cluster's {name} {risk}.\nIts devices and events will be erased{when}; `roost backup` saves them."
        );
        self.confirm.ask_for_name(name.as_str(), &warning)
    }

    /// Checks that the cluster can take the standby. Returns its description for the primary, and what it would replace.
    /// Changes nothing.
    async fn check_cluster(
        &self,
        target: &Target,
        client: &ServiceClient,
        primary: &Primary,
    ) -> anyhow::Result<(NewStandby, StandbyCopy)> {
        let status: ClusterStatus = client.get(&["admin", "cluster"], &[]).await?.json().await?;
        ensure!(
            status.level >= primary.level.0,
            "the primary's cluster has a higher level, so this one could not follow it: upgrade this cluster's nodes, \
             and run `roost cluster upgrade` here"
        );
        let planned = client.check_standby(&primary.record, self.discard).await?;
        let addresses = if self.own_via.is_empty() {
            let names = Vec::from_iter(primary.record.definition.settings.hosts());
            addresses::of_cluster(&target.hosts, &status.nodes, &names)
        } else {
            self.own_via.clone()
        };
        let standby = NewStandby {
            cluster: planned.cluster.clone(),
            addresses,
            ca_certificate: primary.ca_of_standby(target.ca().map(peer::read_ca).transpose()?),
        };
        // Any node may receive the copy.
        if let Some(free_bytes) = status.nodes.iter().filter_map(|node| node.free_bytes).max() {
            primary.warn_if_larger_than(free_bytes);
        }
        Ok((standby, planned))
    }
}

/// Streams a base of the primary to the standby's cluster. Returns its summary, and whether it has replaced a hub.
async fn copy(
    primary: &Primary,
    site: &PrimarySite,
    standby: &ServiceClient,
    planned: &StandbyCopy,
) -> anyhow::Result<(Backup, bool)> {
    let options = Options {
        events: true,
        files: true,
        exact: true,
        rate: None,
    };
    // A base of another epoch would not fit the log that the slot retains.
    let source = primary.client.at_primary(Some(site.epoch));
    let first_line = format!("{}\n", serde_json::to_string(site)?);
    let (writer, body) = body_pipe();
    let output = Output::to_writer("the standby", first_line.into_bytes(), writer);
    let fetching = async move {
        let fetched = fetch(&source, &output, options).await;
        (fetched, output.close().await)
    };
    let storing = Box::pin(standby.create_standby(primary.name(), planned, None, body));
    let ((fetched, sent), stored) = tokio::join!(fetching, storing);
    match (fetched, stored) {
        // The standby has only seen a truncated base.
        (Err(error), _) if sent.is_ok() => Err(error.context("cannot read the primary")),
        (fetched, stored) => {
            let stored = stored?;
            Ok((fetched?.0, stored.replaces_hub))
        }
    }
}

/// Says what a failed copy has left at both sites. `role` is that of the hub in the standby's cluster, if it has one.
fn describe_leftovers(name: &HubName, role: Option<SiteRole>) -> String {
    let repeat = match role {
        Some(SiteRole::Replacing) => {
            "This cluster has only an unfinished copy: continue it by repeating this command with --discard"
                .to_owned()
        }
        Some(SiteRole::Standby) => format!(
            "Unless `roost standby status {name}` shows that this site follows, repeat this command with --discard"
        ),
        Some(SiteRole::Unknown) => format!(
            "This cluster does not answer, and may have stored the copy. Start any node that is down; if one is lost \
             with the only replicas of the copy, retire it with `roost hub rescue {name}`. Then repeat this command \
             with --discard"
        ),
        _ => "Repeat this command".to_owned(),
    };
    format!(
        "the primary has registered the standby: it may retain its log, and has the policy `standby`. {repeat}, or run \
         `roost standby remove {name}` at the primary"
    )
}

fn print_copy(base: &Backup, has_replaced: bool) {
    let settings = &base.hub.definition.settings;
    let place = if has_replaced {
        "in place of this cluster's hub of that name"
    } else {
        "into this cluster"
    };
    let copied = Paint::stdout().good("copied");
    outln!("{copied} {} {place}", settings.configuration.name);
    if let (_, missing @ 1..) = base.count_files() {
        let files = style::quantity(missing, "file", "files");
        input::warn(&format!(
            "the copy lacks {files} that the primary could not read: see `roost files status` there"
        ));
    }
}

fn print_addresses(name: &HubName, requested: &[String], stored: &[String]) {
    outln!(
        "the primary has these addresses of this site: {}",
        stored.join(", ")
    );
    if requested != stored {
        input::warn(&format!(
            "the primary has kept the addresses and the CA that its operator has allowed: to change the addresses, \
             run `roost standby set {name} --peer-via {}` there",
            requested.join(",")
        ));
    }
}

fn print_next_steps(name: &HubName, status: &StandbyStatus, is_trusted: bool) {
    let lag = format_lag(status.lag_milliseconds.unwrap_or_default());
    let following = Paint::stdout().good("following");
    outln!("{following} the primary, with a lag of {lag}");
    for warning in &status.warnings {
        input::warn(warning);
    }
    if !is_trusted {
        outln!(
            "the primary's cluster has a cluster key, so its operator must run `roost standby set {name}` there: until \
             then, the primary does not dial this site, and refuses a planned failover"
        );
    }
    outln!("`roost standby status {name}` shows whether a failover would work");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_copy_is_repeated_with_discard_if_it_has_affected_the_hub() {
        let name = HubName::parse("hub.example").unwrap();
        for (role, needs_discard) in [
            (None, false),
            (Some(SiteRole::Replacing), true),
            (Some(SiteRole::Standby), true),
            (Some(SiteRole::Unknown), true),
        ] {
            let text = describe_leftovers(&name, role);
            assert!(
                text.contains("`roost standby remove hub.example`"),
                "{text}"
            );
            assert_eq!(text.contains("--discard"), needs_discard, "{text}");
        }
    }
}
