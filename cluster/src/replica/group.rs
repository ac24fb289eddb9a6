//! One hosted replica of a Raft group, and the role it plays at the moment.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::errors::Fatal;
use openraft::raft::linearizable_read::LinearizerOption;
use openraft::{Config, RaftState, ServerState};
use roost_engine::{GroupId, SeededBug};
use roost_model::NodeId;
use tokio::sync::watch;
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::config::{ClusterSettings, RaftTimings};
use crate::ids::META_GROUP;
use crate::meta::MetaState;
use crate::net::rpc::Network;
use crate::replica::confirm::{Claim, Confirmer, is_majority};
use crate::replica::raft::Raft;
use crate::replica::raft::deferral::Deferral;
use crate::replica::raft::encoding::term_of;
use crate::replica::raft::guard::HistoryGuard;
use crate::replica::raft::log_store::LogStore;
use crate::replica::raft::machine::Machine;
use crate::replica::raft::network::PeerFactory;
use crate::replica::raft::start_check::StartCheck;
use crate::replica::raft::state_machine::{Flushed, StateMachine};
use crate::replica::raft::types::{LogId, TypeConfig};
use crate::replica::storage::Storage;
use crate::spawn::spawn_boxed;

const ROLE_RECHECK_DELAY: Duration = Duration::from_millis(20);

/// A replica's role in its group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// Follows, or takes part in an election when no leader is known.
    Follower {
        /// The last known leader.
        leader: Option<NodeId>,
    },
    /// Leads, and has applied everything that was committed before its term.
    Leader {
        /// The leader's term. Proposals made for another term are rejected.
        term: u64,
    },
}

/// A running replica.
#[derive(Debug, Clone)]
pub(crate) struct Group {
    pub(crate) id: GroupId,
    pub(crate) raft: Raft,
    pub(crate) role: watch::Receiver<Role>,
    /// The last log id of an earlier replica of this group that this node deleted. The new replica does not campaign
    /// until its log reaches that id.
    pub(crate) prior_log_end: Option<LogId>,
    pub(crate) log: LogStore,
    pub(crate) guard: Arc<HistoryGuard>,
    pub(crate) deferral: Arc<Deferral>,
    /// Whether the replica may serve reads: its history has been compared with those of its peers, and none contradicts
    /// it.
    pub(crate) is_trusted: Arc<AtomicBool>,
    /// The index up to which the log can be purged.
    pub(crate) flushed: Flushed,
    /// The last term in which the replica began a leadership transfer and stopped writing.
    handed_over: Arc<AtomicU64>,
    me: NodeId,
    confirmer: Arc<Confirmer>,
    /// Cancelled when the state machine is gone. Its task may outlive the Raft core.
    pub(crate) machine_dropped: CancellationToken,
    _watcher: Arc<DropGuard>,
}

/// The parts of its node that a replica needs.
pub(crate) struct Host<'a> {
    pub(crate) config: &'a ClusterSettings,
    pub(crate) storage: &'a Storage,
    pub(crate) network: &'a Network,
    pub(crate) confirmer: &'a Arc<Confirmer>,
    pub(crate) meta: &'a watch::Receiver<Arc<MetaState>>,
}

/// A leader's own view of its leadership, not yet confirmed by a majority.
pub(crate) struct LeadershipView {
    pub(crate) term: u64,
    /// The voter sets that must each confirm it by majority; two during a membership change.
    pub(crate) voters: Vec<BTreeSet<u64>>,
    /// The commit index, once an entry of this term is committed.
    pub(crate) position: Option<u64>,
}

// === impl Role ===

impl Role {
    /// Returns the leader to which this replica redirects callers.
    pub fn leader(self, me: NodeId) -> Option<NodeId> {
        match self {
            Role::Follower { leader } => leader,
            Role::Leader { .. } => Some(me),
        }
    }
}

// === impl LeadershipView ===

