//! `roost cluster verify`

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::bail;
use clap::Args;
use roost::output::{Paint, one_line, outln};
use roost_admin::{ClusterStatus, ReplicaChecksums};

use super::hub_query;
use crate::service::{Received, ServiceClient, TargetArgs};

/// Compare all replicas of each partition, row by row: of all hubs, or of the one in --hub
///
/// Each replica also reads its uploaded files, and repairs what it can. There is no time limit.
#[derive(Debug, Args)]
pub(super) struct VerifyArgs {
    /// Only this partition, of the first hub or of the one in --hub
    #[arg(long, value_name = "NUMBER")]
    partition: Option<u16>,

    #[command(flatten)]
    target: TargetArgs,
}

impl VerifyArgs {
    pub(super) async fn execute(mut self) -> anyhow::Result<()> {
        let hub = self.target.hub.take().map(String::from);
        let client = ServiceClient::new(&self.target.resolve_cluster()?)?;
        let partitions = match self.partition {
            Some(id) => vec![(hub, id)],
            None => list_partitions(&client, hub).await?,
        };
        let paint = Paint::stdout();
        let mut failed = 0;
        for (hub, partition) in &partitions {
            let label = match hub {
                Some(hub) => format!("{} partition {partition}", one_line(hub)),
                None => format!("partition {partition}"),
            };
            let query = hub_query(hub.as_deref());
            let id = partition.to_string();
            let path = ["admin", "cluster", "partitions", &id, "checksums"];
            let comparison = async {
                client
                    .get_within(&path, &query, Duration::MAX)
                    .await?
                    .json::<Received<ReplicaChecksums>>()
                    .await
            };
            let verdict = match comparison.await {
                Ok(comparison) if comparison.list("problems").is_empty() => {
                    verdict(&comparison, "no answer")
                }
                Ok(comparison) => {
                    let (Ok(rows) | Err(rows)) = verdict(&comparison, "no checksum");
                    let problems = Vec::from_iter(
                        comparison
                            .list("problems")
                            .iter()
                            .filter_map(|text| text.as_str()),
                    );
                    Err(format!("{}; rows: {rows}", one_line(&problems.join("; "))))
                }
                // A partition that cannot be compared must not hide a difference in the next one.
                Err(error) if error.refusal().is_some() && error.is_transient() => {
                    Err(format!("not compared: {error}"))
                }
                Err(error) => return Err(error.into()),
            };
            match verdict {
                Ok(text) => outln!("{label}: {}", paint.good(text)),
                Err(text) => {
                    failed += 1;
                    outln!("{label}: {}", paint.bad(text));
                }
            }
        }
        if failed > 0 {
            bail!(
                "{failed} of {} partitions differ or could not be compared",
                partitions.len()
            );
        }
        Ok(())
    }
}

/// Returns the partitions of `hub`, or of all hubs if it is `None`. The hub name is omitted if none was given and the
/// cluster has only one hub.
async fn list_partitions(
    client: &ServiceClient,
    hub: Option<String>,
) -> anyhow::Result<Vec<(Option<String>, u16)>> {
    let query = hub_query(hub.as_deref());
    let status: ClusterStatus = client
        .get(&["admin", "cluster"], &query)
        .await?
        .json()
        .await?;
    if hub.is_some() || status.hubs.len() < 2 {
        return Ok(status
            .partitions
            .iter()
            .map(|partition| (hub.clone(), partition.id))
            .collect());
    }
    let hubs = status.hubs.iter().map(|hub| &hub.status);
    Ok(hubs
        .flat_map(|hub| (0..hub.partitions).map(|id| (Some(hub.name.clone()), id)))
        .collect())
}

/// Describes the result of a comparison; `Err` if a replica differs or has no checksum. `missing` words the latter.
fn verdict(checksums: &ReplicaChecksums, missing: &str) -> Result<String, String> {
    let mut by_checksum: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    let mut unresponsive = Vec::new();
    for (node, checksum) in &checksums.replicas {
        match checksum {
            Some(checksum) => by_checksum
                .entry(checksum)
                .or_default()
                .push(node.to_string()),
            None => unresponsive.push(node.to_string()),
        }
    }
    let entry = checksums.applied_index;
    if by_checksum.len() > 1 {
        let groups = by_checksum.iter();
        let groups = groups.map(|(sum, nodes)| format!("{sum} at {}", nodes.join(", ")));
        let groups: Vec<String> = groups.collect();
        return Err(format!(
            "replicas differ at entry {entry}: {}",
            groups.join("; ")
        ));
    }
    let missing = format!("{missing} from {}", unresponsive.join(", "));
    if by_checksum.is_empty() {
        return Err(missing);
    }
    let matching: Vec<String> = by_checksum.into_values().flatten().collect();
    let matching = format!("the same at nodes {}, entry {entry}", matching.join(", "));
    if unresponsive.is_empty() {
        Ok(matching)
    } else {
        Err(format!("{matching}; {missing}"))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    fn verdict(replicas: serde_json::Value) -> Result<String, String> {
        let document = json!({"partition": 3, "appliedIndex": 7, "replicas": replicas});
        super::verdict(&serde_json::from_value(document).unwrap(), "no answer")
    }

    #[test]
    fn a_differing_or_missing_replica_is_named() {
        let same = verdict(json!({"1": "a", "2": "a", "3": "a"}));
        assert_eq!(same, Ok("the same at nodes 1, 2, 3, entry 7".to_owned()));
        let failed = verdict(json!({"1": "a", "2": "b", "3": "a"}));
        let text = "replicas differ at entry 7: a at 1, 3; b at 2";
        assert_eq!(failed, Err(text.to_owned()));
        let missing = verdict(json!({"1": "a", "2": null, "3": "a"}));
        let text = "the same at nodes 1, 3, entry 7; no answer from 2";
        assert_eq!(missing, Err(text.to_owned()));
        let sole = verdict(json!({"1": null}));
        assert_eq!(sole, Err("no answer from 1".to_owned()));
    }
}
