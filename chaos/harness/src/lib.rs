//! A harness for black-box tests of real clusters on loopback: node processes, a service API client and device
//! credentials.

#![doc(hidden)]

pub mod amqp;
mod binary;
mod clocks;
mod cluster_status;
mod commands;
mod credential;
mod dev_cluster;
mod dev_file;
mod event;
mod fleet;
mod http;
mod loopback;
mod operator;
mod probes;
mod python;
mod release;
mod replicas;
mod scratch;
mod service;
mod target;
mod trust;
mod wall_clock;
mod watch;

pub use binary::roost_binary;
pub use clocks::{Clocks, sweep as sweep_clocks};
pub use cluster_status::{ClusterStatus, NodeStatus, PartitionStatus};
pub use credential::DeviceCredential;
pub use dev_cluster::DevCluster;
pub use dev_file::{ConnectionStrings, DevFile, DevNode};
pub use event::{Event, EventPage};
pub use fleet::{EVERYTHING, Fleet, FleetPlan, Logs, Place};
pub use loopback::loopback_network;
pub use operator::Operator;
pub use probes::Probes;
pub use python::python;
pub use release::Release;
pub use replicas::Replicas;
pub use rustix::process::Signal;
pub use scratch::scratch;
pub use service::{ServiceClient, ServiceRefusal};
pub use target::{Arrival, Target, TargetFacts, TargetFault};
pub use trust::Trust;
pub use wall_clock::{from_now, now};
pub use watch::{Patience, Timeout, until};
