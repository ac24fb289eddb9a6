//! Fast failover: starts an election as soon as the link to a leader breaks.
//!
//! A killed process closes its connections, so its peers detect it at once. Raft alone would wait for the leader's
//! lease to expire. Instead a replica that lost the link asks the other voters whether they lost it too; when a
//! majority did, it campaigns, and those voters do not honour the dead leader's lease. A single broken link between two
//! live nodes triggers no election.
//!
//! Because an election can thus happen during a lease, reads never rely on the lease and always use ReadIndex.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use openraft::RaftState;
use openraft::async_runtime::watch::WatchReceiver as _;
use roost_engine::GroupId;
use roost_model::NodeId;

use crate::net::message_kinds;
use crate::net::rpc::LinkEvent;
use crate::replica::group::Group;
use crate::replica::raft::encoding::Malformed;
use crate::replica::raft::types::{TypeConfig, Vote};
use crate::shared::Shared;
use crate::spawn::spawn_boxed;

/// Maximum rounds of asking the other voters whether they lost the link too.
const QUERY_ROUNDS: usize = 15;
const QUERY_INTERVAL: Duration = Duration::from_millis(20);
const QUERY_TIMEOUT: Duration = Duration::from_millis(200);
/// The delay between successive candidates' campaigns.
const CAMPAIGN_STAGGER: Duration = Duration::from_millis(150);
/// Rounds in which a node campaigns, or waits for another candidate, before it falls back to Raft's election timeout.
const CAMPAIGN_ROUNDS: usize = 6;

/// The [`Candidacy`] of each of one node's replicas.
type Candidacies = HashMap<GroupId, Candidacy>;

/// A replica's log end and vote, used to order candidates. Only a hint, as it may have changed meanwhile: the vote
/// itself compares logs and terms.
#[derive(Debug, Clone, Copy)]
struct Candidacy {
    /// Index after the last log entry.
    end: u64,
    ballot: Ballot,
}

/// A replica's last vote, given in an election or by following a leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Ballot {
    term: u64,
    candidate: NodeId,
}

/// Watches the node's links for as long as the cluster runs.
pub(crate) async fn watch_links(shared: Arc<Shared>) {
    let mut events = shared.network.link_events();
    loop {
        match events.recv().await {
            Ok(LinkEvent::Down(node)) => {
                spawn_boxed(on_link_down(shared.clone(), node));
            }
            Ok(LinkEvent::Up(_)) => {}
            // Any link may have broken in the events that were missed.
            Err(tokio::sync::broadcast::error::RecvError::Lagged(_)) => {
                let meta = shared.meta_state();
                for node in meta.nodes.keys().filter(|node| !shared.reaches(**node)) {
                    spawn_boxed(on_link_down(shared.clone(), *node));
                }
            }
            Err(tokio::sync::broadcast::error::RecvError::Closed) => return,
        }
    }
}

async fn on_link_down(shared: Arc<Shared>, lost: NodeId) {
    let orphaned: Vec<Group> = shared
        .groups()
        .into_iter()
        // Include leaderless groups: the lost node may have been a candidate.
        .filter(|group| group.known_leader().is_none_or(|leader| leader == lost))
        .collect();
    if orphaned.is_empty() {
        return;
    }
    tracing::warn!(node = %lost, groups = orphaned.len(), "lost the link to a leader");
    let mut others: BTreeSet<NodeId> = orphaned.iter().flat_map(Group::voters).collect();
    others.remove(&shared.me);
    others.remove(&lost);
    let mut confirmed: BTreeMap<NodeId, Candidacies> = BTreeMap::new();
    let mut waiting: HashMap<_, _> = orphaned
        .into_iter()
        .map(|group| (group.id, group))
        .collect();
    for _ in 0..QUERY_ROUNDS {
        if shared.network.is_up(lost) {
            return;
        }
        let unconfirmed = others
            .iter()
            .copied()
            .filter(|node| !confirmed.contains_key(node));
        let responses = query_lost_link(&shared, lost, unconfirmed.collect()).await;
        confirmed.extend(responses);
        waiting.retain(|_, group| {
            let agreed = majority_lost(group, shared.me, &confirmed);
            if agreed {
                let candidacies = candidacies_of(group.id, &confirmed);
                spawn_boxed(campaign(shared.clone(), group.clone(), lost, candidacies));
            }
            !agreed
        });
        if waiting.is_empty() {
            return;
        }
        tokio::time::sleep(QUERY_INTERVAL).await;
    }
}

/// Whether a majority of a group's voters, this node among them, has lost its link to a node.
pub(crate) async fn is_lost_by_majority(shared: &Shared, group: &Group, lost: NodeId) -> bool {
    let mut others = group.voters();
    others.retain(|node| *node != shared.me && *node != lost);
    let confirmed = query_lost_link(shared, lost, others).await;
    !shared.reaches(lost) && majority_lost(group, shared.me, &confirmed.into_iter().collect())
}

fn majority_lost(group: &Group, me: NodeId, confirmed: &BTreeMap<NodeId, Candidacies>) -> bool {
    let voters = group.voters();
    let lost = voters
        .iter()
        .filter(|node| **node == me || confirmed.contains_key(node))
        .count();
    voters.contains(&me) && lost * 2 > voters.len()
}

/// Returns each responding node's candidacy for `group`.
fn candidacies_of(
    group: GroupId,
    confirmed: &BTreeMap<NodeId, Candidacies>,
) -> BTreeMap<NodeId, Candidacy> {
    confirmed
        .iter()
        .filter_map(|(node, candidacies)| Some((*node, *candidacies.get(&group)?)))
        .collect()
}

