//! Linearizable reads at a replica that does not lead.
//!
//! ```text
//!  reader ─► leaders: how far must a replica be? ─► my own vote ─► apply until there ─► read here
//! ```
//!
//! A leader's answer alone proves nothing: it may be deposed and not know it. But the asking replica votes,
//! too. When the two are a majority, and the asker has voted in no later term once it has the answer,
//! no other leader had been elected when it asked. So everything that was acknowledged before stands in the
//! leader's log, up to the place that it names. One question for all partitions of a leader is enough, where
//! asking it to read would take a second one, to others, whether it leads still.
//!
//! Where the two are no majority (the asker is a learner, or there are five replicas), the leader asks its voters before it
//! answers, as for a read of its own.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bincode::{Decode, Encode};
use bytes::Bytes;
use futures::future::{join_all, try_join_all};
use roost_engine::GroupId;
use roost_model::codec::{self, CodecError};
use roost_model::{NodeId, PartitionId};
use tokio::time::{Instant, sleep, timeout_at};

use crate::hub::Hub;
use crate::net::message_kinds;
use crate::replica::confirm::is_majority;
use crate::replica::group::{Group, Role};
use crate::replica::partition::PartitionHandle;
use crate::shared::Shared;

const VERSION: u8 = 1;
/// A replica that lacks more entries is not waited for: it is new, or was away.
const MAX_LAG: u64 = 1024;
const RETRY_DELAY: Duration = Duration::from_millis(50);

/// Up to where a group's log was committed when its leader was asked.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
struct CommitIndex {
    term: u64,
    index: u64,
}

// === impl Hub ===

impl Hub {
    /// This node's replicas of these partitions, once each shows everything that was acknowledged before the
    /// call. None when there is not a replica of each, when one cannot know, or when it takes longer than
    /// `patience`: the leaders have to be asked to read then.
    pub async fn caught_up_replicas(
        &self,
        partitions: &[PartitionId],
        patience: Duration,
    ) -> Option<Vec<PartitionHandle>> {
        let replicas: Option<Vec<_>> = partitions.iter().map(|id| self.partition(*id)).collect();
        let replicas = replicas?;
        let mut led = Vec::new();
        let mut followed: BTreeMap<NodeId, Vec<&Group>> = BTreeMap::new();
        for replica in &replicas {
            let group = &replica.inner.group;
            group.may_serve().then_some(())?;
            match *group.role.borrow() {
                Role::Leader { .. } => led.push(group),
                Role::Follower { leader } => followed.entry(leader?).or_default().push(group),
            }
        }
        let shared = self.shared();
        let give_up = Instant::now() + patience;
        let own = try_join_all(led.into_iter().map(Group::read_barrier));
        let others = followed.into_iter();
        let others =
            join_all(others.map(|(leader, groups)| shared.catch_up(leader, groups, give_up)));
        let (own, others) = timeout_at(give_up, async { tokio::join!(own, others) })
            .await
            .ok()?;
        (own.is_ok() && others.into_iter().all(|caught_up| caught_up.is_some())).then_some(replicas)
    }
}

// === impl Shared ===

impl Shared {
    /// Waits until this node's meta state shows everything that was acknowledged before the call. None when no leader
    /// has confirmed that by `give_up`.
    pub(crate) async fn catch_up_on_meta(&self, give_up: Instant) -> Option<()> {
        let attempt = async || {
            let group = self.meta_group()?;
            match group.known_leader()? {
                leader if leader == self.me => group.read_barrier().await.ok(),
                leader => self.catch_up(leader, vec![group], give_up).await,
            }
        };
        let caught_up = async {
            while attempt().await.is_none() {
                sleep(RETRY_DELAY).await;
            }
        };
        timeout_at(give_up, caught_up).await.ok()
    }

    /// Brings replicas to where their common leader says that they must be.
    async fn catch_up(&self, leader: NodeId, groups: Vec<&Group>, give_up: Instant) -> Option<()> {
        let ids: Vec<u32> = groups.iter().map(|group| group.id.0).collect();
        let question = codec::encode(VERSION, &ids).into();
        let patience = give_up.saturating_duration_since(Instant::now());
        let answer = self
            .network
            .call(leader, message_kinds::COMMIT_INDEXES, question, patience);
        let answer = answer.await.ok()?;
        let (_, commits) = codec::decode::<Vec<Option<CommitIndex>>>(VERSION, &answer).ok()?;
        if commits.len() != groups.len() {
            return None;
        }
        for (group, commit) in groups.into_iter().zip(commits) {
            let commit = commit?;
            // Looked at after the answer has come: see above.
            if !self.server.confirms(group.id, leader, commit.term) {
                return None;
            }
            if group.applied_index()? + MAX_LAG < commit.index {
                return None;
            }
            group.applied(commit.index).await?;
        }
        Some(())
    }

    /// How far the replicas of `asker` must be to show what is acknowledged. None for a group that this node
    /// does not lead, or whose majority does not confirm that it does.
    async fn commit_index(&self, group: &Group, asker: NodeId) -> Option<CommitIndex> {
        let view = group.leadership_view().await?;
        let both = BTreeSet::from([self.me.get(), asker.get()]);
        let index = view.position?;
        if !is_majority(&view.voters, &both) && !group.is_confirmed(&view).await {
            return None;
        }
        Some(CommitIndex {
            term: view.term,
            index,
        })
    }
}

/// Answers [`message_kinds::COMMIT_INDEXES`].
pub(crate) async fn answer_commit_indexes(
    shared: &Shared,
    asker: NodeId,
    question: Bytes,
) -> Result<Bytes, CodecError> {
    let (_, ids) = codec::decode::<Vec<u32>>(VERSION, &question)?;
    let commits = ids.into_iter().map(async |id| {
        let group = shared.group(GroupId(id))?;
        shared.commit_index(&group, asker).await
    });
    Ok(codec::encode(VERSION, &join_all(commits).await).into())
}
