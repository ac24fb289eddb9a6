//! `roost rescue`

mod files;

use std::collections::BTreeSet;
use std::fmt::Display;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use clap::Args;
use roost::clock;
use roost::daemon::config::NodeConfig;
use roost::daemon::instance::Instance;
use roost::daemon::run;
use roost::output::{Paint, Table, outln};
use roost_cluster::recovery::{Completeness, RecoveryError, Rescue};
use roost_cluster::transport::tcp::TcpTransport;
use roost_model::text::tidy;
use roost_model::{HubName, NodeId, PartitionId};

use super::input::{confirm_name, warn};

const EXAMPLES: &str = "\
Examples:
  roost rescue --config node.toml                  what this node has; changes nothing
  roost rescue --config node.toml --lost 1,2       continue without nodes 1 and 2; asks first
  roost rescue --config node.toml --lost 1,2,3 --with /mnt/node-5

Only for a cluster whose quorum is permanently lost. A rescue can lose data, so bring a lost node
back instead if you can. Stop all surviving nodes first. This one becomes a cluster of its
own, with the longest replica of each partition; all other machines join it under new ids.
If only one hub has lost its quorum, `roost hub rescue` keeps the others available.";

/// Form a working cluster from the surviving nodes' data, after the quorum is permanently lost
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct RescueArgs {
    /// Configuration of the stopped node that will form the new cluster (TOML)
    #[arg(long, value_name = "FILE", env = "ROOST_CONFIG")]
    config: PathBuf,

    /// A copy of another survivor's data folder; may be repeated
    #[arg(long, value_name = "DIR")]
    with: Vec<PathBuf>,

    /// All nodes whose data is permanently lost. Nothing is changed until they are named
    #[arg(long, value_name = "IDS", value_delimiter = ',', num_args = 1..)]
    lost: Vec<u64>,

    /// Partitions to resume even though no survivor has a complete replica: 3 for the first hub, HUB/3 for any hub
    #[arg(long, value_name = "PARTITIONS", value_delimiter = ',', num_args = 1.., value_parser = AcceptedLoss::parse)]
    accept_loss: Vec<AcceptedLoss>,

    /// The first hub's name, to skip the confirmation prompt
    #[arg(long, value_name = "HUB")]
    confirm: Option<String>,
}

/// A partition in `--accept-loss`.
#[derive(Debug, Clone)]
struct AcceptedLoss {
    /// `None` means the first hub.
    hub: Option<HubName>,
    id: PartitionId,
}

impl AcceptedLoss {
    fn parse(text: &str) -> anyhow::Result<Self> {
        let (hub, id) = match text.split_once('/') {
            Some((hub, id)) => (Some(hub.parse()?), id),
            None => (None, text),
        };
        let id = id
            .parse()
            .map(PartitionId)
            .context("expected a partition, such as 3 or b.example.com/3")?;
        Ok(Self { hub, id })
    }
}

impl RescueArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        let config = NodeConfig::load(&self.config)?;
        let dir = &config.storage.dir;
        refuse_repeated_folders(dir, &self.with)?;
        let mut claims = Vec::new();
        for dir in [dir].into_iter().chain(&self.with) {
            ensure!(
                dir.join("state").try_exists().unwrap_or(true),
                RecoveryError::NoData(dir.clone())
            );
            claims.push(Instance::claim_for_repair(dir).await?);
        }
        let rescue = Rescue::inspect(&config.cluster, dir, &self.with)?;
        outln!("{}", inventory(&rescue));
        ensure!(
            rescue.is_needed(),
            "the nodes whose data is here are a quorum of every group: start them, and nothing is lost"
        );
        rescue.hubs_with_other_site().for_each(warn_of_other_site);
        let lost = list(rescue.lost());
        for node in rescue.nodes_with_lost_log() {
            warn(&format!(
                "node {node} has lost the end of its log to removal or damage, and the writes in it. A backup may be newer"
            ));
        }
        if self.lost.is_empty() && self.confirm.is_none() {
            if rescue.lost().is_empty() {
                outln!(
                    "Nothing has changed. To continue without those writes, add --confirm with the first hub's name"
                );
                return Ok(());
            }
            outln!(
                "Nothing has changed. If the other nodes are permanently lost, add --lost {lost}"
            );
            return Ok(());
        }
        self.check_losses(&rescue)?;
        ensure_lost_nodes_are_down(&rescue, &config).await?;
        self.confirm_by_name(&rescue, &lost)?;
        let _files_instance = run::claim_files(&config).await?;
        files::gather(&config.file_storage().dir, &self.with).context("nothing was rescued")?;
        config
            .file_storage()
            .release()
            .context("nothing was rescued")?;
        let old_data = rescue
            .commit(clock::after(Duration::ZERO))
            .await
            .context("nothing was rescued")?;
        let node_id = config.cluster.node_id;
        let old_data = old_data.display();
        outln!(
            "{}: node {node_id} is now a single-node cluster, and has the only replica",
            Paint::stdout().good("rescued")
        );
        outln!("  1. start it, and take a backup of each hub");
        outln!("  2. let nodes join under new ids, with empty folders");
        outln!("  3. delete {old_data}, which holds its previous data");
        Ok(())
    }

    /// Checks that the operator has named exactly the lost nodes, and every incomplete partition.
    fn check_losses(&self, rescue: &Rescue) -> anyhow::Result<()> {
        let declared_lost: BTreeSet<NodeId> = self.lost.iter().copied().map(NodeId).collect();
        ensure!(
            declared_lost == rescue.lost(),
            "--lost must name exactly the nodes whose data is not here: {}. If one of them has survived, bring its \
             folder with --with",
            list(rescue.lost())
        );
        let incomplete = rescue.replicas().filter(|(_, replicas)| {
            replicas
                .first()
                .is_none_or(|best| best.completeness == Completeness::Partial)
        });
        let incomplete: Vec<_> = incomplete.filter_map(|(partition, _)| partition).collect();
        let first = rescue.hubs().next();
        let is_accepted = |(hub, id): &(&HubName, PartitionId)| {
            let mut accepted = self.accept_loss.iter();
            accepted.any(|loss| loss.id == *id && loss.hub.as_ref().or(first) == Some(hub))
        };
        ensure!(
            incomplete.iter().all(is_accepted),
            "there is no complete replica of some partitions, with their devices and events: restore a backup, bring \
             another survivor's folder with --with, or discard them with --accept-loss {}",
            list(
                incomplete
                    .iter()
                    .map(|(hub, id)| partition_name(rescue, hub, *id))
            )
        );
        Ok(())
    }

    fn confirm_by_name(&self, rescue: &Rescue, lost: &str) -> anyhow::Result<()> {
        let hub = rescue
            .hubs()
            .next()
            .context("the cluster has no hub")?
            .as_str();
        let Some(typed) = &self.confirm else {
            let warning = format!(
                "Switch the lost nodes ({lost}) off and wipe their disks: if they run where they cannot reach this\n\
                 node, they form a second cluster that accepts devices. Writes that only they have are lost."
            );
            return confirm_name(hub, &warning, "--confirm");
        };
        ensure!(
            tidy(typed).eq_ignore_ascii_case(hub),
            "not confirmed with {hub}; nothing has changed"
        );
        Ok(())
    }
}

