//! The documents of `/admin/hubs` and of a hub's ceilings.

use std::collections::BTreeMap;
use std::fmt;
use std::net::IpAddr;

use roost_model::HubName;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::hub_move::MovePhase;

/// One hub of the cluster.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
pub struct HubStatus {
    /// Its number.
    pub id: u16,
    /// Its host name.
    pub name: String,
    /// Further names that clients may write.
    pub aliases: Vec<String>,
    /// The number of its partitions.
    pub partitions: u16,
    /// Wanted replicas of each partition.
    pub replication: u8,
    /// The nodes that should hold some of them.
    pub nodes: Vec<u64>,
    /// The number of partitions that have a leader.
    pub led: u16,
    /// The nodes to which it is confined; empty if it may use all.
    #[serde(default)]
    #[schema(required)]
    pub home: Vec<u64>,
    /// Its floating IPs, each with the node that is to hold it.
    #[serde(default)]
    #[schema(value_type = BTreeMap<String, u64>, required)]
    pub addresses: BTreeMap<IpAddr, u64>,
    /// The phase of its move; null when it is not moving.
    pub moving: Option<MovePhase>,
}

impl HubStatus {
    /// Whether `host` is its name or one of its aliases.
    pub fn answers_to(&self, host: &HubName) -> bool {
        host.matches(&self.name) || self.aliases.iter().any(|alias| host.matches(alias))
    }
}

/// A hub that is to be created.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
pub struct NewHub {
    /// The host name in its connection strings.
    #[schema(example = "b.example.com")]
    pub name: Option<String>,
    /// Further names and addresses that clients may write.
    pub aliases: Option<Vec<String>>,
    /// Fixed for the hub's life; 4 when absent.
    #[schema(minimum = 1, maximum = 128)]
    pub partitions: Option<i64>,
    /// Replicas of each partition; as the first hub has when absent.
    #[schema(minimum = 1, maximum = 7)]
    pub replication: Option<i64>,
    /// The nodes on which it is to live; any when absent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub nodes: Option<Vec<u64>>,
}

/// A hub that was created.
#[derive(Clone, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct CreatedHub {
    /// Its host name.
    pub name: String,
    /// The number of its partitions.
    pub partitions: u16,
    /// By the name of the policy.
    pub connection_strings: BTreeMap<String, String>,
}

impl fmt::Debug for CreatedHub {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CreatedHub")
            .field("name", &self.name)
            .finish_non_exhaustive()
    }
}

/// The highest values that a hub's owner may choose, by the names of the settings.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
pub struct Ceilings(pub BTreeMap<String, Ceiling>);

/// New ceilings by the names of the settings, each a number or a string; null removes one.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
#[schema(value_type = BTreeMap<String, serde_json::Value>)]
pub struct CeilingChanges(pub BTreeMap<String, Option<Ceiling>>);

/// The highest value of one setting, in the notation of that setting.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(untagged)]
pub enum Ceiling {
    /// A count.
    Number(u64),
    /// A duration or size, such as `7days` or `20 GiB`.
    Quantity(String),
}

impl fmt::Display for Ceiling {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Number(number) => write!(f, "{number}"),
            Self::Quantity(quantity) => f.write_str(quantity),
        }
    }
}
