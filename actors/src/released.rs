//! Item names from earlier releases, kept for the programs that use them.

use std::time::Duration;

use roost_cluster::Cluster;
use roost_model::PartitionId;

use crate::client::HubClient;
use crate::client::readers::ReaderLease;
use crate::edge::DeviceClient;
use crate::hubs::Hubs;
use crate::node::session::EdgeSession;
use crate::node::timings::Timings;
use crate::system::ActorSystem;
use crate::wire::error::HubError;

impl ActorSystem {
    /// Starts serving all hubs on this node, and returns the first.
    #[deprecated(note = "use `Hubs::start`")]
    pub fn start(cluster: Cluster, timings: Timings) -> ActorSystem {
        Hubs::start(cluster, timings, None).first()
    }
}

/// The former name of [`EdgeSession`].
#[deprecated(note = "renamed to `EdgeSession`")]
pub type SessionSlot = EdgeSession;

/// The former name of [`ReaderLease`].
#[deprecated(note = "renamed to `ReaderLease`")]
pub type ReaderSeat = ReaderLease;

impl DeviceClient {
    /// The former name of [`Self::drain_delay`].
    #[deprecated(note = "renamed to `drain_delay`")]
    pub fn turn_to_leave(&self) -> Duration {
        self.drain_delay()
    }

    /// The former name of [`Self::max_drain_delay`].
    #[deprecated(note = "renamed to `max_drain_delay`")]
    pub fn longest_turn(&self) -> Duration {
        self.max_drain_delay()
    }
}

impl HubClient {
    /// The former name of [`Self::acquire_lease`].
    #[deprecated(note = "renamed to `acquire_lease`")]
    pub async fn take_seat(
        &self,
        partition: PartitionId,
        group: &str,
        level: Option<i64>,
        name: &str,
    ) -> Result<ReaderLease, HubError> {
        self.acquire_lease(partition, group, level, name).await
    }
}

impl ReaderLease {
    /// The former name of [`Self::evicted`].
    #[deprecated(note = "renamed to `evicted`")]
    pub fn displaced(&self) -> impl Future<Output = Option<HubError>> + Send + use<> {
        self.evicted()
    }
}
