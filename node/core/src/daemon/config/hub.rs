//! The cluster's first hub. Read when the cluster is first formed; afterwards the hub has a
//! configuration of its own.

use std::path::PathBuf;

use roost_model::limits::{DEFAULT_PARTITIONS, MAX_PARTITIONS, MAX_REPLICATION};
use roost_model::{EventSources, HubName, Retention};
use serde::{Deserialize, Serialize};

use super::ConfigError;

/// `[hub]`
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct HubConfig {
    /// The name in `HostName=` of connection strings; letter case does not matter.
    pub name: HubName,
    /// Additional names and addresses that clients may write instead of `name`.
    #[serde(default)]
    pub aliases: Vec<HubName>,
    /// Number of partitions of the event stream, 1 to 128; only a restore can raise it later.
    #[serde(default = "default_partitions")]
    pub partitions: u16,
    /// Replicas per partition, 1 to 7, each on its own node. Capped at the number of nodes.
    #[serde(default = "default_replication")]
    pub replication: u8,
    /// The shared access policies and their keys, given to the hub when it is created
    /// (`roost pki init` writes such a file). The founding nodes need it at their first start.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub policies_file: Option<PathBuf>,
    /// The events that the hub itself writes to the stream, beside telemetry: `twinChangeEvents`,
    /// `deviceLifecycleEvents`, `deviceConnectionStateEvents`, `deviceJobLifecycleEvents`, `deviceStreamEvents` and
    /// `digitalTwinChangeEvents`.
    #[serde(default)]
    pub events: EventSources,
    /// How long events stay readable. Whichever limit is reached first applies.
    #[serde(default)]
    pub retention: Retention,
}

fn default_partitions() -> u16 {
    DEFAULT_PARTITIONS
}

fn default_replication() -> u8 {
    3
}

impl HubConfig {
    /// A hub with the defaults.
    pub fn new(name: HubName) -> Self {
        Self {
            name,
            aliases: Vec::new(),
            partitions: default_partitions(),
            replication: default_replication(),
            policies_file: None,
            events: EventSources::default(),
            retention: Retention::default(),
        }
    }

    pub(super) fn validate(&self, is_founding: bool) -> Result<(), ConfigError> {
        let invalid = |key, problem: &str| Err(ConfigError::invalid(key, problem.to_owned()));
        if !(1..=MAX_PARTITIONS).contains(&self.partitions) {
            return invalid(
                "hub.partitions",
                &format!("must be between 1 and {MAX_PARTITIONS}"),
            );
        }
        if !(1..=MAX_REPLICATION).contains(&self.replication) {
            return invalid(
                "hub.replication",
                &format!("must be between 1 and {MAX_REPLICATION}"),
            );
        }
        if self.policies_file.is_none() && is_founding {
            return invalid(
                "hub.policies_file",
                "is needed at the first start of a node that is among its `cluster.peers`, as it may form the \
                 cluster: `roost pki init` makes one. A node that joins a cluster must not list itself",
            );
        }
        Ok(())
    }
}
