//! A partition's leader: it serves requests, proposes operations and runs background tasks (duties), for one term.
//!
//! ```text
//!  request for one device ─► partition actor ─► device actor ─┬─► read barrier ─► tables
//!  any other request ──────► a task of its own ───────────────┤
//!  duties ────────────────────────────────────────────────────┴─► proposal, fenced by the term ─► log
//! ```

mod activity;
mod admission;
mod agent;
mod alarms;
mod certificates;
mod configurations;
mod connection;
mod credential;
mod customers;
mod deployments;
mod desired;
pub(crate) mod device;
mod device_stream;
mod duties;
mod ending;
mod entries;
mod events;
mod files;
mod fleet;
mod gateway;
mod identity_quota;
mod intermediates;
mod jobs;
mod kafka;
mod login;
mod lost_sessions;
mod oidc;
pub(crate) mod partition;
mod proposal;
mod pump;
mod query;
mod queue;
mod readers;
mod readings;
mod registry;
mod relays;
mod revocation;
mod routing;
mod session;
pub(crate) mod site;
mod summaries;
pub(crate) mod telemetry;
pub(crate) mod term;
mod twin_size;
mod value_alarms;

use std::sync::{Arc, OnceLock};

use ractor::ActorRef;
use roost_cluster::{BackgroundBudget, PartitionHandle, blocking};
use roost_model::{ErrorCode, Identity, IdentityRecord, Level, PartitionId, Timestamp};
use roost_partition::{PartitionError, Reader, SessionState};

use crate::node::Context;
use crate::node::oidc::IssuerLocks;
use crate::node::settings::Settings;
use crate::wire::error::{Refused, not_found, storage_error};
use crate::wire::request::{Answer, AtLeader, Request};
use crate::wire::session::SessionAddress;
use device::{DeviceMessage, Envelope};
use events::fallback_clock::FallbackClock;
use partition::{PartitionMessage, RunningActors};
use query::indexing::Indexing;
use readers::TermLeases;
use routing::RouteWorkerTable;

/// One term of leading one partition. Writes under it fail once the term is over.
#[derive(Debug, Clone)]
pub(crate) struct Leadership {
    pub(crate) context: Arc<Context>,
    pub(crate) handle: PartitionHandle,
    pub(crate) term: u64,
    /// False at a site that is not the primary. Such a leader has no actors, and runs no duties.
    pub(crate) is_serving: bool,
    fallback_clock: Arc<FallbackClock>,
    state: Arc<TermState>,
}

/// The state that a leader keeps in memory, and loses with its term.
#[derive(Debug)]
struct TermState {
    /// Set before any request is served or duty started.
    actor: OnceLock<ActorRef<PartitionMessage>>,
    /// Only the partition actor changes this.
    device_actors: RunningActors,
    leases: TermLeases,
    indexing: Indexing,
    route_workers: RouteWorkerTable,
    copy_failure: files::CopyFailure,
    jobs: jobs::JobTable,
    alarm_counts: alarms::RuleCounts,
    /// Held from the check that the alarm rules are current until their evaluation is applied.
    alarm_evaluation: tokio::sync::Mutex<()>,
    alarm_surveys: value_alarms::Surveys,
    fleet: fleet::FleetCache,
    reports: readings::ReportPermits,
    /// Held while the progress of summaries may change.
    summarizing: tokio::sync::Mutex<()>,
    kafka: kafka::Coordinator,
    /// Held during a dry run of an alarm rule.
    alarm_dry_run: tokio::sync::Mutex<()>,
    /// For each issuer, the time of the last key set fetch that did not contain the requested key.
    key_misses: IssuerLocks<Option<tokio::time::Instant>>,
    /// Held while sessions are revalidated.
    revalidation: tokio::sync::Mutex<()>,
}

/// Serves a request at the leader without going through an actor.
pub(crate) trait ServeAtLeader: Request<Server = AtLeader, Address = PartitionId> {
    /// Whether a site that is not the primary serves the request too, because its own upkeep needs it.
    const IS_SERVED_AT_STANDBY: bool = false;

    /// Like [`Self::IS_SERVED_AT_STANDBY`], for a request whose content decides.
    fn is_served_at_standby(&self) -> bool {
        Self::IS_SERVED_AT_STANDBY
    }

    fn serve(self, leadership: &Leadership) -> impl Future<Output = Answer<Self>> + Send;
}

// === impl Leadership ===

