//! `roost cluster status`

mod findings;
mod report;

use std::time::Duration;

use anyhow::bail;
use clap::Args;
use roost::output::{out, outln, pretty_json};
use roost_admin::ClusterStatus;

use super::hub_query;
use crate::cli::duration;
use crate::cli::input::warn;
use crate::service::{Received, ServiceClient, ServiceError, TargetArgs};
use findings::{restart_status, stop_blocker};
use report::{PartitionReport, Report};

/// The polling interval of `--wait`.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
const DEFAULT_WAIT: Duration = Duration::from_secs(300);

/// Show the nodes, the hubs, and the cluster's health
///
/// Exits with status 1 when a node is down, a partition has no leader, a replica is missing, behind or differs, a
/// disk is full, a certificate of a node has expired, or a node answers for another cluster.
#[derive(Debug, Args)]
pub(super) struct StatusArgs {
    /// Print the node's response as JSON
    #[arg(long)]
    json: bool,

    /// Show each partition too: of all hubs, or of the one in --hub
    #[arg(long)]
    partitions: bool,

    /// Check only whether this node may be stopped now, that is, whether every partition has a quorum without it
    #[arg(long, value_name = "NODE")]
    may_stop: Option<u64>,

    /// Like --may-stop, but fail instead of warning if the node's configuration, certificates or disk would keep it from coming back
    #[arg(long, value_name = "NODE", conflicts_with = "may_stop")]
    may_restart: Option<u64>,

    /// Wait until the check passes, for at most the given time; without one, for 5 minutes after the last progress of a snapshot
    #[arg(long, value_name = "TIME", num_args = 0..=1, value_parser = duration)]
    wait: Option<Option<Duration>>,

    #[command(flatten)]
    target: TargetArgs,
}

impl StatusArgs {
    pub(super) async fn execute(mut self) -> anyhow::Result<()> {
        let hub = self.target.hub.take().map(String::from);
        let hub = hub.as_deref();
        let mut client = ServiceClient::new(&self.target.resolve_cluster()?)?;
        let status = match self.wait {
            None => fetch_status(&client, hub).await?,
            Some(limit) => self.wait(&mut client, hub, limit).await?,
        };
        let failure = self.failure(&status);
        if self.json {
            outln!("{}", pretty_json(&status)?);
        } else if let Some(id) = self.may_stop {
            if failure.is_none() {
                outln!("node {id} may be stopped now");
            }
            if let Some(obstacle) = restart_status(&status, id).and_then(|restart| restart.obstacle)
            {
                warn(&obstacle);
            }
        } else if let Some(id) = self.may_restart {
            if failure.is_none() {
                outln!("node {id} may be restarted now");
            }
        } else {
            out!(
                "{}",
                Report {
                    status: &status,
                    partitions: self.partitions || hub.is_some()
                }
            );
            if self.partitions && hub.is_none() {
                let names = status.hubs.iter().map(|other| &other.status.name);
                for name in names.filter(|name| **name != status.hub) {
                    let status = fetch_status(&client, Some(name)).await?;
                    out!("{}", PartitionReport(&status));
                }
            }
        }
        match failure {
            Some(failure) => bail!(failure),
            None => Ok(()),
        }
    }

    /// Returns the reason to exit with status 1, if any.
    fn failure(&self, status: &Received<ClusterStatus>) -> Option<String> {
        if let Some(id) = self.may_stop {
            return stop_blocker(status, id);
        }
        if let Some(id) = self.may_restart {
            return stop_blocker(status, id).or_else(|| match restart_status(status, id) {
                Some(restart) => restart.obstacle,
                None => Some(format!(
                    "node {id} has not reported whether it would start again"
                )),
            });
        }
        let problems = status.problems.join("; ");
        (!problems.is_empty()).then(|| format!("the cluster is not healthy: {problems}"))
    }

