//! The typed configuration of `roost node`: one struct per component, beside the component, read once
//! at start.
//!
//! ```text
//! defaults in the structs  <  the TOML file  <  environment (ROOST_SECTION__KEY)
//!                                  │
//!                    deny_unknown_fields, ranges, paths made absolute
//!                                  ▼
//!                             NodeConfig
//! ```
//!
//! An unknown key is an error, so that a misspelt setting cannot
//! silently keep its default.

mod addresses;
mod cluster;
mod error;
mod example;
mod files;
mod hub;
mod load;
mod log;
mod months;
mod problem;
mod toml_format;
mod variables;
mod workers;

use std::path::{Path, PathBuf};
use std::time::Duration;

use roost_actors::{FileStorage, Timings};
use roost_amqp::AmqpConfig;
use roost_cluster::{ClusterSettings, HubDefinition, HubSettings, NodeSettings, StorageConfig};
use roost_edge::{ProxyConfig, TlsSettings};
use roost_http::{DashboardConfig, HttpConfig};
use roost_kafka::KafkaConfig;
use roost_model::{HubConfiguration, Limits};
use roost_mqtt::MqttConfig;
use roost_sinks::{OtlpConfig, OtlpExporter, RoutingConfig};
use serde::{Deserialize, Serialize};

use crate::policies::{Policies, PolicyError};

pub use addresses::AddressesConfig;
pub use cluster::is_host_and_port;
pub use error::ConfigError;
pub use example::EXAMPLE;
pub use files::{DEFAULT_FILES_FOLDER, FilesConfig};
pub use hub::HubConfig;
pub use log::{LogConfig, LogFormat, directives};
pub use variables::unknown as unknown_variables;

/// Clients time out and reconnect at latencies not much above this.
const MAX_YIELD_LATENCY: Duration = Duration::from_secs(10);

/// Everything a node needs to know before it starts.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NodeConfig {
    pub cluster: ClusterSettings,
    #[serde(default)]
    pub node: NodeSettings,
    pub storage: StorageConfig,
    pub hub: HubConfig,
    pub tls: TlsSettings,
    #[serde(default)]
    pub mqtt: MqttConfig,
    #[serde(default)]
    pub amqp: AmqpConfig,
    #[serde(default)]
    pub https: HttpConfig,
    #[serde(default)]
    pub kafka: KafkaConfig,
    #[serde(default)]
    pub dashboard: DashboardConfig,
    /// Load balancers in front of the listeners.
    #[serde(default)]
    pub proxy: ProxyConfig,
    #[serde(default)]
    pub addresses: AddressesConfig,
    #[serde(default)]
    pub routing: RoutingConfig,
    #[serde(default)]
    pub files: FilesConfig,
    #[serde(default)]
    pub sessions: Timings,
    /// Used only when the hub is created, like most of `hub`.
    #[serde(default)]
    pub limits: Limits,
    #[serde(default)]
    pub log: LogConfig,
    #[serde(default)]
    pub otlp: OtlpConfig,
}

impl NodeConfig {
    /// Reads `file`, applies environment overrides and validates the result.
    ///
    /// # Errors
    /// A file that cannot be read, a key that is unknown or missing, a value out of its range.
    pub fn load(file: &Path) -> Result<Self, ConfigError> {
        load::load(file)
    }

    /// Returns the log format in which to report a configuration that fails to load.
    pub fn log_format(file: &Path) -> LogFormat {
        load::log_format(file)
    }

    /// Returns the configuration as TOML, defaults included.
    ///
    /// # Errors
    /// A value that TOML cannot hold (an integer beyond `i64`).
    pub fn to_toml(&self) -> Result<String, ConfigError> {
        Ok(toml::to_string_pretty(self)?)
    }

    /// Returns the configuration with which the first hub is created.
    pub(crate) fn hub_configuration(&self) -> HubConfiguration {
        HubConfiguration {
            name: self.hub.name.clone(),
            aliases: self.hub.aliases.clone(),
            events: self.hub.events,
            retention: self.hub.retention.clone(),
            limits: self.limits.clone(),
        }
    }

    /// Returns whether the node is in its own list of peers, and so may form a cluster.
    pub(crate) fn is_among_peers(&self) -> bool {
        cluster::is_founder(&self.cluster)
    }

    /// Returns whether the node has been started before on its data folder.
    pub fn has_data(&self) -> bool {
        self.storage.dir.join("state").is_dir()
    }

