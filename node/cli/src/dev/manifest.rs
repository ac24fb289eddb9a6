//! `dev.json`: the connection details of a running development cluster, for tools and tests.

use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use roost::daemon::owner_socket::{KeyRequest, NoSuchKey};
use roost::files::{self, Access};
use roost_model::{ConnectionString, HubName};
use serde::{Deserialize, Serialize};

use super::files::Prepared;
use super::nodes::{AMQP_PORT, DevNode, HTTPS_PORT, METRICS_PORT, MQTT_PORT, storage_of};
use super::settings::Settings;
use super::{DevError, dashboard};

const FILE: &str = "dev.json";

/// How long a node may take to return a key before the next one is tried. A node's process may be suspended.
const KEY_TIMEOUT: Duration = Duration::from_secs(2);

/// The content of `dev.json`. Test suites depend on its format.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Manifest {
    /// `HostName=` of the connection strings: `--hostname`, or the address of the first node. Every node
    /// serves the whole hub, under its own address too.
    pub(crate) hostname: String,
    /// The PEM file that clients have to trust.
    pub(crate) ca: PathBuf,
    pub(crate) connection_strings: ConnectionStrings,
    /// Connection string of the Event Hubs-compatible endpoint.
    pub(crate) event_hub: String,
    pub(crate) nodes: Vec<ManifestNode>,
}

/// The connection strings of the policies.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct ConnectionStrings {
    pub(crate) iothubowner: String,
    pub(crate) service: String,
    pub(crate) device: String,
}

/// A node and its ports; a port that is not served is null.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct ManifestNode {
    pub(crate) id: u8,
    pub(crate) pid: u32,
    pub(crate) address: Ipv4Addr,
    pub(crate) mqtt: Option<u16>,
    pub(crate) https: Option<u16>,
    pub(crate) amqp: Option<u16>,
    pub(crate) kafka: Option<u16>,
    pub(crate) metrics: Option<u16>,
    /// The URL of its dashboard.
    pub(crate) dashboard: Option<String>,
}

impl Manifest {
    /// Takes the keys from the running nodes in `directory`, because a standby has its primary's and not those of the
    /// policy file.
    pub(super) fn new<'a>(
        directory: &Path,
        settings: &Settings,
        prepared: &Prepared,
        processes: impl Iterator<Item = (&'a DevNode, u32)>,
    ) -> Result<Self, DevError> {
        let host = HubName::parse(&settings.host())?;
        let processes = Vec::from_iter(processes);
        let connection_string = |name: &str| {
            let request = KeyRequest {
                hub: None,
                policy: Some(name.to_owned()),
            };
            let mut folders = processes
                .iter()
                .map(|(node, _)| storage_of(directory, node.id));
            match folders.find_map(|folder| request.send(&folder, KEY_TIMEOUT).ok()) {
                Some(Ok(stored)) => Ok(ConnectionString::policy(host.clone(), name, stored.key)),
                Some(Err(_)) | None => prepared.policies.connection_string(&host, name),
            }
        };
        let service = connection_string("service")?;
        Ok(Self {
            ca: prepared.ca.clone(),
            connection_strings: ConnectionStrings {
                iothubowner: connection_string("iothubowner")?.to_string(),
                service: service.to_string(),
                device: connection_string("device")?.to_string(),
            },
            event_hub: service
                .event_hub(HubName::parse(&settings.hub)?.event_stream())
                .map(|text| text.to_string())
                .unwrap_or_default(),
            nodes: processes
                .into_iter()
                .map(|(node, pid)| ManifestNode {
                    id: node.id,
                    pid,
                    address: node.address,
                    mqtt: Some(MQTT_PORT),
                    https: Some(HTTPS_PORT),
                    amqp: Some(AMQP_PORT),
                    kafka: node.kafka_port,
                    metrics: Some(METRICS_PORT),
                    dashboard: dashboard::url(node),
                })
                .collect(),
            hostname: host.to_string(),
        })
    }

    /// Returns the manifest of the cluster in `directory`, if one was started there.
    ///
    /// # Errors
    /// The file exists but cannot be read or parsed.
    pub(crate) fn read(directory: &Path) -> Result<Option<Self>, String> {
        let path = directory.join(FILE);
        if !path.is_file() {
            return Ok(None);
        }
        let text = files::read(&path).map_err(|error| error.to_string())?;
        serde_json::from_str(&text)
            .map(Some)
            .map_err(|error| format!("{}: {error}", path.display()))
    }

    /// Returns the URL of the dashboard of the node at `host`, which is its address or the cluster's host name.
    pub(crate) fn dashboard_url(&self, host: &str) -> Option<String> {
        let mut nodes = self.nodes.iter();
        let node = nodes.find(|node| node.address.to_string() == host || self.hostname == host);
        node?.dashboard.clone()
    }

    /// Requests a key that is not in `dev.json` from the nodes in `directory`. Returns `None` if none responds.
    pub(crate) fn request_key(
        &self,
        directory: &Path,
        request: &KeyRequest,
    ) -> Option<Result<ConnectionString, NoSuchKey>> {
        let mut folders = self.nodes.iter().map(|node| storage_of(directory, node.id));
        folders.find_map(|folder| request.send(&folder, KEY_TIMEOUT).ok())
    }

    /// Writes `dev.json`, readable by its owner only: it holds keys.
    ///
    /// # Errors
    /// The folder cannot be written.
    pub(super) fn write(&self, directory: &Path) -> Result<(), DevError> {
        let path = directory.join(FILE);
        let text = serde_json::to_string_pretty(self).map_err(|error| DevError::Settings {
            path: path.clone(),
            problem: error.to_string(),
        })?;
        Ok(files::write(&path, &format!("{text}\n"), Access::Owner)?)
    }

    /// Records the process that runs node `id` now.
    pub(super) fn set_pid(&mut self, id: u8, pid: u32) {
        if let Some(node) = self.nodes.iter_mut().find(|node| node.id == id) {
            node.pid = pid;
        }
    }
}

/// Removes the manifest of an earlier run, so that the file's appearance signals that the cluster is ready.
///
/// # Errors
/// The folder cannot be written.
pub(super) fn remove(directory: &Path) -> Result<(), DevError> {
    let path = directory.join(FILE);
    match std::fs::remove_file(&path) {
        Err(source) if source.kind() != std::io::ErrorKind::NotFound => {
            Err(DevError::Folder { path, source })
        }
        _ => Ok(()),
    }
}
