//! The cluster layer of Roost: replication, membership and messages between nodes.
//!
//! A [`Cluster`] has one or more hubs ([`Hub`]). Every partition of a hub is a Raft group, replicated over the nodes
//! that the meta group's placement names. This crate runs a node's replicas, takes proposals for the partitions that
//! it leads ([`PartitionHandle`]) and carries messages between nodes ([`rpc`]), Raft's as well as those of the layer
//! above ([`Service`]).

mod addresses;
mod backup;
pub mod blocking;
mod bootstrap;
mod clock;
mod clock_sync;
mod cluster;
mod comparing;
mod config;
mod confirm;
mod divergence;
mod failover;
mod group;
mod health;
mod hosted_unit;
mod hosting;
mod hub;
mod hub_admin;
mod ids;
mod inbound;
mod joining;
mod keeper;
mod local_addresses;
mod maintenance;
mod membership;
mod message_kinds;
mod meta;
mod metrics;
mod moves;
mod node_jitter;
mod partition;
mod peer_call;
mod placement;
mod propose;
mod proposer;
mod quorum_loss;
mod raft;
mod reading;
pub mod recovery;
mod refusal;
mod released;
mod removal;
mod replica_health;
mod report;
mod routing;
pub mod rpc;
mod scrub;
mod server_certificates;
mod service;
mod shared;
mod start;
mod status;
mod storage;
mod storage_error;
mod survey;
mod time;
pub mod transport;
mod upgrade;
mod usage;

pub use addresses::{ADDRESS_RIGHT, AddressStatus};
pub use backup::{BackupPart, BackupUnavailable, HubRecord, HubRecordReader, InvalidHubRecord};
pub use clock::{Clock, SystemClock};
pub use cluster::StartError;
pub use comparing::{Comparison, ComparisonError};
pub use config::{ClusterSettings, PeerConfig, RaftTimings, StorageConfig};
pub use group::{NotLeading, Role};
pub use health::Readiness;
pub use hub::Hub;
pub use hub_admin::{CLUSTER_KEY_NAME, HubAdminError, new_cluster_key};
pub use ids::{FIRST_UNIT, partition_group};
pub use joining::JoinError;
pub use keeper::{AddressKeeper, ClientConnection, KeeperError, Kept, MAX_LISTED_CONNECTIONS};
pub use meta::{
    AccessCommand, AddressCommand, AddressRecord, Documents, HubCertificate, HubSettings,
    MetaCommand, MetaOutcome, MetaRejection, MetaState, Move, MovePhase, NewUnit, NodeRecord,
    PlacementCommand, Reservation, RestoreCommand, RestoredUnit, UnitRecord, Usage,
};
pub use moves::{DEFAULT_MOVE_RATE, MoveProgress};
pub use partition::PartitionHandle;
pub use propose::MetaUnavailable;
pub use proposer::{Exceptions, ProposeError};
pub use reading::Fitness;
pub use released::ClusterConfig;
pub use removal::RemovalError;
pub use service::{Reply, Service};
pub use shared::Cluster;
pub use start::Start;
pub use status::{ClusterStatus, HubStatus, NodeStatus, PartitionStatus};
pub use storage::Storage;
pub use storage_error::StorageError;
pub use time::{Clocks, TimeSource};
pub use upgrade::UpgradeError;

/// Registers names, units and meanings of this layer's metrics, for the endpoint's HELP lines.
pub fn describe() {
    metrics::describe();
    rpc::describe_metrics();
}