impl LeadershipView {
    fn of(state: &RaftState<TypeConfig>, me: u64) -> Option<LeadershipView> {
        let vote = state.vote_ref();
        if !vote.committed || vote.leader_id.voted_for != me {
            return None;
        }
        let term = vote.leader_id.term;
        let committed = state.local_committed();
        let committed = committed.filter(|id| term_of(id.committed_leader_id()) == term);
        let newest = state.membership_state.effective();
        Some(LeadershipView {
            term,
            voters: newest.get_joint_config().clone(),
            position: committed.map(|id| id.index),
        })
    }
}

// === impl Group ===

impl Group {
    pub(crate) async fn open(id: GroupId, machine: Machine, host: Host<'_>) -> io::Result<Group> {
        let mut config = raft_config(&host.config.raft).map_err(io::Error::other)?;
        let storage = host.storage;
        let log = LogStore::new(storage.log.group(id).map_err(io::Error::other)?);
        if let Some(applied) = machine.applied().position {
            log.replace_lost_vote(applied.term, host.config.me(), storage.had_wal)
                .await?;
        }
        let prior_log_end = log.prior_log_end()?;
        config.enable_elect = log.last_log_id()? >= prior_log_end;
        // A failing disk may lose acknowledged entries, and without this its replicas could never catch up. Stale
        // copies of a data folder are refused at startup.
        config.allow_log_reversion = Some(!host.config.trusts_disks);
        let flushed = Flushed::default();
        let state_machine = StateMachine::new(
            machine,
            storage.state.clone(),
            storage.staging.clone(),
            flushed.clone(),
        );
        let machine_dropped = state_machine.dropped.clone();
        let network = host.network;
        let start_check = (id == META_GROUP).then(|| {
            let (me, meta) = (host.config.me(), host.meta.clone());
            StartCheck::new(me, storage.start, network.clone(), meta, log.clone())
        });
        let guard = HistoryGuard::new(id, network.clone(), log.clone(), start_check);
        let deferral = Arc::<Deferral>::default();
        let peers = PeerFactory {
            deferral: deferral.clone(),
            group: id,
            network: host.network.clone(),
            log: log.clone(),
            guard: guard.clone(),
        };
        let raft = Raft::new(
            host.config.me().get(),
            Arc::new(config),
            peers,
            log.clone(),
            state_machine,
        )
        .await
        .map_err(io::Error::other)?;
        let stop = CancellationToken::new();
        let (publish, role) = watch::channel(Role::Follower { leader: None });
        spawn_boxed(watch_role(raft.clone(), publish, stop.clone()));
        Ok(Group {
            id,
            raft,
            role,
            prior_log_end,
            is_trusted: Arc::new(AtomicBool::new(log.is_empty())),
            log,
            guard,
            deferral,
            flushed,
            handed_over: Arc::default(),
            me: host.config.me(),
            confirmer: host.confirmer.clone(),
            machine_dropped,
            _watcher: Arc::new(stop.drop_guard()),
        })
    }

    /// Waits until every write acknowledged before the call is visible to local reads (ReadIndex).
    /// Fails when this replica does not lead.
    pub(crate) async fn read_barrier(&self) -> Result<(), NotLeading> {
        self.read_barrier_with(None).await
    }

    /// Like [`Group::read_barrier`], but asks only `peer` for confirmation if it forms a majority with this replica.
    pub(crate) async fn read_barrier_with(&self, peer: Option<NodeId>) -> Result<(), NotLeading> {
        if SeededBug::StaleRead.is_in() && self.raft.is_leader() {
            return Ok(());
        }
        self.try_read_barrier(peer).await.ok_or_else(|| NotLeading {
            leader: self.known_leader(),
        })
    }

    /// Takes the read index, confirms leadership in the same term, and waits for the index to be applied.
    async fn try_read_barrier(&self, peer: Option<NodeId>) -> Option<()> {
        let view = self.leadership_view().await?;
        let position = match view.position {
            Some(position) => position,
            None => self.first_position(view.term).await?,
        };
        if !self.is_confirmed(&view, peer).await {
            return None;
        }
        self.applied(position).await
    }

    /// Returns whether this replica leads, and has committed an entry of its term. Unlike a read barrier, it does not
    /// wait for an established leader's storage.
    pub(crate) async fn confirm_leadership(&self) -> bool {
        match self.leadership_view().await {
            Some(view) if view.position.is_some() => self.is_confirmed(&view, None).await,
            Some(_) => self.read_barrier().await.is_ok(),
            None => false,
        }
    }