impl Leadership {
    fn new(
        context: Arc<Context>,
        handle: PartitionHandle,
        term: u64,
        fallback_clock: Arc<FallbackClock>,
    ) -> Leadership {
        let state = Arc::new(TermState {
            actor: OnceLock::new(),
            device_actors: RunningActors::default(),
            leases: TermLeases::new(&context, term),
            indexing: Indexing::default(),
            route_workers: RouteWorkerTable::default(),
            copy_failure: Default::default(),
            jobs: Default::default(),
            alarm_counts: Default::default(),
            alarm_evaluation: Default::default(),
            alarm_surveys: Default::default(),
            fleet: Default::default(),
            reports: Default::default(),
            summarizing: Default::default(),
            kafka: Default::default(),
            alarm_dry_run: Default::default(),
            key_misses: Default::default(),
            revalidation: Default::default(),
        });
        Leadership {
            is_serving: site::may_serve(&context, &handle),
            context,
            handle,
            term,
            fallback_clock,
            state,
        }
    }

    pub(crate) fn partition(&self) -> PartitionId {
        self.handle.id()
    }

    pub(crate) fn reader(&self) -> &Reader {
        self.handle.reader()
    }

    fn budget(&self) -> &BackgroundBudget {
        self.context.cluster.budget()
    }

    /// Reads many rows on a blocking thread.
    async fn read<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Reader) -> Result<T, PartitionError> + Send + 'static,
    ) -> Result<T, Refused> {
        let reader = self.reader().clone();
        let result = blocking::run(move || work(&reader)).await;
        result.map_err(|_| Refused::Unknown)?.map_err(storage_error)
    }

    pub(crate) fn now(&self) -> Timestamp {
        self.context.cluster.clock().now()
    }

    fn may_drop_by_age(&self) -> bool {
        self.context.may_drop_by_age()
    }

    /// Returns the cluster's feature level.
    fn level(&self) -> Level {
        self.context.meta_state().level
    }

    /// The hub's current settings; none before the cluster is formed.
    pub(crate) fn settings(&self) -> Option<Settings> {
        self.context.settings()
    }

    /// The read barrier (ReadIndex): waits until a majority has confirmed this leader, and every
    /// write acknowledged before is applied here.
    pub(crate) async fn barrier(&self) -> Result<(), Refused> {
        let barrier = self.handle.read_barrier().await;
        barrier.map_err(|not_leading| Refused::NotLeader(not_leading.leader))
    }

    /// Refuses a request unless this leader serves clients.
    pub(crate) fn check_serving(&self) -> Result<(), Refused> {
        if self.is_serving {
            return Ok(());
        }
        Err(match self.context.hub.site_role().refusal() {
            Some(reason) => Refused::rejected(ErrorCode::ServiceUnavailable, reason),
            // The site has just become the primary, and this leader is about to serve.
            None => Refused::NotLeader(None),
        })
    }

    /// Refuses a request during a leadership transfer: this term accepts no more writes, and sessions must be confirmed
    /// with the next leader.
    pub(crate) fn check_not_transferring(&self) -> Result<(), Refused> {
        if self.handle.has_handed_over(self.term) {
            return Err(Refused::NotLeader(None));
        }
        Ok(())
    }

    /// Sends a message to the partition actor. Once the term has ended the message is dropped, which sends an error to
    /// its reply port.
    pub(crate) fn cast(&self, message: PartitionMessage) {
        if let Some(actor) = self.state.actor.get() {
            let _ = actor.cast(message);
        }
    }

    /// Sends a message to a device's actor. One that needs no actor, for a device that has none, also skips the partition
    /// actor, so that a reconnecting fleet does not queue there.
    pub(crate) fn send_to_device(&self, identity: Identity, message: DeviceMessage) {
        let envelope = Envelope::new(message);
        if envelope.starts_actor() || self.state.device_actors.contains(&identity) {
            self.cast(PartitionMessage::ForDevice(identity, envelope));
        } else {
            envelope.serve_without_actor(self);
        }
    }

    /// Makes a device's actor check whether it has messages to deliver.
    fn wake_device(&self, identity: Identity) {
        self.send_to_device(identity, DeviceMessage::WakePump);
    }

    /// Has the partition actor verify later that a new session has reached its edge.
    fn track_session(&self, session: SessionAddress) {
        self.cast(PartitionMessage::Granted(session));
    }

    /// Reads an identity's record from the local tables.
    pub(crate) fn identity(&self, identity: &Identity) -> Result<Option<IdentityRecord>, Refused> {
        self.reader().identity(identity).map_err(storage_error)
    }

    /// Reads an identity's record and session from one snapshot.
    pub(crate) fn identity_with_session(
        &self,
        identity: &Identity,
    ) -> Result<Option<(IdentityRecord, Option<SessionState>)>, Refused> {
        let found = self.reader().identity_with_session(identity);
        found.map_err(storage_error)
    }

    /// Returns an identity's record, or fails with 404001 or 404010.
    fn registered(&self, identity: &Identity) -> Result<IdentityRecord, Refused> {
        self.identity(identity)?.ok_or_else(|| not_found(identity))
    }

    pub(crate) fn queue_limits(&self) -> roost_partition::QueueLimits {
        (&self.context.limits()).into()
    }
}
