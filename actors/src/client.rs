//! The service-side API of a hub. It works on any node: each call is routed to the partition's leader.
//!
//! The methods here are those that devices and readers depend on. `roost-service` adds the others as extension traits,
//! because this crate is always optimized, and slow to compile.

mod certificates;
mod credential;
mod device_stream;
mod documents;
mod entries;
mod events;
mod export;
mod feed;
mod gateway;
mod groups;
mod known_users;
mod method;
mod module_owner;
mod oidc;
mod plain;
mod query;
mod queue;
pub(crate) mod readers;
mod registry;
mod report;
mod revocation;
mod settings;
pub(crate) mod throttle;
mod twin;

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use roost_cluster::SpawnBoxed as _;
use roost_model::{ErrorCode, Identity, Level, Limits, PartitionId, Timestamp};
use tokio::task::JoinHandle;

use crate::ask;
use crate::node::Context;
use crate::node::settings::Settings;
use crate::wire::request::Request;

pub use crate::wire::credential::Requester;
pub use crate::wire::entries::LoginView;
pub use crate::wire::error::HubError;
pub use crate::wire::events::{Checkpoint, PartitionInfo, ReadFrom};
pub use crate::wire::files::MissingFiles;
pub use crate::wire::jobs::{JobView, Preview};
pub use crate::wire::queue::{
    EnqueuedMessage, HoldTime, MessageDraft, ReceivedFeedback, ReceivedMessage,
};
pub use crate::wire::registry::{
    BulkOperation, ConnectionView, IdentityDraft, IdentityView, RegistryStatistics, SessionView,
    TwinDraft,
};
pub use crate::wire::report::{
    HubSample, NodeReport, ReaderPosition, ReplicaReport, SubscriptionList,
};
pub use crate::wire::routing::RouteWorkerReport;
pub use crate::wire::trouble::{Trouble, TroubleKind};
pub use crate::wire::twin::TwinChange;
pub use device_stream::{
    GuestStream, HostedStream, JoinedStream, PipeEnd, PipeReceiver, PipeSender, StreamCall,
    StreamCut, StreamPipe, StreamTicket,
};
pub use documents::check_precondition;
pub use events::{EventFollower, EventPage, StoredEvent, try_replicas};
pub use export::{ExportedIdentity, Exporter};
pub use method::{MethodAnswer, MethodCall};
pub use query::{QueryExplanation, QueryPage};
pub use readers::ReaderLease;
pub use registry::keys::Regenerated;
pub use report::ReaderProgress;
pub use roost_partition::{DeadLetterView, OmittedFields, PutMode, WaitingMessage, WhichKey};
pub use twin::TwinView;

/// Timeout for a request, including the wait for a leader.
pub const REQUEST_TIMEOUT: Duration = Duration::from_secs(8);

/// A handle to the hub's service side. Cheap to clone.
///
/// It works on any node: each request goes to the leader of the partition that it concerns.
///
/// # Examples
///
/// Register a device and set a desired property, on a running [`Cluster`](roost_cluster::Cluster):
///
/// ```
/// use roost_actors::{Hubs, IdentityDraft, Timings, TwinChange};
/// use roost_model::twin::{Object, Patch, SectionChange, Value};
/// use roost_model::{ErrorCode, Identity, Precondition};
///
/// # include!(concat!(env!("CARGO_MANIFEST_DIR"), "/../cluster/doc/launch.rs"));
/// # #[tokio::main]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let folder = tempfile::tempdir()?;
/// # let cluster = launch(folder.path()).await?;
/// let hubs = Hubs::start(cluster.clone(), Timings::default(), None, None, None);
/// let client = hubs.first().hub();
///
/// let pump: Identity = "pump-1".parse()?;
/// client.create_identity(IdentityDraft::new(pump.clone())).await?;
/// let before = client.twin(&pump).await?;
///
/// let desired = Object::from([("interval", Value::Integer(30))]);
/// let change = TwinChange {
///     precondition: Precondition::Matches(before.etag()),
///     replace: false,
///     tags: None,
///     desired: Some(SectionChange::Merge(Patch::new(desired, &client.limits())?)),
/// };
/// let after = client.update_twin(&pump, change.clone()).await?;
/// assert_eq!(after.twin.view().desired_version, 2);
///
/// // The update has changed the entity tag, so the same precondition now fails.
/// let error = client.update_twin(&pump, change).await.unwrap_err();
/// assert_eq!(error.code(), ErrorCode::PreconditionFailed);
/// # cluster.shutdown().await;
/// # Ok(())
/// # }
/// ```
#[derive(Debug, Clone)]
pub struct HubClient {
    /// This node's state for the hub, for the crates that extend the client.
    pub context: Arc<Context>,
}

// === impl HubClient ===

impl HubClient {
    /// Returns the cluster layer's handle to the hub.
    pub fn cluster_hub(&self) -> &roost_cluster::Hub {
        &self.context.hub
    }

    /// Number of partitions of the hub; zero before the cluster is formed.
    pub fn partition_count(&self) -> u16 {
        self.context.partition_count()
    }

    /// Returns the hub's current policies, CAs and configuration, or `None` before the cluster is formed.
    pub fn access_settings(&self) -> Option<Settings> {
        self.context.settings()
    }

    /// The hub's current limits.
    pub fn limits(&self) -> Limits {
        self.context.limits()
    }

    /// Returns the current time on this node's clock.
    pub fn now(&self) -> Timestamp {
        self.context.cluster.clock().now()
    }

    /// Returns the cluster's level, which determines the data formats that may be stored.
    pub fn level(&self) -> Level {
        self.context.meta_state().level
    }

    /// Checks that the cluster has reached `level`, for a feature that is newer than [`Level::FLOOR`].
    ///
    /// # Errors
    /// 409000 with a message that names `feature`, a noun phrase such as "mutes of alarms".
    pub fn require_level(&self, level: Level, feature: &str) -> Result<(), HubError> {
        if self.level() >= level {
            return Ok(());
        }
        let reason = format!(
            "a finished upgrade is needed for {feature}: when all nodes run this release, run `roost cluster upgrade`"
        );
        Err(HubError::new(ErrorCode::GenericConflict, reason))
    }

    /// Spawns a task on the hub's runtime. May be called from any thread.
    pub fn spawn<T: Send + 'static>(
        &self,
        task: impl Future<Output = T> + Send + 'static,
    ) -> JoinHandle<T> {
        self.context.runtime.spawn_boxed(task)
    }

    /// Returns the partition that stores an identity. Fails before the cluster is formed.
    pub fn try_partition_of(&self, identity: &Identity) -> Result<PartitionId, HubError> {
        self.context.try_partition_of(identity)
    }

    /// Sends a request to a partition's leader. The future is boxed, which keeps those of all callers small.
    pub fn ask<R: Request<Address = PartitionId>>(
        &self,
        partition: PartitionId,
        request: R,
    ) -> BoxFuture<'_, Result<R::Answer, HubError>> {
        Box::pin(ask::leader(
            &self.context,
            partition,
            request,
            REQUEST_TIMEOUT,
        ))
    }

    /// Sends a request to the leaders of all partitions.
    pub async fn ask_all<R: Request<Address = PartitionId>>(
        &self,
        request: R,
    ) -> Result<Vec<R::Answer>, HubError> {
        let requests = self
            .partitions()
            .map(|partition| self.ask(partition, request.clone()));
        futures::future::try_join_all(requests).await
    }

    /// All partitions of the hub.
    pub fn partitions(&self) -> impl Iterator<Item = PartitionId> + use<> {
        (0..self.partition_count()).map(PartitionId)
    }
}