    /// Returns whether a majority of the voters confirms this leadership after the call.
    pub(crate) async fn is_confirmed(&self, view: &LeadershipView, peer: Option<NodeId>) -> bool {
        let claim = Claim {
            group: self.id,
            term: view.term,
        };
        let suffices =
            |peer: &NodeId| is_majority(&view.voters, &BTreeSet::from([self.me.get(), peer.get()]));
        match peer.filter(suffices) {
            Some(peer) => self.confirmer.is_confirmed_by(claim, peer).await,
            None => self.confirmer.is_confirmed(claim, &view.voters).await,
        }
    }

    /// The index of the last entry that this replica has applied.
    pub(crate) fn applied_index(&self) -> Option<u64> {
        let applied = self.raft.metrics().borrow_watched().last_applied;
        applied.map(|applied| applied.index)
    }

    /// Returns this replica's view of its leadership, or `None` if it does not consider itself the leader.
    pub(crate) async fn leadership_view(&self) -> Option<LeadershipView> {
        let me = self.me.get();
        let inspect = move |state: &RaftState<TypeConfig>| LeadershipView::of(state, me);
        self.raft.with_raft_state(inspect).await.ok()?
    }

    /// Waits until the log is applied up to `position`. Returns `None` if the replica has stopped.
    pub(crate) async fn applied(&self, position: u64) -> Option<()> {
        if self.applied_index() >= Some(position) {
            return Some(());
        }
        let wait = self.raft.wait(None);
        let applied = wait.applied_index_at_least(Some(position), "a read barrier");
        applied.await.ok().map(drop)
    }

    /// Returns the index of the first entry of `term`, for a leader that has not committed it yet.
    async fn first_position(&self, term: u64) -> Option<u64> {
        let unconfirmed = LinearizerOption::new(None, true);
        let linearizer = self.raft.get_read_linearizer(unconfirmed).await.ok()?;
        let read = linearizer.read_log_id();
        (term_of(read.committed_leader_id()) == term).then(|| read.index())
    }

    /// Hands leadership to a voter. This leadership ends, whichever voter is elected next.
    pub(crate) async fn hand_over(&self, to: NodeId) -> Result<(), Fatal<TypeConfig>> {
        if let Role::Leader { term } = *self.role.borrow() {
            self.handed_over.fetch_max(term, Ordering::Relaxed);
        }
        // The successor must have the whole log before it can win.
        self.deferral.note_reader(to);
        self.raft.trigger().transfer_leader(to.get()).await
    }

    /// Returns whether a transfer of the leadership of `term` has begun. It may not have completed.
    pub(crate) fn has_handed_over(&self, term: u64) -> bool {
        self.handed_over.load(Ordering::Relaxed) >= term
    }

    /// Returns whether the log has caught up with this replica's earlier, destroyed log.
    ///
    /// Until then the replica must not campaign: a resent log starts with old memberships, in which this node alone may
    /// be a majority.
    pub(crate) fn is_complete(&self) -> bool {
        self.raft.data_metrics().borrow_watched().last_log >= self.prior_log_end
    }

    /// Returns whether the replica has stopped unexpectedly.
    pub(crate) fn has_panicked(&self) -> bool {
        self.role.has_changed().is_err()
    }

    pub(crate) fn known_leader(&self) -> Option<NodeId> {
        let metrics = self.raft.server_metrics();
        metrics.borrow_watched().current_leader.map(NodeId)
    }

    /// Returns the voter sets of the newest membership; there are two during a change. Queries the Raft core, because a
    /// replica that was just opened has published nothing yet.
    pub(crate) async fn voter_sets(&self) -> Vec<BTreeSet<u64>> {
        let inspect = |state: &RaftState<TypeConfig>| {
            state
                .membership_state
                .effective()
                .get_joint_config()
                .clone()
        };
        self.raft.with_raft_state(inspect).await.unwrap_or_default()
    }

