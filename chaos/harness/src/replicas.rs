use std::collections::BTreeMap;
use std::time::Duration;

use reqwest::Method;
use serde::Deserialize;

use super::ServiceClient;
use super::service::accepted;

/// Timeout for a partition's replicas to read all their rows.
const CHECKSUM_TIMEOUT: Duration = Duration::from_secs(600);

/// The response to `GET /admin/cluster/partitions/{p}/checksums`.
#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Checksums {
    partition: u16,
    /// The log index at which the replicas read their rows.
    applied_index: u64,
    /// The checksum of each node; `None` if it did not respond.
    replicas: BTreeMap<u64, Option<String>>,
}

/// The result of comparing all replicas of a hub.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Replicas {
    /// The number of replicas that returned a checksum.
    pub compared: u64,
    /// Replicas that differ or were missing, as text.
    pub broken: Vec<String>,
}

impl ServiceClient {
    /// Compares the replicas of each partition, using checksums of all their rows at the same log index.
    ///
    /// # Errors
    /// As for [`ServiceClient::call`].
    pub async fn compare_replicas(&self) -> anyhow::Result<Replicas> {
        let mut replicas = Replicas::default();
        for partition in 0..self.partition_count().await? {
            let path = format!("/admin/cluster/partitions/{partition}/checksums");
            let request = self
                .authorized(Method::GET, &path)
                .timeout(CHECKSUM_TIMEOUT);
            let response: Checksums = accepted(request.send().await?).await?.json().await?;
            replicas.add(&response);
        }
        Ok(replicas)
    }
}

impl Replicas {
    fn add(&mut self, response: &Checksums) {
        let mut checksums = response.replicas.values();
        let first = checksums.next();
        if first.is_none_or(Option::is_none) || checksums.any(|one| Some(one) != first) {
            let partition = response.partition;
            let entry = response.applied_index;
            let what = format!("replicas of partition {partition} at entry {entry}");
            self.broken.push(format!("{what}: {:?}", response.replicas));
        }
        self.compared += response.replicas.values().flatten().count() as u64;
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_divergent_or_missing_replica_is_reported() {
        let compare = |replicas: serde_json::Value| {
            let response = json!({"partition": 3, "appliedIndex": 7, "replicas": replicas});
            let mut all = Replicas::default();
            all.add(&serde_json::from_value(response).unwrap());
            (all.compared, all.broken.len())
        };
        assert_eq!(compare(json!({"1": "a", "2": "a", "3": "a"})), (3, 0));
        assert_eq!(compare(json!({"1": "a", "2": "b", "3": "a"})), (3, 1));
        assert_eq!(compare(json!({"1": "a", "2": null})), (1, 1));
        assert_eq!(compare(json!({"1": null, "2": null})), (0, 1));
        assert_eq!(compare(json!({})), (0, 1));
    }
}
