//! Tests the rescue and restore commands on real clusters that have lost their quorum or all their data.

mod aged_backup;
mod backup;
mod files;
mod health;
mod hub;
mod one_hub;
mod ownership;
mod rescue;
mod rollback;
mod undo;