    /// Polls until the check passes or `limit` elapses. Errors are retried, since the node may be restarting.
    async fn wait(
        &self,
        client: &mut ServiceClient,
        hub: Option<&str>,
        limit: Option<Duration>,
    ) -> anyhow::Result<Received<ClusterStatus>> {
        let mut deadline = tokio::time::Instant::now() + limit.unwrap_or(DEFAULT_WAIT);
        let mut copies = Vec::new();
        loop {
            let response = fetch_status(client, hub).await;
            if let (None, Ok(status)) = (limit, &response)
                && status.list("copies") != copies
            {
                copies = status.list("copies").to_vec();
                deadline = tokio::time::Instant::now() + DEFAULT_WAIT;
            }
            let has_passed = matches!(&response, Ok(status) if self.failure(status).is_none());
            let error = response
                .as_ref()
                .err()
                .and_then(anyhow::Error::downcast_ref::<ServiceError>);
            let lacks_rights = error.is_some_and(ServiceError::lacks_rights);
            if lacks_rights
                && self.target.connection_string.is_none()
                && self.target.selected_context()?.is_none()
            {
                // A development cluster provides its cluster key only once a node runs.
                *client = ServiceClient::new(&self.target.resolve_cluster()?)?;
            } else if lacks_rights {
                return response;
            }
            if has_passed || tokio::time::Instant::now() >= deadline {
                return response;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}

async fn fetch_status(
    client: &ServiceClient,
    hub: Option<&str>,
) -> anyhow::Result<Received<ClusterStatus>> {
    let response = client.get(&["admin", "cluster"], &hub_query(hub)).await?;
    Ok(response.json().await?)
}

#[cfg(test)]
mod tests {
    use clap::Parser;
    use serde_json::{Map, Value, json};

    use super::*;

    /// Returns the status of an empty cluster, in which `fields` are replaced.
    fn status_with(fields: Value) -> Received<ClusterStatus> {
        let mut document = json!({
            "name": "roost", "answeredBy": 1, "nodes": [], "hubs": [], "hub": "", "partitions": [], "time": "",
            "clock": "agreed", "level": 11, "newestLevel": 11, "healing": {"enabled": false, "afterSeconds": 600},
            "problems": [], "notes": [],
        });
        for (name, value) in serde_json::from_value::<Map<String, Value>>(fields).unwrap() {
            document[name] = value;
        }
        serde_json::from_value(document).unwrap()
    }

    #[test]
    fn down_nodes_and_leaderless_partitions_are_reported() {
        let document = json!({
            "metaLeader": 1, "problems": ["no leader: partition 1"],
            "nodes": [
                {"id": 1, "address": "a:7600", "incarnation": 2, "reachable": true, "leads": 1, "replicas": 2,
                    "newestLevel": 10},
                {"id": 2, "address": "b:7600", "incarnation": 1, "reachable": false, "leads": 0, "replicas": 2},
                {"id": 3, "address": "c:7600", "incarnation": 0, "reachable": false, "leads": 0, "replicas": 0},
            ],
            "partitions": [
                {"id": 0, "leader": 1, "replicas": [1, 2], "voters": [1, 2], "term": 1, "lastLogIndex": 9000, "appliedIndex": 9000},
                {"id": 1, "leader": null, "replicas": [1, 2], "voters": [1, 2], "term": 1, "lastLogIndex": 1, "appliedIndex": 1},
            ],
        });
        let status = status_with(document);
        let text = Report {
            status: &status,
            partitions: true,
        }
        .to_string();
        assert!(
            text.contains("  1     a:7600   up             1 + meta  2         2       0.7.0    -          -\n"),
            "{text}"
        );
        assert!(text.contains("b:7600   down"), "{text}");
        assert!(text.contains("c:7600   never started"), "{text}");
        assert!(text.contains("no leader: partition 1"), "{text}");
        assert!(
            text.contains("  1          -       1 2       1 2\n"),
            "{text}"
        );
    }

    #[test]
    fn zones_evacuated_nodes_and_self_healing_are_shown() {
        let node = |id, zone: Option<&str>, evacuated: bool| {
            json!({"id": id, "address": "a:7600", "incarnation": 1, "reachable": !evacuated, "leads": 0,
                "replicas": 0, "zone": zone, "evacuated": evacuated})
        };
        let document = json!({
            "nodes": [node(1, Some("east"), false), node(2, None, true)],
            "healing": {"enabled": true, "afterSeconds": 600},
        });
        let status = status_with(document);
        let text = Report {
            status: &status,
            partitions: false,
        }
        .to_string();
        for part in [
            "address  zone  state",
            "a:7600   east  up  ",
            "a:7600   -     down, evacuated",
            "self-healing: on, after 10m\n",
        ] {
            assert!(text.contains(part), "{part}: {text}");
        }
    }

    #[test]
    fn nodes_that_may_be_running_are_not_shown_as_down() {
        let node = |id| json!({"id": id, "address": "a:7600", "incarnation": 1, "reachable": id == 1, "leads": 0, "replicas": 0});
        for (field, value, states, blocker) in [
            (
                "withdrawn",
                json!(true),
                ["withdrawn", "unknown"],
                "node 1 has withdrawn",
            ),
            (
                "otherClusterNodes",
                json!([2]),
                ["up", "other cluster"],
                "node 2 answers for another",
            ),
        ] {
            let mut document = json!({"nodes": [node(1), node(2)]});
            document[field] = value;
            let status = status_with(document);
            let text = Report {
                status: &status,
                partitions: false,
            }
            .to_string();
            for (id, state) in (1..).zip(states) {
                assert!(
                    text.contains(&format!("{id}     a:7600   {state}")),
                    "{text}"
                );
            }
            assert!(stop_blocker(&status, 2).unwrap().starts_with(blocker));
        }
    }

    #[test]
    fn the_error_names_the_problems() {
        #[derive(Parser)]
        struct TestCli {
            #[command(flatten)]
            status: StatusArgs,
        }
        let document = json!({"problems": ["node 3 is down", "no leader: partition 0"]});
        let status = status_with(document);
        let command = TestCli::parse_from(["status", "--json"]).status;
        assert_eq!(
            command.failure(&status).unwrap(),
            "the cluster is not healthy: node 3 is down; no leader: partition 0"
        );
    }

    #[test]
    fn problems_and_stop_blockers_come_from_the_response() {
        let node = |id, reachable, needed: Option<&str>, offset| {
            json!({"id": id, "address": "a:7600", "incarnation": 1, "reachable": reachable, "leads": 0, "replicas": 0,
                "needed": needed, "clockOffsetSeconds": offset})
        };
        let document = json!({
            "nodes": [node(1, true, Some("it is"), 0.01), node(2, true, None, 172_800.2), node(3, false, None, 0.0)],
            "problems": ["node 3 is down"], "notes": ["the clock of node 2 is 2days ahead"],
        });
        let status = status_with(document);
        assert_eq!(stop_blocker(&status, 1).as_deref(), Some("it is"));
        assert_eq!(stop_blocker(&status, 2), None);
        assert_eq!(
            stop_blocker(&status, 3).as_deref(),
            Some("node 3 is down already")
        );
        assert_eq!(
            stop_blocker(&status, 4).as_deref(),
            Some("there is no node 4")
        );
        let text = Report {
            status: &status,
            partitions: false,
        }
        .to_string();
        assert!(
            text.contains("  ok\n") && text.contains("+172800 s\n"),
            "{text}"
        );
        assert!(
            text.ends_with("\nnode 3 is down\n\nthe clock of node 2 is 2days ahead\n"),
            "{text}"
        );
    }
}
