//! The documents of `/admin/hubs` and of a hub's ceilings.

use std::collections::BTreeMap;
use std::fmt;
use std::net::IpAddr;

use roost_model::HubName;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::hub_move::MovePhase;
use crate::standby::SiteRole;

/// One hub of the cluster.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
pub struct HubStatus {
    /// Its number.
    pub id: u16,
    /// Its host name.
    pub name: String,
    /// Other host names that clients may use.
    pub aliases: Vec<String>,
    /// The number of its partitions.
    pub partitions: u16,
    /// The target number of replicas per partition.
    pub replication: u8,
    /// The nodes to which its replicas are assigned.
    pub nodes: Vec<u64>,
    /// The number of partitions that have a leader.
    pub led: u16,
    /// The nodes to which it is confined; empty if it may use all.
    #[serde(default)]
    #[schema(required)]
    pub home: Vec<u64>,
    /// Its floating IPs, each with its assigned node.
    #[serde(default)]
    #[schema(value_type = BTreeMap<String, u64>, required)]
    pub addresses: BTreeMap<IpAddr, u64>,
    /// The phase of its move; null when it is not moving.
    pub moving: Option<MovePhase>,
}

impl HubStatus {
    /// Returns whether `host` is its name or one of its aliases.
    pub fn answers_to(&self, host: &HubName) -> bool {
        host.matches(&self.name) || self.aliases.iter().any(|alias| host.matches(alias))
    }
}

/// A [`HubStatus`] with the role of the responding site.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct HubReport {
    #[serde(flatten)]
    pub status: HubStatus,
    #[serde(default)]
    pub site_role: SiteRole,
    /// Whether another cluster has a copy of the hub, as its primary or standby.
    #[serde(default)]
    pub has_other_site: bool,
}

/// A request to create a hub.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
pub struct NewHub {
    /// The host name in its connection strings.
    #[schema(example = "b.example.com")]
    pub name: Option<String>,
    /// Other host names and addresses that clients may use.
    pub aliases: Option<Vec<String>>,
    /// Fixed for the hub's life; 4 when absent.
    #[schema(minimum = 1, maximum = 128)]
    pub partitions: Option<i64>,
    /// Replicas per partition; by default the same as in the first hub.
    #[schema(minimum = 1, maximum = 7)]
    pub replication: Option<i64>,
    /// The nodes that may host it; any node when absent.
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
    /// Keyed by policy name.
    pub connection_strings: BTreeMap<String, String>,
}

impl fmt::Debug for CreatedHub {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CreatedHub")
            .field("name", &self.name)
            .finish_non_exhaustive()
    }
}

/// The highest values that a hub's owner may choose, keyed by setting name.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
pub struct Ceilings(pub BTreeMap<String, Ceiling>);

/// New ceilings keyed by setting name, each a number or a string; null removes one.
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
