//! The cluster layer of Roost: replication, membership and messages between nodes.
//!
//! A [`Cluster`] has one or more hubs ([`Hub`]). Every partition of a hub is a Raft group, replicated over the nodes
//! that the meta group's placement names. This crate runs a node's replicas, takes proposals for the partitions that
//! it leads ([`PartitionHandle`]) and carries messages between nodes ([`rpc`]), Raft's as well as those of the layer
//! above ([`Service`]).
//!
//! A module imports only from the modules below it in this table:
//!
//! | module | content |
//! |---|---|
//! | `cluster` | starts and stops the node's tasks |
//! | `inbound` | dispatches the calls and streams of peers |
//! | `recovery` | restores and rescues |
//! | `observe` | status, health and comparisons of replicas |
//! | `site` | a hub's role in a pair of sites, and the standby's copy of its settings |
//! | `backup` | reads a hub for a backup |
//! | `control` | forming, placement, failover, healing, moves, floating IPs |
//! | `slot` | retains and serves the log for subscribers |
//! | `hub` | a hub as the layer above uses it |
//! | `shared` | the state that a node's tasks share |
//! | `replica` | Raft groups and their databases |
//! | `meta`, `config` | the meta group's state machine; this layer's settings |
//! | `net` | connections, calls and streams between nodes |
//!
//! The other modules (ids, zones, clocks, the runtime, metrics) lie below all of these.

mod address_daemon;
mod backup;
pub mod blocking;
mod budget;
mod clock;
mod cluster;
mod config;
mod control;
mod disk;
mod drains;
mod event_files;
mod hub;
mod ids;
mod inbound;
mod lateness;
mod local_addresses;
mod meta;
mod metrics;
mod net;
mod observe;
mod pacer;
pub mod recovery;
mod replica;
mod runtime;
mod shared;
mod site;
mod slot;
mod spawn;
mod storage_error;
mod store;
mod time;
mod zone;

pub use address_daemon::{
    AddressKeeper, ClientConnection, KeeperError, Kept, MAX_LISTED_CONNECTIONS,
};
pub use backup::{BackupPart, BackupUnavailable, HubRecord, HubRecordReader, InvalidHubRecord};
pub use budget::{BackgroundBudget, LatencySource, TransferMeter};
pub use clock::{Clock, SystemClock};
pub use cluster::{LaunchOptions, StartError};
pub use config::{ClusterSettings, NodeSettings, PeerConfig, RaftTimings, StorageConfig};
pub use control::addresses::{ADDRESS_RIGHT, AddressStatus};
pub use control::drain::DrainProgress;
pub use control::hub_admin::{CLUSTER_KEY_NAME, HubAdminError, new_cluster_key};
pub use control::joining::JoinError;
pub use control::moves::{DEFAULT_MOVE_RATE, MoveProgress};
pub use control::propose::MetaUnavailable;
pub use control::removal::RemovalError;
pub use control::upgrade::UpgradeError;
pub use disk::HubSpace;
pub use drains::ListenerState;
pub use hub::Hub;
pub use hub::handoff::Handoff;
pub use hub::reading::Fitness;
pub use ids::{FIRST_HUB, partition_group};
pub use lateness::Lateness;
pub use meta::MetaError;
pub use meta::start::Start;
pub use meta::{
    AccessCommand, AddressCommand, AddressRecord, CopyStep, Documents, HubCertificate,
    HubDefinition, HubSettings, InvalidHealingDelay, MetaCommand, MetaOutcome, MetaRejection,
    MetaState, Move, MovePhase, NodeRecord, PlacedHub, PlacementCommand, Reservation,
    RestoreCommand, SiteChange, StagedHub, Topology, TopologyCommand, Usage, check_healing_delay,
};
pub use net::service::{Reply, Service};
pub use net::{rpc, transport};
pub use observe::comparing::{Comparison, ComparisonError};
pub use observe::health::Readiness;
pub use replica::group::{NotLeading, Role};
pub use replica::partition::PartitionHandle;
pub use replica::proposer::{Exceptions, ProposeError};
pub use replica::storage::Storage;
pub use roost_admin::{HubStatus, NodeStatus, PartitionStatus};
pub use roost_partition::{EntryDigest, SlotRefusal};
pub use runtime::ConsensusRuntime;
pub use shared::Cluster;
pub use site::origin::BackupOrigin;
pub use site::{MAX_STANDBY_LAG, SiteError};
pub use slot::SlotError;
pub use slot::log::LogField;
pub use slot::status::SlotStatus;
pub use spawn::{SpawnBoxed, spawn_boxed};
pub use storage_error::StorageError;
pub use store::{Check, Defect, Store};
pub use time::Clocks;
pub use zone::{InvalidZone, Zone};

/// Registers the units and descriptions of this crate's metrics, which the metrics endpoint shows as HELP lines.
pub fn describe() {
    metrics::describe();
    rpc::describe_metrics();
}
