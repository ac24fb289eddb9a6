//! Tests the rescue and restore commands on real clusters that have lost their quorum or all their data.

mod aged_backup;
mod backup;
mod failover;
mod files;
mod follower;
mod health;
mod hub;
mod one_hub;
mod ownership;
mod rescue;
mod rollback;
mod shell;
mod two_clusters;
mod undo;
