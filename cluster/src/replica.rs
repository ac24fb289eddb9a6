//! The replicas on one node: Raft groups, their databases, and proposals.

mod busy;
pub(crate) mod confirm;
pub(crate) mod elections;
pub(crate) mod group;
pub(crate) mod health;
pub(crate) mod hosted_hub;
pub(crate) mod node_jitter;
pub(crate) mod partition;
mod pipeline;
pub(crate) mod proposer;
pub(crate) mod raft;
pub(crate) mod replay_progress;
pub(crate) mod storage;
