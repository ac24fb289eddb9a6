//! Begins and ends terms as the roles of this node's replicas change.

use std::collections::HashMap;
use std::sync::Arc;

use dashmap::DashMap;
use futures::future::BoxFuture;
use ractor::Actor;
use roost_cluster::{PartitionHandle, Role};
use roost_model::PartitionId;
use roost_model::document::SiteRole;
use tokio::sync::Notify;
use tokio::task::JoinSet;

use super::duties::prepare_duties;
use super::events::fallback_clock::FallbackClock;
use super::partition::PartitionActor;
use super::{Leadership, site};
use crate::node::Context;

/// The partitions of one hub that this node leads. ractor's global registry is never used, so many
/// nodes fit in one process.
#[derive(Debug, Default)]
pub(crate) struct LedPartitions {
    by_id: DashMap<PartitionId, Leadership>,
    /// Notified when a term begins.
    term_started: Notify,
}

/// A term that receives requests. Dropping it stops its actors and background tasks.
struct RunningTerm<'a> {
    led: &'a LedPartitions,
    leadership: Leadership,
    _duties: JoinSet<()>,
}

impl LedPartitions {
    pub(crate) fn get(&self, partition: PartitionId) -> Option<Leadership> {
        self.by_id.get(&partition).map(|entry| entry.clone())
    }

    pub(crate) fn all(&self) -> Vec<Leadership> {
        self.by_id.iter().map(|entry| entry.clone()).collect()
    }

    /// Waits until this node leads a partition.
    pub(crate) async fn wait_for(&self, partition: PartitionId) -> Leadership {
        loop {
            let mut term_started = std::pin::pin!(self.term_started.notified());
            term_started.as_mut().enable();
            if let Some(leadership) = self.get(partition) {
                return leadership;
            }
            term_started.await;
        }
    }

    /// Follows the role of every hosted replica. Dropping the future ends all terms.
    pub(crate) async fn follow_replicas(self: Arc<Self>, context: Arc<Context>) {
        let mut hosting = context.hub.hosting();
        let mut tasks = JoinSet::new();
        let mut followed: HashMap<PartitionId, tokio::task::AbortHandle> = HashMap::new();
        loop {
            while tasks.try_join_next().is_some() {}
            followed.retain(|_, task| !task.is_finished());
            for handle in context.hub.partitions() {
                followed.entry(handle.id()).or_insert_with(|| {
                    tasks.spawn(Arc::clone(&self).follow_role(Arc::clone(&context), handle))
                });
            }
            if hosting.changed().await.is_err() {
                return;
            }
        }
    }

    async fn follow_role(self: Arc<Self>, context: Arc<Context>, handle: PartitionHandle) {
        let mut role = handle.role();
        let clock = Arc::new(FallbackClock::default());
        let mut following = Box::pin(clock.follow(&context, &handle));
        loop {
            let current = *role.borrow_and_update();
            let lead = async {
                if let Role::Leader { term } = current {
                    site::confirmation::await_confirmation(&context).await;
                    self.lead(&context, &handle, term, &clock).await;
                }
                std::future::pending::<()>().await;
            };
            tokio::select! {
                biased;
                changed = role.wait_for(|role| *role != current) => if changed.is_err() { return },
                never = &mut following => match never {},
                () = lead => {}
            }
        }
    }

    /// Serves while the site is the primary, and follows the site's role in between. Returns only if it cannot start.
    async fn lead(
        &self,
        context: &Arc<Context>,
        handle: &PartitionHandle,
        term: u64,
        clock: &Arc<FallbackClock>,
    ) {
        loop {
            let leadership =
                Leadership::new(Arc::clone(context), handle.clone(), term, Arc::clone(clock));
            if leadership.is_serving {
                let Some(_running) = self.begin_serving(leadership).await else {
                    return;
                };
                let has_stepped_down = |role| role != SiteRole::Primary;
                context.hub.wait_for_site_role(has_stepped_down).await;
            } else {
                let coordinate = site::coordinator::coordinate_site(leadership.clone());
                let _running = self.register(leadership.clone(), vec![Box::pin(coordinate)]);
                Box::pin(site::reconcile(&leadership)).await;
            }
        }
    }

    async fn begin_serving(&self, leadership: Leadership) -> Option<RunningTerm<'_>> {
        let hub = leadership.context.hub.label();
        let partition = leadership.partition();
        let spawned = Actor::spawn(None, PartitionActor, leadership.clone()).await;
        let (actor, _) = spawned
            .inspect_err(|error| tracing::error!(%hub, %partition, %error, "cannot start leading"))
            .ok()?;
        leadership.state.actor.get_or_init(|| actor);
        let duties = prepare_duties(&leadership);
        Some(self.register(leadership, duties))
    }

    fn register(
        &self,
        leadership: Leadership,
        duties: Vec<BoxFuture<'static, ()>>,
    ) -> RunningTerm<'_> {
        self.by_id
            .insert(leadership.partition(), leadership.clone());
        self.term_started.notify_waiters();
        RunningTerm {
            led: self,
            leadership,
            _duties: duties.into_iter().collect(),
        }
    }
}

impl Drop for RunningTerm<'_> {
    fn drop(&mut self) {
        let partition = self.leadership.partition();
        let term = self.leadership.term;
        self.led
            .by_id
            .remove_if(&partition, |_, entry| entry.term == term);
        if let Some(actor) = self.leadership.state.actor.get() {
            actor.stop_children(None);
            actor.stop(None);
        }
    }
}
