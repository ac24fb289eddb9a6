//! Released items that have been replaced. The functions here are of release 0.1, whose clusters had one hub, and
//! operate on the first hub.

mod config;
mod proposals;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use roost_model::{NodeId, PartitionId};
use tokio::sync::watch;

pub use self::config::ClusterConfig;
use crate::hub::reading::Fitness;
use crate::net::rpc::{CallError, Stream};
use crate::net::service::Service;
use crate::observe::comparing::{Comparison, ComparisonError};
use crate::observe::status::ClusterStatus;
use crate::replica::partition::PartitionHandle;
use crate::shared::Cluster;

impl Cluster {
    /// [`Hub::partition`](crate::Hub::partition) of the first hub.
    #[deprecated(note = "name the hub: `Hub::partition`")]
    pub fn partition(&self, partition: PartitionId) -> Option<PartitionHandle> {
        self.first_hub().partition(partition)
    }

    /// [`Hub::partitions`](crate::Hub::partitions) of the first hub.
    #[deprecated(note = "name the hub: `Hub::partitions`")]
    pub fn partitions(&self) -> Vec<PartitionHandle> {
        self.first_hub().partitions()
    }

    /// [`Hub::hosting`](crate::Hub::hosting) of the first hub.
    #[deprecated(note = "name the hub: `Hub::hosting`")]
    pub fn hosting(&self) -> watch::Receiver<u64> {
        self.first_hub().hosting()
    }

    /// [`Hub::call`](crate::Hub::call) of the first hub.
    #[deprecated(note = "name the hub: `Hub::call`")]
    pub async fn call(
        &self,
        to: NodeId,
        payload: Bytes,
        deadline: Duration,
    ) -> Result<Bytes, CallError> {
        self.first_hub().call(to, payload, deadline).await
    }

    /// [`Hub::open`](crate::Hub::open) of the first hub.
    #[deprecated(note = "name the hub: `Hub::open`")]
    pub async fn open(&self, to: NodeId, header: Bytes) -> Result<Stream, CallError> {
        self.first_hub().open(to, header).await
    }

    /// [`Hub::serve`](crate::Hub::serve) of the first hub.
    #[deprecated(note = "name the hub: `Hub::serve`")]
    pub fn serve(&self, service: Arc<dyn Service>) {
        self.first_hub().serve(service);
    }

    /// [`Hub::route`](crate::Hub::route) of the first hub.
    #[deprecated(note = "name the hub: `Hub::route`")]
    pub fn route(&self, partition: PartitionId) -> Option<NodeId> {
        self.first_hub().route(partition)
    }

    /// [`Hub::misrouted`](crate::Hub::misrouted) of the first hub.
    #[deprecated(note = "name the hub: `Hub::misrouted`")]
    pub fn misrouted(&self, partition: PartitionId, tried: NodeId, leader: Option<NodeId>) {
        self.first_hub().misrouted(partition, tried, leader);
    }

    /// [`Hub::reading_replica`](crate::Hub::reading_replica) of the first hub.
    #[deprecated(note = "name the hub: `Hub::reading_replica`")]
    pub fn reading_replica(
        &self,
        partition: PartitionId,
        fitness: Fitness,
    ) -> Option<PartitionHandle> {
        self.first_hub().reading_replica(partition, fitness)
    }

    /// [`Hub::other_replicas`](crate::Hub::other_replicas) of the first hub.
    #[deprecated(note = "name the hub: `Hub::other_replicas`")]
    pub fn other_replicas(&self, partition: PartitionId) -> Vec<NodeId> {
        self.first_hub().other_replicas(partition)
    }

    /// [`Hub::caught_up_replicas`](crate::Hub::caught_up_replicas) of the first hub.
    #[deprecated(note = "name the hub: `Hub::caught_up_replicas`")]
    pub async fn replicas_abreast(
        &self,
        partitions: &[PartitionId],
        timeout: Duration,
    ) -> Option<Vec<PartitionHandle>> {
        self.first_hub()
            .caught_up_replicas(partitions, timeout)
            .await
    }

    /// [`Hub::compare_replicas`](crate::Hub::compare_replicas) of the first hub.
    #[deprecated(note = "name the hub: `Hub::compare_replicas`")]
    pub async fn compare_replicas(
        &self,
        partition: PartitionId,
    ) -> Result<Comparison, ComparisonError> {
        self.first_hub().compare_replicas(partition).await
    }

    /// [`Hub::status`](crate::Hub::status) of the first hub.
    #[deprecated(note = "name the hub: `Hub::status`")]
    pub fn status(&self) -> ClusterStatus {
        self.first_hub().status()
    }
}
