//! The state machine on real databases.

mod backups;
mod bulk;
mod checkpoints;
mod edge;
mod events;
mod feedback;
mod history;
mod hub_events;
mod index_waiters;
mod indexes;
mod keys;
mod lanes;
mod lifecycle;
mod queries;
mod queues;
mod recovery;
mod registry;
mod registry_view;
mod renewal;
mod retention;
mod sessions;
mod snapshots;
mod subscriptions;
mod support;
mod twins;
mod units;