/// Asks `others` whether they lost their link to `lost`. Returns the candidacies of those that did.
async fn query_lost_link(
    shared: &Shared,
    lost: NodeId,
    others: Vec<NodeId>,
) -> Vec<(NodeId, Candidacies)> {
    let request = Bytes::copy_from_slice(&lost.get().to_le_bytes());
    let responses: FuturesUnordered<_> = others
        .into_iter()
        .map(|node| {
            let call = shared.network.call(
                node,
                message_kinds::LOST_LINK,
                request.clone(),
                QUERY_TIMEOUT,
            );
            async move { (node, call.await) }
        })
        .collect();
    responses
        .filter_map(|(node, response)| async move {
            let candidacies = decode_response(response.ok()?).ok().flatten()?;
            Some((node, candidacies))
        })
        .collect()
        .await
}

/// Handles `LOST_LINK`. Responds `[0]` if the link is up, otherwise `[1]` followed by
/// `[id u32][end u64][term u64][candidate u64]` for each group.
pub(crate) fn handle_lost_link(shared: &Shared, mut request: Bytes) -> Result<Bytes, Malformed> {
    let lost = NodeId(request.try_get_u64_le()?);
    let mut out = BytesMut::new();
    if shared.network.is_up(lost) {
        out.put_u8(0);
        return Ok(out.freeze());
    }
    out.put_u8(1);
    for group in shared.groups() {
        let candidacy = Candidacy::of(&group);
        out.put_u32_le(group.id.0);
        out.put_u64_le(candidacy.end);
        out.put_u64_le(candidacy.ballot.term);
        out.put_u64_le(candidacy.ballot.candidate.get());
    }
    Ok(out.freeze())
}

fn decode_response(mut response: Bytes) -> Result<Option<Candidacies>, Malformed> {
    if response.try_get_u8()? == 0 {
        return Ok(None);
    }
    let mut candidacies = Candidacies::new();
    while !response.is_empty() {
        let group = GroupId(response.try_get_u32_le()?);
        let candidacy = Candidacy {
            end: response.try_get_u64_le()?,
            ballot: Ballot {
                term: response.try_get_u64_le()?,
                candidate: NodeId(response.try_get_u64_le()?),
            },
        };
        candidacies.insert(group, candidacy);
    }
    Ok(Some(candidacies))
}

/// Campaigns when it is this node's turn. The replica with the longest log goes first, as only that
/// one is sure to win; among equals the order differs from group to group, so leaders spread.
async fn campaign(
    shared: Arc<Shared>,
    group: Group,
    lost: NodeId,
    mut candidacies: BTreeMap<NodeId, Candidacy>,
) {
    if !group.is_complete() {
        return;
    }
    let voted = candidacies.values().map(|candidacy| candidacy.ballot).max();
    candidacies.insert(shared.me, Candidacy::of(&group));
    let mut candidates: Vec<NodeId> = group.voters();
    candidates.retain(|voter| *voter != lost && candidacies.contains_key(voter));
    candidates.sort_unstable();
    if !candidates.is_empty() {
        let first = group.id.0 as usize % candidates.len();
        candidates.rotate_left(first);
    }
    // The sort is stable, so ties keep the rotated order.
    candidates.sort_by_key(|node| {
        std::cmp::Reverse(candidacies.get(node).map(|candidacy| candidacy.end))
    });
    let rank = candidates
        .iter()
        .position(|node| *node == shared.me)
        .unwrap_or(candidates.len());
    tokio::time::sleep(CAMPAIGN_STAGGER * rank as u32).await;
    let mut yielded_term = 0;
    for _ in 0..CAMPAIGN_ROUNDS {
        // Another node may lead by now.
        if group.known_leader().is_some_and(|leader| leader != lost) {
            return;
        }
        let Some(ballot) = Ballot::of(&group).await else {
            return; // the replica has stopped
        };
        let latest = voted.map_or(ballot, |voted| voted.max(ballot));
        if latest.term > yielded_term && is_election_pending(&shared, lost, latest) {
            yielded_term = latest.term;
        } else if let Err(error) = group.raft.trigger().elect(false).await {
            return tracing::warn!(group = group.id.0, %error, "cannot campaign");
        }
        tokio::time::sleep(CAMPAIGN_STAGGER * candidates.len().max(1) as u32).await;
    }
}

/// Returns whether the vote is for a live candidate, possibly this node. Another campaign would depose that candidate
/// just as it wins, so it gets one round to finish. An election may be pending because a stopping node transfers
/// leadership before its links break, and votes take time to reach the disk.
fn is_election_pending(shared: &Shared, lost: NodeId, Ballot { candidate, .. }: Ballot) -> bool {
    candidate != lost && (candidate == shared.me || shared.network.is_up(candidate))
}

// === impl Candidacy ===

impl Candidacy {
    /// Reads the candidacy from the replica's latest metrics.
    fn of(group: &Group) -> Candidacy {
        let metrics = group.raft.metrics();
        let metrics = metrics.borrow_watched();
        Candidacy {
            end: metrics.last_log_index.map_or(0, |index| index + 1),
            ballot: Ballot::from(&metrics.vote),
        }
    }
}

// === impl Ballot ===

impl Ballot {
    /// Returns the replica's vote after its pending writes, or `None` if it has stopped.
    async fn of(group: &Group) -> Option<Ballot> {
        let read_vote = |state: &RaftState<TypeConfig>| Ballot::from(state.vote_ref());
        group.raft.with_raft_state(read_vote).await.ok()
    }
}

impl From<&Vote> for Ballot {
    fn from(vote: &Vote) -> Ballot {
        Ballot {
            term: vote.leader_id.term,
            candidate: NodeId(vote.leader_id.voted_for),
        }
    }
}
