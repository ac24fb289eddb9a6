//! Collects the files for the diagnostic archive. If one cannot be fetched, the reason is recorded and collection
//! continues.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use futures::future::join_all;
use roost::daemon::config::NodeConfig;
use roost::output;
use serde_json::Value;

use super::redact;
use crate::service::{ServiceClient, Target, http_client};

/// The name of each per-hub file, and the route below `/admin` that supplies it. None of these routes returns keys,
/// twins or messages.
const HUB_FILES: [(&str, &str); 5] = [
    ("settings", "hub"),
    ("overview", "overview"),
    ("endpoints", "routing/health"),
    ("files", "files-status"),
    ("operations", "events?last=1000"),
];

#[derive(Debug)]
pub(super) struct Bundle {
    pub(super) files: BTreeMap<String, String>,
    /// The reason for each part that is missing.
    pub(super) missing: BTreeMap<String, String>,
    /// The timeout of each request.
    pub(super) timeout: Duration,
}

impl Bundle {
    pub(super) fn new(timeout: Duration) -> Self {
        Self {
            files: BTreeMap::new(),
            missing: BTreeMap::new(),
            timeout,
        }
    }

    pub(super) fn add_missing(&mut self, part: String, reason: &str) {
        self.missing.insert(part, redact::text(reason));
    }

    fn add_text(&mut self, name: String, text: anyhow::Result<String>) {
        match text {
            Ok(text) => {
                self.files.insert(name, text);
            }
            Err(error) => self.add_missing(name, &output::reasons(&error)),
        }
    }

    fn add_document(&mut self, name: String, document: anyhow::Result<Value>) {
        let text = document.map(|mut document| {
            redact::document(&mut document);
            format!("{document:#}\n")
        });
        self.add_text(name, text);
    }

    /// Adds the effective settings of nodes, and returns the configurations that could be loaded.
    pub(super) fn add_settings(&mut self, paths: &[PathBuf]) -> Vec<NodeConfig> {
        let mut configs = Vec::new();
        for path in paths {
            // The error is left out, because it may quote a line with a secret.
            let Ok(config) = NodeConfig::load(path) else {
                self.add_missing(
                    path.display().to_string(),
                    "the file is unreadable or invalid",
                );
                continue;
            };
            let name = format!("nodes/{}/settings.json", config.cluster.node_id);
            self.add_document(
                name,
                serde_json::to_value(&config).map_err(anyhow::Error::from),
            );
            configs.push(config);
        }
        configs
    }

    /// Adds the metrics and readiness from the probe listeners at `addresses`.
    pub(super) async fn add_probes(&mut self, addresses: &[String]) {
        for route in ["metrics", "readyz"] {
            let requests = addresses
                .iter()
                .map(|address| probe(address, route, self.timeout));
            let responses = join_all(requests).await;
            for (address, text) in addresses.iter().zip(responses) {
                self.add_text(format!("probes/{}/{route}.txt", file_name(address)), text);
            }
        }
    }

    /// Adds each host's view of the cluster. Returns one view, and moves its host to the front of `target`.
    pub(super) async fn add_status(&mut self, target: &mut Target) -> Value {
        let nodes = Vec::from_iter(target.hosts.iter().map(|host| Target {
            hosts: vec![host.clone()],
            ..target.clone()
        }));
        let views = join_all(
            nodes
                .iter()
                .map(|node| fetch(node, "cluster", self.timeout)),
        )
        .await;
        let mut status = Value::Null;
        for (node, view) in nodes.iter().zip(views) {
            let host = &node.hosts[0];
            if let Ok(view) = &view
                && status["metaLeader"].is_null()
            {
                status = view.clone();
                target.hosts.sort_by_key(|other| other != host);
            }
            self.add_document(format!("status/{}.json", file_name(host)), view);
        }
        let addresses = fetch(target, "addresses", self.timeout).await;
        self.add_document("addresses.json".to_owned(), addresses);
        status
    }

    /// Adds the status of a hub's partitions, which the cluster key may read.
    pub(super) async fn add_partitions(&mut self, target: &Target, hub: &str) {
        let status = fetch(target, &format!("cluster?hub={hub}"), self.timeout).await;
        self.add_document(format!("hubs/{}/status.json", file_name(hub)), status);
    }

    /// Adds the documents that only a hub's owner may read.
    pub(super) async fn add_hub(&mut self, owner: &Target, hub: &str) {
        let documents =
            join_all(HUB_FILES.map(|(_, route)| fetch(owner, route, self.timeout))).await;
        for ((file, _), document) in HUB_FILES.into_iter().zip(documents) {
            self.add_document(format!("hubs/{}/{file}.json", file_name(hub)), document);
        }
    }
}

/// Reads a route below `/admin`, with at most one query parameter.
async fn fetch(target: &Target, route: &str, timeout: Duration) -> anyhow::Result<Value> {
    let (path, query) = route.split_once('?').unwrap_or((route, ""));
    let path = Vec::from_iter(std::iter::once("admin").chain(path.split('/')));
    let query = Vec::from_iter(query.split_once('='));
    let client = ServiceClient::new(target)?;
    let response = client.get_within(&path, &query, timeout).await?;
    Ok(response.json::<Value>().await?)
}

async fn probe(address: &str, route: &str, timeout: Duration) -> anyhow::Result<String> {
    let client = http_client(None, &[address.to_owned()])?;
    let request = client.get(format!("http://{address}/{route}"));
    let response = request.timeout(timeout).send().await?;
    let status = response.status();
    Ok(format!("# HTTP {status}\n{}", response.text().await?))
}

/// Turns a host into a file name that is short enough for a tar header. A checksum keeps truncated names apart.
fn file_name(host: &str) -> String {
    const MAX_BYTES: usize = 50;
    let name = host.replace(|c: char| !c.is_ascii_alphanumeric() && c != '.', "-");
    if name.len() <= MAX_BYTES {
        return name;
    }
    let mut checksum = flate2::Crc::new();
    checksum.update(host.as_bytes());
    format!("{}-{:08x}", &name[..MAX_BYTES], checksum.sum())
}
