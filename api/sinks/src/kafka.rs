//! An idempotent Kafka producer for one topic. The record's key is the device's id.
//!
//! ```text
//!  producer ── one batch for each partition ──► connection to each leader
//!     └──────► cluster: partitions, leaders ──► sources: connections to any brokers
//! ```
//!
//! kafka-protocol encodes the requests, except for their record batches.

mod batch;
mod batch_limit;
mod cluster;
mod connection;
mod error;
mod probe;
mod producer;
mod protocol;
mod quota;
mod request;
mod sasl;
mod sequences;
mod settings;
mod sources;
mod topic;

use crate::dial::Dialer;
use cluster::Cluster;
use connection::Client;
use producer::Producer;
use roost_actors::sink::{Destination, Sink, SinkError};
pub(crate) use settings::Settings;

impl Settings {
    pub(crate) async fn connect(
        self,
        destination: &Destination,
        dialer: &Dialer,
    ) -> Result<Box<dyn Sink>, SinkError> {
        let cluster = Cluster::connect(Client::new(self, destination, dialer)).await?;
        Ok(Box::new(Producer::new(cluster, destination.hub.clone())))
    }
}
