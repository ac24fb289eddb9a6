//! `roost hub rescue`

use clap::Args;
use roost::output::{Paint, Table, one_line, outln};
use roost_admin::{HubRescue, RescuePlan};
use roost_model::HubName;

use crate::cli::input::confirm_name;
use crate::cli::rescue::warn_of_other_site;
use crate::service::{ServiceClient, TargetArgs};

const EXAMPLES: &str = "\
Examples:
  roost hub rescue b.example.com                   what has survived; changes nothing
  roost hub rescue b.example.com --lost 11,12      continue without nodes 11 and 12; asks first

Only for a hub whose partitions have lost their quorum permanently. A rescue can lose data, so bring a
lost node back instead if you can. The other hubs stay available. If most nodes of the
cluster are gone, use `roost rescue`. See docs/operations/disaster-recovery.md.";

/// Rescue a hub that has lost its quorum permanently, while other hubs keep running; needs the cluster key, if there is
/// one
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct RescueArgs {
    /// The hub's name
    name: HubName,

    /// The nodes whose data is permanently lost; they are removed. Without this option, nothing is changed
    #[arg(long, value_name = "IDS", value_delimiter = ',', num_args = 1..)]
    lost: Vec<u64>,

    /// Partitions to resume even though no complete replica has survived
    #[arg(long, value_name = "PARTITIONS", value_delimiter = ',', num_args = 1.., requires = "lost")]
    accept_loss: Vec<u16>,

    /// Do not ask for confirmation
    #[arg(long, requires = "lost")]
    yes: bool,

    #[command(flatten)]
    target: TargetArgs,
}

impl RescueArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.target.resolve_cluster()?)?;
        let name = &self.name;
        let path = ["admin", "hubs", self.name.as_str(), "rescue"];
        let plan: RescuePlan = client.get(&path, &[]).await?.json().await?;
        outln!("{}", inventory(&plan));
        for other in &plan.other_hubs {
            outln!(
                "{} has also lost its quorum, and must be rescued separately.",
                one_line(other)
            );
        }
        if client.hub_report(name).await?.has_other_site {
            warn_of_other_site(name);
        }
        let lost = Vec::from_iter(plan.lost.iter().map(u64::to_string)).join(",");
        if self.lost.is_empty() {
            if plan.lost.is_empty() {
                outln!(
                    "Nothing has changed. The lost nodes are removed already: name them again with --lost IDS"
                )
            } else {
                outln!(
                    "Nothing has changed. If the nodes that are down are permanently lost, add --lost {lost}"
                )
            }
            return Ok(());
        }
        let lost = Vec::from_iter(self.lost.iter().map(u64::to_string)).join(",");
        if !self.yes {
            let warning = format!(
                "Switch the lost nodes ({lost}) off and wipe their disks: the cluster will never readmit them.\n\
                 Writes that only they have are lost."
            );
            confirm_name(name.as_str(), &warning, "--yes")?;
        }
        let body = HubRescue {
            lost: Some(self.lost),
            accept_loss: Some(self.accept_loss),
        };
        // A rescue applies the log and rewrites the twins of each partition in turn.
        client.post_without_timeout(&path, &body).await?;
        outln!("{} {name}", Paint::stdout().good("rescued"));
        outln!(
            "  1. `roost cluster status --wait` ends when all partitions have their replicas again"
        );
        outln!(
            "  2. let nodes join under new ids, and assign the hub to them with `roost hub move {name} --to IDS`"
        );
        Ok(())
    }
}

/// Returns a table of the partitions without a quorum.
fn inventory(plan: &RescuePlan) -> Table {
    let mut table = Table::new(["partition", "node", "entry@term", "may lack"]);
    for partition in &plan.partitions {
        let possible_loss = match partition.node {
            None => "everything: there is no replica",
            Some(_) if partition.is_complete => {
                "writes acknowledged without this node, for example while it was down"
            }
            Some(_) => "any data: the replica was incomplete",
        };
        table.row([
            partition.id.to_string(),
            partition
                .node
                .map_or("-".to_owned(), |node| node.to_string()),
            partition.last_entry.clone().unwrap_or("-".to_owned()),
            possible_loss.to_owned(),
        ]);
    }
    table
}