    /// Returns the policies for the case that this node forms the cluster, and the warnings about their file.
    ///
    /// # Errors
    /// The node needs `hub.policies_file`, and it is unreadable or invalid.
    pub fn founding_policies(&self) -> Result<(Policies, Vec<String>), PolicyError> {
        let is_new = !self.has_data();
        match &self.hub.policies_file {
            // A node that joins a cluster needs no policies, so the file may be absent.
            _ if !self.is_among_peers() => Ok((Policies::none(), Vec::new())),
            Some(file) if file.exists() || is_new => Policies::load_for_node(file, is_new),
            // If the cluster turns out not to be formed yet, `roost policy recover` prints the generated owner key.
            Some(_) | None => Ok((Policies::generate(), Vec::new())),
        }
    }

    /// Returns where the bytes of uploaded files are kept.
    pub fn file_storage(&self) -> FileStorage {
        self.files.storage(&self.storage.dir)
    }

    /// Returns the first hub, as it is created when the cluster is formed.
    pub(crate) fn new_hub(&self, policies: Policies) -> HubDefinition {
        HubDefinition {
            partitions: self.hub.partitions,
            replication: self.hub.replication,
            settings: HubSettings::new(self.hub_configuration(), policies.into_map()),
        }
    }

    /// Fills in derived settings: relative paths start at the folder of the
    /// configuration file and `~` is the home folder, the advertised address is the one in the list of peers,
    /// and MQTT and AMQP over WebSocket come through sockets in the data folder.
    fn complete(&mut self, folder: &Path) -> Result<(), ConfigError> {
        let certificates = &mut self.cluster.certificates;
        let paths = [
            &mut certificates.ca,
            &mut certificates.certificate,
            &mut certificates.key,
            &mut self.storage.dir,
            &mut self.tls.certificate,
            &mut self.tls.key,
            &mut self.addresses.socket,
        ];
        let optional = [
            &mut self.hub.policies_file,
            &mut self.mqtt.tunnel_socket,
            &mut self.amqp.tunnel_socket,
            &mut self.routing.folder,
            &mut self.files.dir,
            &mut self.otlp.ca,
        ];
        let additional = self.tls.additional.iter_mut();
        let additional = additional.flat_map(|files| [&mut files.certificate, &mut files.key]);
        let optional = optional.into_iter().flatten();
        for path in paths.into_iter().chain(optional).chain(additional) {
            *path = absolute(path, folder)?;
        }
        let storage = &self.storage.dir;
        self.mqtt
            .tunnel_socket
            .get_or_insert_with(|| storage.join("mqtt.sock"));
        self.amqp
            .tunnel_socket
            .get_or_insert_with(|| storage.join("amqp.sock"));
        cluster::complete(&mut self.cluster);
        self.log.complete()
    }

    fn validate(&self) -> Result<(), ConfigError> {
        cluster::validate(&self.cluster)?;
        if let Some(timeout) = self
            .node
            .disk_stall_timeout
            .filter(|timeout| timeout.as_secs() == 0)
        {
            return Err(ConfigError::invalid(
                "node.disk_stall_timeout",
                format!("is {timeout:?}, and must be at least 1s"),
            ));
        }
        if let Some(latency) = self.node.background_yield_latency
            && latency > MAX_YIELD_LATENCY
        {
            return Err(ConfigError::invalid(
                "node.background_yield_latency",
                format!("is {latency:?}, and must be at most {MAX_YIELD_LATENCY:?}"),
            ));
        }
        for (key, is_zero) in [
            (
                "kafka.advertised_port",
                self.kafka.advertised_port == Some(0),
            ),
            ("kafka.max_connections", self.kafka.max_connections == 0),
        ] {
            if is_zero {
                return Err(ConfigError::invalid(key, "is 0, and must be at least 1"));
            }
        }
        OtlpExporter::new(&self.otlp)?;
        self.hub
            .validate(self.is_among_peers() && !self.has_data())?;
        Ok(self.hub_configuration().validate()?)
    }
}

/// Resolves `path` against `folder`, and expands a leading `~`.
fn absolute(path: &Path, folder: &Path) -> Result<PathBuf, ConfigError> {
    let from_folder = folder.join(path);
    let first = path
        .components()
        .next()
        .map(|first| first.as_os_str().to_string_lossy());
    // Earlier releases created a literal `~` folder. Keep using it if it exists.
    if !first.is_some_and(|first| first.starts_with('~')) || from_folder.exists() {
        return Ok(from_folder);
    }
    let home = std::env::home_dir().filter(|home| home.is_absolute());
    match (path.strip_prefix("~"), home) {
        (Ok(rest), Some(home)) => Ok(home.join(rest)),
        _ => Err(ConfigError::Home(path.to_owned())),
    }
}

#[cfg(test)]
mod tests;
