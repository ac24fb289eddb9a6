//! Everything that changes the cluster: forming it, placing replicas and leaders, failover, upgrades, and the
//! reports from other nodes on which these decisions are based.

pub(crate) mod addresses;
pub(crate) mod backlog;
pub(crate) mod bootstrap;
pub(crate) mod clock_sync;
pub(crate) mod disk_probe;
pub(crate) mod disk_space;
pub(crate) mod divergence;
pub(crate) mod drain;
pub(crate) mod failover;
mod floor;
pub(crate) mod healing;
pub(crate) mod hosting;
pub(crate) mod hub_admin;
pub(crate) mod joining;
pub(crate) mod maintenance;
pub(crate) mod membership;
pub(crate) mod missing_files;
pub(crate) mod moves;
pub(crate) mod node_certificate;
pub(crate) mod other_cluster;
pub(crate) mod propose;
pub(crate) mod quorum_loss;
pub(crate) mod removal;
pub(crate) mod report;
pub(crate) mod server_certificates;
pub(crate) mod store_reports;
pub(crate) mod upgrade;
pub(crate) mod usage;
pub(crate) mod watchdog;