    pub(crate) fn may_serve(&self) -> bool {
        self.is_trusted.load(Ordering::Relaxed)
    }

    pub(crate) fn voters(&self) -> Vec<NodeId> {
        self.raft.voter_ids().map(NodeId).collect()
    }

    pub(crate) async fn shutdown(&self) {
        if let Err(error) = self.raft.shutdown().await {
            tracing::warn!(group = self.id.0, %error, "a replica did not stop cleanly");
        }
    }
}

/// The replica is not the confirmed leader of its group.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("this replica does not lead")]
pub struct NotLeading {
    /// The leader, if known.
    pub leader: Option<NodeId>,
}

/// Publishes the role while the replica runs, and a follower without a leader once it stops.
async fn watch_role(raft: Raft, publish: watch::Sender<Role>, stop: CancellationToken) {
    follow_role(raft, &publish, stop).await;
    publish.send_replace(Role::Follower { leader: None });
}

/// Leadership is announced only once an entry of its own term is applied, so the layer above sees
/// everything that earlier leaders acknowledged.
async fn follow_role(raft: Raft, publish: &watch::Sender<Role>, stop: CancellationToken) {
    let mut metrics = raft.server_metrics();
    loop {
        let (leads, term, leader) = {
            let now = metrics.borrow_watched();
            (
                now.state == ServerState::Leader,
                now.vote.leader_id.term,
                now.current_leader,
            )
        };
        let announced = *publish.borrow() == Role::Leader { term };
        if leads && !announced {
            let follower = Role::Follower { leader: None };
            publish.send_if_modified(|role| std::mem::replace(role, follower) != follower);
            tokio::select! {
                () = stop.cancelled() => return,
                is_applied = wait_for_first_apply(&raft, term) => {
                    if !is_applied {
                        // These metrics may not show yet that leadership was lost.
                        tokio::time::sleep(ROLE_RECHECK_DELAY).await;
                        continue;
                    }
                    publish.send_replace(Role::Leader { term });
                }
            }
        } else if !leads {
            let role = Role::Follower {
                leader: leader.map(NodeId),
            };
            publish.send_if_modified(|current| std::mem::replace(current, role) != role);
        }
        tokio::select! {
            () = stop.cancelled() => return,
            changed = metrics.changed() => if changed.is_err() { return },
        }
    }
}

/// Waits until a leader has applied the entry with which its term begins. False when the leadership ends
/// before that.
async fn wait_for_first_apply(raft: &Raft, term: u64) -> bool {
    let mut metrics = raft.metrics();
    loop {
        {
            let now = metrics.borrow_watched();
            if now.state != ServerState::Leader || now.vote.leader_id.term != term {
                return false;
            }
            let applied = now.last_applied.as_ref();
            if applied.is_some_and(|id| term_of(id.committed_leader_id()) == term) {
                return true;
            }
        }
        if metrics.changed().await.is_err() {
            return false;
        }
    }
}

fn raft_config(timings: &RaftTimings) -> Result<Config, openraft::ConfigError> {
    let heartbeat = timings.heartbeat.as_millis() as u64;
    Config {
        cluster_name: "roost".into(),
        // The node's pacemaker sends the heartbeats of all groups.
        enable_tick: false,
        heartbeat_interval: heartbeat,
        heartbeat_min_interval: Some(heartbeat * 4 / 5),
        election_timeout_min: timings.election_min.as_millis() as u64,
        election_timeout_max: timings.election_max.as_millis() as u64,
        // Otherwise a leader that reaches only a minority would keep those nodes out of elections forever.
        quorum_loss_probe_interval: Some(2 * timings.election_max.as_millis() as u64),
        install_snapshot_timeout: 600_000,
        max_payload_entries: 256,
        // `maintenance.rs` purges the log, because it tracks which nodes are down.
        max_in_snapshot_log_to_keep: u64::MAX,
        // Snapshots are taken by the node's flush schedule, one flush for all groups.
        snapshot_policy: openraft::SnapshotPolicy::Never,
        enable_pre_vote: Some(true),
        enable_leader_restore: Some(false),
        ..Default::default()
    }
    .validate()
}
