//! `roost cluster upgrade`

use anyhow::{Context as _, bail};
use clap::Args;
use reqwest::Method;
use roost::output::{Paint, one_line, outln};
use roost_admin::standby::SiteRole;
use roost_admin::{ClusterLevel, ClusterStatus, NodeStatus, UpgradeChange};
use roost_model::{HubName, Level};
use serde_json::json;

use crate::cli::confirm::Confirm;
use crate::cli::input;
use crate::service::{ServiceClient, TargetArgs};

/// Finish an upgrade, which enables the features of the new release
///
/// Every node must run the new release. Until you finish the upgrade, which has no deadline, each node can roll back to
/// the previous release; afterwards none can.
///
/// If a hub has a standby site, finish the upgrade there first. Otherwise the command warns, and asks on a terminal.
#[derive(Debug, Args)]
pub(super) struct UpgradeArgs {
    /// Name the policies, profiles and settings whose behaviour would change, and change nothing
    #[arg(long)]
    dry_run: bool,

    #[command(flatten)]
    confirm: Confirm,

    #[command(flatten)]
    target: TargetArgs,
}

impl UpgradeArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.target.resolve_cluster()?)?;
        // If the cluster does not answer, the request below reports why.
        let warnings = standby_warnings(&client).await.unwrap_or_default();
        for warning in &warnings {
            input::warn(warning);
        }
        let path = ["admin", "cluster", "upgrade"];
        if self.dry_run {
            return print_changes(&client, &path).await;
        }
        if !warnings.is_empty() {
            self.confirm.ask("Finish the upgrade here first?")?;
        }
        let response = client.send_json(Method::POST, &path, &json!({})).await?;
        let ClusterLevel { level } = response.json().await?;
        // A node reports success if the cluster is at the level of its own release, even if other nodes are newer.
        match cluster_status(&client).await {
            Ok(status) => check_releases(level, &status.nodes)?,
            Err(error) => input::warn(&format!("cannot compare the nodes' releases: {error:#}")),
        }
        let outcome = Paint::stdout().good("the upgrade is finished");
        outln!("{outcome}: the cluster works at level {level}");
        if level < Level::NEWEST.0 {
            input::warn(&format!(
                "this command is of release {}, with level {}, but no reachable node runs that release",
                env!("CARGO_PKG_VERSION"),
                Level::NEWEST
            ));
        }
        Ok(())
    }
}

async fn print_changes(client: &ServiceClient, path: &[&str]) -> anyhow::Result<()> {
    let response = client.get(path, &[]).await;
    let response =
        response.context("cannot list the changes; the node must run the new release")?;
    let changes: Vec<UpgradeChange> = response.json().await?;
    if changes.is_empty() {
        outln!("finishing the upgrade changes no policy, profile or setting");
    }
    for of_hub in changes.chunk_by(|one, other| one.hub == other.hub) {
        outln!("{}", Paint::stdout().strong(one_line(&of_hub[0].hub)));
        for UpgradeChange {
            subject, change, ..
        } in of_hub
        {
            outln!("  {}: {}", one_line(subject), one_line(change));
        }
    }
    Ok(())
}

async fn cluster_status(client: &ServiceClient) -> anyhow::Result<ClusterStatus> {
    Ok(client.get(&["admin", "cluster"], &[]).await?.json().await?)
}

/// Returns a warning for each standby that the upgrade may stop. A refusal would block two clusters that hold each other's
/// standbys.
async fn standby_warnings(client: &ServiceClient) -> anyhow::Result<Vec<String>> {
    let mut warnings = Vec::new();
    let cluster = cluster_status(client).await?;
    let levels = cluster.nodes.iter().filter_map(|node| node.newest_level);
    let Some(next) = levels.min().filter(|next| *next > cluster.level) else {
        return Ok(warnings);
    };
    for hub in cluster.hubs {
        if !hub.has_other_site || hub.site_role != SiteRole::Primary {
            continue;
        }
        let name = HubName::parse(&hub.status.name)?;
        let status = client.standby_status(&name, false).await.ok();
        let state = match status.and_then(|status| status.peer?.level) {
            Some(level) if level >= next => continue,
            Some(level) => format!("has level {level}"),
            None => "did not report its level".to_owned(),
        };
        warnings.push(format!(
            "the standby of {name} {state}, and needs level {next} to follow after this upgrade: upgrade its nodes, \
             and run `roost cluster upgrade` there"
        ));
    }
    Ok(warnings)
}

/// Fails if a node supports a higher level than the cluster's.
fn check_releases(level: u8, nodes: &[NodeStatus]) -> anyhow::Result<()> {
    let newest = nodes.iter().filter_map(|node| node.newest_level).max();
    let Some(newest) = newest.filter(|newest| *newest > level) else {
        return Ok(());
    };
    let older = nodes
        .iter()
        .filter(|node| node.newest_level.is_some_and(|own| own < newest));
    let ids = Vec::from_iter(older.map(|node| node.id.to_string()));
    let remedy = match ids.as_slice() {
        [] => "run this command again".to_owned(),
        [id] => format!("node {id} runs an older release: upgrade it first"),
        ids => format!(
            "nodes {} run an older release: upgrade them first",
            ids.join(", ")
        ),
    };
    bail!("the upgrade is not finished, and the cluster works at level {level}; {remedy}")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(level: u8, levels: [Option<u8>; 3]) -> Result<(), String> {
        let nodes = (1..).zip(levels).map(|(id, newest_level)| NodeStatus {
            id,
            newest_level,
            ..NodeStatus::default()
        });
        check_releases(level, &Vec::from_iter(nodes)).map_err(|error| error.to_string())
    }

    #[test]
    fn an_upgrade_is_not_finished_while_nodes_run_different_releases() {
        assert_eq!(
            check(10, [Some(10), Some(10), Some(11)]).unwrap_err(),
            "the upgrade is not finished, and the cluster works at level 10; \
             nodes 1, 2 run an older release: upgrade them first"
        );
        let one = check(10, [Some(10), None, Some(11)]).unwrap_err();
        assert!(one.contains("node 1 runs an older release"), "{one}");
        assert_eq!(check(10, [Some(10); 3]), Ok(()));
        assert_eq!(check(11, [Some(11), None, Some(11)]), Ok(()));
    }
}
