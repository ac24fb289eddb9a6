//! Begins and ends terms as the roles of this node's replicas change.

use std::collections::HashMap;
use std::sync::Arc;

use dashmap::DashMap;
use ractor::{Actor, ActorRef};
use roost_cluster::{PartitionHandle, Role};
use roost_model::PartitionId;
use tokio::sync::Notify;
use tokio::task::JoinSet;

use super::Leadership;
use super::duties::prepare_duties;
use super::partition::{PartitionActor, PartitionMessage};
use crate::node::Context;

/// The partitions of one hub that this node leads. ractor's global registry is never used, so many
/// nodes fit in one process.
#[derive(Debug, Default)]
pub(crate) struct LedPartitions {
    by_id: DashMap<PartitionId, Leadership>,
    /// Notified when a term begins.
    term_started: Notify,
}

/// A term that is being served. Dropping it stops its actors and background tasks.
struct RunningTerm<'a> {
    led: &'a LedPartitions,
    leadership: Leadership,
    actor: ActorRef<PartitionMessage>,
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
        loop {
            let current = *role.borrow_and_update();
            let _running = if let Role::Leader { term } = current {
                self.begin_term(Leadership::new(Arc::clone(&context), handle.clone(), term))
                    .await
            } else {
                None
            };
            if role.wait_for(|role| *role != current).await.is_err() {
                return;
            }
        }
    }

    async fn begin_term(&self, leadership: Leadership) -> Option<RunningTerm<'_>> {
        let hub = leadership.context.hub.label();
        let partition = leadership.partition();
        let spawned = Actor::spawn(None, PartitionActor, leadership.clone()).await;
        let (actor, _) = spawned
            .inspect_err(|error| tracing::error!(%hub, %partition, %error, "cannot start leading"))
            .ok()?;
        leadership.state.actor.get_or_init(|| actor.clone());
        let duties = prepare_duties(&leadership);
        self.by_id.insert(partition, leadership.clone());
        self.term_started.notify_waiters();
        Some(RunningTerm {
            led: self,
            leadership,
            actor,
            _duties: duties.into_iter().collect(),
        })
    }
}

impl Drop for RunningTerm<'_> {
    fn drop(&mut self) {
        let partition = self.leadership.partition();
        let term = self.leadership.term;
        self.led
            .by_id
            .remove_if(&partition, |_, entry| entry.term == term);
        self.actor.stop_children(None);
        self.actor.stop(None);
    }
}
