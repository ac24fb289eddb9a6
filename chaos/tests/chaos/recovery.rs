//! Tests how real clusters recover from a lost quorum, lost data, removed files and full disks.

mod aged_backup;
mod backup;
mod damaged_events;
mod failover;
mod files;
mod flipped_bits;
mod follower;
mod full_disks;
mod health;
mod hub;
mod node_identity;
mod one_hub;
pub(crate) mod outdated_node;
mod ownership;
mod removed_files;
mod removed_logs;
mod rescue;
mod rollback;
mod shell;
mod small_hub;
mod two_clusters;
mod undo;