/// Warns that the other site of a hub may be a better source than a rescue.
pub(super) fn warn_of_other_site(hub: &HubName) {
    warn(&format!(
        "{hub} has another site, which may have newer writes. If `roost standby status {hub}` shows that it is the \
         standby, consider promoting it by force instead. After a rescue, remove the standby and create it again"
    ));
}

/// Refuses a folder that is named twice. Locking it again would fail with a misleading error about a running node.
fn refuse_repeated_folders(local_dir: &Path, others: &[PathBuf]) -> anyhow::Result<()> {
    let canonical = |dir: &Path| dir.canonicalize().unwrap_or_else(|_| dir.to_owned());
    let mut seen = BTreeSet::new();
    for other in others {
        let name = other.display();
        ensure!(
            canonical(other) != canonical(local_dir),
            "--with {name} is this node's own data folder, which is always used: name only those of other survivors"
        );
        ensure!(seen.insert(canonical(other)), "--with names {name} twice");
    }
    Ok(())
}

async fn ensure_lost_nodes_are_down(rescue: &Rescue, config: &NodeConfig) -> anyhow::Result<()> {
    // The transport only makes outgoing connections, so any port will do.
    let transport = TcpTransport::bind(
        (Ipv4Addr::LOCALHOST, 0).into(),
        &config.cluster.certificates,
    )?;
    if let Some((node, address)) = rescue.find_living(&transport).await {
        bail!(
            "node {node} runs at {address}: with it there may be a quorum, so start this node and look at `roost \
             cluster status`. If there is none, stop node {node} and bring its folder with --with"
        );
    }
    Ok(())
}

/// Lists every replica. The rescue uses the first one of each group.
fn inventory(rescue: &Rescue) -> Table {
    let mut table = Table::new(["group", "node", "entry@term", "last write", "may lack"]);
    for (id, replicas) in rescue.replicas() {
        let group = id.map_or_else(
            || "settings".to_owned(),
            |(hub, id)| format!("partition {}", partition_name(rescue, hub, id)),
        );
        if replicas.is_empty() {
            table
                .row([&group, "-", "-", "-", "everything: there is no replica"].map(str::to_owned));
        }
        for (index, replica) in replicas.into_iter().enumerate() {
            let possible_loss = match replica.completeness {
                _ if index > 0 => "(not taken)",
                Completeness::Led => "nothing, unless a later leader was elected",
                Completeness::Followed => "what the others acknowledged later",
                Completeness::Partial => "any data: the replica was incomplete",
            };
            let written = replica
                .written_at
                .map_or_else(|| "-".to_owned(), clock::to_the_second);
            table.row([
                group.clone(),
                replica.node.to_string(),
                replica.last.to_string(),
                written,
                possible_loss.to_owned(),
            ]);
        }
    }
    table
}

/// Formats a partition for `--accept-loss`, with its hub's name if there are several hubs.
fn partition_name(rescue: &Rescue, hub: &HubName, id: PartitionId) -> String {
    match rescue.hubs().count() {
        1 => id.to_string(),
        _ => format!("{hub}/{id}"),
    }
}

/// Joins items with commas, as the options expect them.
fn list(items: impl IntoIterator<Item = impl Display>) -> String {
    let items: Vec<String> = items.into_iter().map(|item| item.to_string()).collect();
    items.join(",")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_folder_is_recognized_under_another_path() {
        let folder = tempfile::tempdir().unwrap();
        let [local_dir, link, other] =
            ["own", "link", "other"].map(|name| folder.path().join(name));
        std::fs::create_dir(&local_dir).unwrap();
        std::os::unix::fs::symlink(&local_dir, &link).unwrap();
        let error_for = |others: &[PathBuf]| {
            refuse_repeated_folders(&local_dir, others)
                .unwrap_err()
                .to_string()
        };
        assert!(error_for(&[link]).contains("this node's own data folder"));
        assert!(error_for(&[other.clone(), other.clone()]).contains("twice"));
        assert!(refuse_repeated_folders(&local_dir, &[other]).is_ok());
    }
}
