//! The documents of the routes for a standby site.

use roost_model::document;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// What a site does with its copy of a hub.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub enum SiteRole {
    /// Serves clients.
    #[default]
    Primary,
    /// Follows the primary.
    Standby,
    /// Is about to serve clients.
    Promoting,
    /// Neither serves nor follows, and keeps its data.
    Demoted,
    /// Its data is being replaced by a new copy.
    Replacing,
    /// A role of a later release.
    #[serde(other)]
    Unknown,
}

impl SiteRole {
    /// Returns the role as it is written in JSON.
    pub fn name(self) -> &'static str {
        match self {
            Self::Primary => "primary",
            Self::Standby => "standby",
            Self::Promoting => "promoting",
            Self::Demoted => "demoted",
            Self::Replacing => "replacing",
            Self::Unknown => "unknown",
        }
    }
}

impl From<document::SiteRole> for SiteRole {
    fn from(role: document::SiteRole) -> Self {
        match role {
            document::SiteRole::Primary => Self::Primary,
            document::SiteRole::Standby => Self::Standby,
            document::SiteRole::Promoting { .. } => Self::Promoting,
            document::SiteRole::Demoted => Self::Demoted,
            document::SiteRole::Replacing => Self::Replacing,
        }
    }
}

/// One site's view of a hub that has two.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct StandbyStatus {
    pub hub: String,
    pub role: SiteRole,
    /// Rises with every failover.
    pub epoch: u64,
    /// Whether this primary was promoted by force. Only `GET /admin/hub/standby` without `peer` reports it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub was_forced: Option<bool>,
    /// The standby has every write that was acknowledged before this time. Null unless one of the sites follows.
    pub replicated_time: Option<String>,
    /// The age of `replicatedTime`, corrected for a difference between the sites' clocks.
    pub lag_milliseconds: Option<u64>,
    /// Null if the hub has no other site.
    pub peer: Option<PeerStatus>,
    /// Why a planned failover would be refused now.
    pub obstacles: Vec<String>,
    /// What would not work after a failover, such as a certificate or an endpoint.
    pub warnings: Vec<String>,
}

/// The other site of a hub.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct PeerStatus {
    /// The id of its cluster, in 32 hexadecimal digits.
    pub cluster: String,
    pub addresses: Vec<String>,
    /// Null if it did not answer.
    pub role: Option<SiteRole>,
    /// Why it did not answer.
    pub error: Option<String>,
    /// The feature level of its cluster. Null if it did not answer.
    pub level: Option<u8>,
    /// Whether it is reachable, but a certificate, a key or its identity keeps this site from telling it about a
    /// failover. Null if that was not tested.
    pub is_refused: Option<bool>,
    /// Why new connections fail in either direction, although it is reachable.
    pub connection_problems: Vec<String>,
}

/// How to reach the other site.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct PeerChange {
    /// Its HTTPS listeners, each as `host:port`. Unchanged if absent.
    pub addresses: Option<Vec<String>>,
    /// The CAs of its server certificate, in PEM. Unchanged if absent; empty selects the system's.
    pub ca_certificate: Option<String>,
}

/// Announces a standby to its primary.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct NewStandby {
    /// The id of the standby's cluster, in 32 hexadecimal digits.
    pub cluster: String,
    /// Its HTTPS listeners, each as `host:port`.
    pub addresses: Vec<String>,
    /// The CAs of its server certificate in PEM, instead of the system's.
    pub ca_certificate: Option<String>,
}

/// What a new standby needs to follow its primary.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct RegisteredStandby {
    /// The id of the primary's cluster, in 32 hexadecimal digits.
    pub cluster: String,
    /// Identifies this copy, in 32 hexadecimal digits.
    pub pair: String,
    pub epoch: u64,
    /// Whether the primary may dial and follow the standby. If not, its cluster's operator must allow that.
    pub is_trusted: bool,
    /// The standby's addresses as the primary has stored them. It keeps those that its operator has allowed.
    pub addresses: Vec<String>,
}

/// The primary of a new standby. It is the first line of the body that holds the standby's base.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct PrimarySite {
    /// As in [`RegisteredStandby`].
    pub cluster: String,
    pub pair: String,
    pub epoch: u64,
    /// Its HTTPS listeners, each as `host:port`.
    pub addresses: Vec<String>,
    /// The CAs of its server certificate in PEM, instead of the system's.
    pub ca_certificate: Option<String>,
}

/// A standby that a cluster has created, or would create.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct StandbyCopy {
    /// The id of the standby's cluster, in 32 hexadecimal digits.
    pub cluster: String,
    /// Whether it takes the place of a hub of the same name.
    pub replaces_hub: bool,
    /// The role of that hub.
    pub replaced_role: Option<SiteRole>,
    /// Whether that hub may have devices and is no copy of the primary. Replacing it needs `discardUnrelated`.
    pub has_unrelated_data: bool,
    /// Whether the cluster can take the events before the base, with `step`.
    pub can_stage_events: bool,
    /// The highest value of `parallel` that the cluster accepts.
    pub parallel_partitions: u16,
    /// For `step=events`: the events that each partition had before the request, in an internal format.
    pub held_events: Vec<Vec<u8>>,
}

/// The most partitions whose events a standby receives at once.
pub const MAX_PARALLEL_PARTITIONS: u16 = 4;

/// A request of a copy that sends the events first. Its body is a [`PrimarySite`] in one line, followed by parts that are
/// framed like the response of a backup route.
///
/// With the parameter `parallel`, that many partitions take turns with one chunk each. When one has ended, the next takes
/// its place.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CopyStep {
    /// Gives the hub the role `replacing`. The only part is the hub's record.
    Prepare,
    /// Stages events. The record is followed by the events of each partition, or by nothing.
    Events,
    /// Makes the hub a standby. A base without events is followed by the remaining events of each partition.
    Finish,
}

impl CopyStep {
    /// Returns the value of the parameter `step`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Prepare => "prepare",
            Self::Events => "events",
            Self::Finish => "finish",
        }
    }

    /// Reverses [`CopyStep::name`].
    pub fn parse(name: &str) -> Option<Self> {
        [Self::Prepare, Self::Events, Self::Finish]
            .into_iter()
            .find(|step| step.name() == name)
    }
}

/// Makes a site the primary.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, rename_all = "camelCase", deny_unknown_fields)]
pub struct Promotion {
    /// Proceeds without the other site, and loses the writes that this site has not received.
    pub force: bool,
}
