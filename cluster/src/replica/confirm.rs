//! Confirms leadership with a majority, for linearizable reads.
//!
//! openraft's ReadIndex relies on the send times of acknowledged requests, and credits one response to the next request
//! too if that carries no entries. A process that resumed after a pause could thus confirm an expired leadership from
//! an old response in its socket, and serve stale reads. This module uses a dedicated request instead. A response
//! counts only for reads that began before its request was sent, however late it is read.
//!
//! ```text
//!  readers of all groups ─► claims that wait ─► one question at a time ─► the peer's votes
//!                           for a peer          with all of them
//! ```
//!
//! Claims are batched, so a query over all partitions costs one request per peer.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use futures::FutureExt as _;
use futures::StreamExt as _;
use futures::future::{BoxFuture, Shared};
use futures::stream::FuturesUnordered;
use parking_lot::Mutex;
use roost_engine::GroupId;
use roost_model::NodeId;

use crate::net::message_kinds;
use crate::net::rpc::Network;
use crate::replica::raft::encoding::Malformed;
use crate::replica::raft::server::RaftServer;

/// How long a peer has to answer.
const CONFIRMATION_TIMEOUT: Duration = Duration::from_millis(1500);
const CLAIM_BYTES: usize = 12;

/// A node's claim to lead a group in a term.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Claim {
    pub(crate) group: GroupId,
    pub(crate) term: u64,
}

/// Asks the other nodes about this node's claims.
#[derive(Debug)]
pub(crate) struct Confirmer {
    network: Network,
    me: NodeId,
    peers: Mutex<HashMap<NodeId, Arc<Peer>>>,
}

/// A request that resolves to the claims that the peer confirms.
type Round = Shared<BoxFuture<'static, Arc<BTreeSet<Claim>>>>;

#[derive(Debug)]
struct Peer {
    id: NodeId,
    network: Network,
    /// Allows one request in flight at a time.
    turn: tokio::sync::Mutex<()>,
    /// The claims batched for the next request.
    next: Mutex<Option<PendingBatch>>,
}

#[derive(Debug)]
struct PendingBatch {
    claims: BTreeSet<Claim>,
    round: Round,
}

// === impl Confirmer ===

impl Confirmer {
    pub(crate) fn new(network: Network, me: NodeId) -> Confirmer {
        Confirmer {
            network,
            me,
            peers: Mutex::default(),
        }
    }

    /// Returns whether a majority, including this node, had not voted in a later term at some point after the call.
    /// Returns false on timeout.
    pub(crate) async fn is_confirmed(&self, claim: Claim, voters: &[BTreeSet<u64>]) -> bool {
        let others: BTreeSet<u64> = voters.iter().flatten().copied().collect();
        let others = others.into_iter().filter(|id| *id != self.me.get());
        let mut asking: FuturesUnordered<_> = others
            .map(async |id| (id, self.peer(NodeId(id)).confirms(claim).await))
            .collect();
        let mut confirmed = BTreeSet::from([self.me.get()]);
        while !is_majority(voters, &confirmed) {
            match asking.next().await {
                None => return false,
                Some((id, true)) => drop(confirmed.insert(id)),
                Some((_, false)) => {}
            }
        }
        true
    }

    fn peer(&self, id: NodeId) -> Arc<Peer> {
        let mut peers = self.peers.lock();
        let peer = peers.entry(id).or_insert_with(|| {
            Arc::new(Peer {
                id,
                network: self.network.clone(),
                turn: tokio::sync::Mutex::default(),
                next: Mutex::default(),
            })
        });
        Arc::clone(peer)
    }
}

// === impl Peer ===

impl Peer {
    async fn confirms(self: Arc<Self>, claim: Claim) -> bool {
        let round = {
            let mut next = self.next.lock();
            let batch = next.get_or_insert_with(|| PendingBatch {
                claims: BTreeSet::new(),
                round: self.begin(),
            });
            batch.claims.insert(claim);
            batch.round.clone()
        };
        round.await.contains(&claim)
    }

    /// Sends the request from a separate task, so that a dropped or unpolled reader does not block the others.
    fn begin(self: &Arc<Self>) -> Round {
        let asking = tokio::spawn(Arc::clone(self).ask());
        async move { Arc::new(asking.await.unwrap_or_default()) }
            .boxed()
            .shared()
    }

    async fn ask(self: Arc<Self>) -> BTreeSet<Claim> {
        let _turn = self.turn.lock().await;
        // Later claims must wait for the next request.
        let batch = self.next.lock().take();
        let claims = batch.map(|batch| batch.claims);
        let claims = claims.unwrap_or_default();
        let question = question(&claims);
        let answer = self.network.call(
            self.id,
            message_kinds::CONFIRM,
            question,
            CONFIRMATION_TIMEOUT,
        );
        let answer = answer.await.unwrap_or_default();
        let answered = claims.into_iter().zip(answer);
        answered
            .filter_map(|(claim, confirmation)| (confirmation == 1).then_some(claim))
            .collect()
    }
}

fn question(claims: &BTreeSet<Claim>) -> Bytes {
    let mut question = BytesMut::with_capacity(claims.len() * CLAIM_BYTES);
    for claim in claims {
        question.put_u32_le(claim.group.0);
        question.put_u64_le(claim.term);
    }
    question.freeze()
}

/// Answers a leader: for each of its claims 1 if this node has voted in no later term, else 0.
pub(crate) fn answer_claims(
    server: &RaftServer,
    leader: NodeId,
    mut question: Bytes,
) -> Result<Bytes, Malformed> {
    let mut answer = BytesMut::with_capacity(question.len() / CLAIM_BYTES);
    while question.has_remaining() {
        let group = GroupId(question.try_get_u32_le()?);
        let term = question.try_get_u64_le()?;
        answer.put_u8(u8::from(server.confirms(group, leader, term)));
    }
    Ok(answer.freeze())
}

/// Returns whether `some` contains a majority of every voter set.
pub(crate) fn is_majority(voters: &[BTreeSet<u64>], some: &BTreeSet<u64>) -> bool {
    !voters.is_empty()
        && voters
            .iter()
            .all(|voters| voters.intersection(some).count() * 2 > voters.len())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::net::rpc::tests::{A, B, options, pair};

    fn claim(group: u32) -> Claim {
        Claim {
            group: GroupId(group),
            term: 5,
        }
    }

    #[tokio::test]
    async fn pending_claims_are_batched_and_confirmed_individually() {
        let (_net, a, mut b) = pair(options(), options()).await;
        let confirmer = Arc::new(Confirmer::new(a.network.clone(), A));
        let confirmation = |group: u32| {
            let confirmer = Arc::clone(&confirmer);
            let voters = [BTreeSet::from([1, 2, 3])];
            tokio::spawn(async move { confirmer.is_confirmed(claim(group), &voters).await })
        };
        let first = confirmation(1);
        let in_flight = b.next_call().await;
        assert_eq!(in_flight.payload, question(&BTreeSet::from([claim(1)])));
        let others = [2, 3, 4, 3].map(confirmation);
        let together: BTreeSet<Claim> = [2, 3, 4].map(claim).into();
        let peer = confirmer.peer(B);
        let waits = || peer.next.lock().as_ref().map(|next| next.claims.clone());
        while waits() != Some(together.clone()) {
            tokio::task::yield_now().await;
        }
        in_flight.reply.send(Ok(Bytes::from_static(&[1])));
        assert!(first.await.unwrap());
        let next = b.next_call().await;
        assert_eq!(next.payload, question(&together));
        next.reply.send(Ok(Bytes::from_static(&[1, 0, 1])));
        let answers = others.map(async |one| one.await.unwrap());
        let answers = futures::future::join_all(answers).await;
        assert_eq!(answers, [true, false, true, false]);
    }

    #[test]
    fn while_voters_change_a_majority_of_both_is_needed() {
        let set = |ids: &[u64]| ids.iter().copied().collect::<BTreeSet<u64>>();
        let of = |voters: &[&[u64]], some: &[u64]| {
            let voters: Vec<_> = voters.iter().map(|ids| set(ids)).collect();
            is_majority(&voters, &set(some))
        };
        assert!(of(&[&[1]], &[1]));
        assert!(of(&[&[1, 2, 3]], &[1, 3]));
        assert!(!of(&[&[1, 2, 3]], &[1]));
        assert!(!of(&[&[1, 2]], &[1]), "half is no majority");
        assert!(
            !of(&[&[1, 2, 3]], &[1, 4]),
            "who does not vote does not count"
        );
        assert!(!of(&[&[1, 2, 3], &[1, 4, 5]], &[1, 2]));
        assert!(of(&[&[1, 2, 3], &[1, 4, 5]], &[1, 2, 5]));
        assert!(!of(&[], &[1]), "nobody votes yet");
    }
}
