//! Whether a leader still leads, which a read must know before it answers.
//!
//! The read index of openraft goes by the times at which requests were sent that followers have answered.
//! It takes the answer to one request for the answer to the next one, too, when that one carries no
//! entries. A process that stood still finds old answers in its sockets when it goes on: with one of them and
//! a new, empty request it confirmed a leadership that was long over, and its readers saw the past. So
//! followers are asked here, for nothing else. An answer counts for the reads that began before the question was
//! sent, whenever the answer is read.
//!
//! ```text
//!  readers of all groups ─► claims that wait ─► one question at a time ─► the peer's votes
//!                           for a peer          with all of them
//! ```
//!
//! A query that reads all partitions costs a node one question to each peer, not one for each partition.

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

/// The claims that the peer stands by.
type Round = Shared<BoxFuture<'static, Arc<BTreeSet<Claim>>>>;

#[derive(Debug)]
struct Peer {
    id: NodeId,
    network: Network,
    /// One question is under way at a time.
    turn: tokio::sync::Mutex<()>,
    /// The question that is sent next.
    next: Mutex<Option<Gathering>>,
}

#[derive(Debug)]
struct Gathering {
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

    /// Whether a majority of the voters, this node among them, had voted in no later term at some moment
    /// after the call. False, too, when no majority says so in time.
    pub(crate) async fn is_confirmed(&self, claim: Claim, voters: &[BTreeSet<u64>]) -> bool {
        let others: BTreeSet<u64> = voters.iter().flatten().copied().collect();
        let others = others.into_iter().filter(|id| *id != self.me.get());
        let mut asking: FuturesUnordered<_> = others
            .map(async |id| (id, self.peer(NodeId(id)).confirms(claim).await))
            .collect();
        let mut loyal = BTreeSet::from([self.me.get()]);
        while !is_majority(voters, &loyal) {
            match asking.next().await {
                None => return false,
                Some((id, true)) => drop(loyal.insert(id)),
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
            let gathering = next.get_or_insert_with(|| Gathering {
                claims: BTreeSet::new(),
                round: self.begin(),
            });
            gathering.claims.insert(claim);
            gathering.round.clone()
        };
        round.await.contains(&claim)
    }

    /// Asks in a task of its own, so that a reader that is dropped or not polled holds up no other one.
    fn begin(self: &Arc<Self>) -> Round {
        let asking = tokio::spawn(Arc::clone(self).ask());
        async move { Arc::new(asking.await.unwrap_or_default()) }
            .boxed()
            .shared()
    }

    async fn ask(self: Arc<Self>) -> BTreeSet<Claim> {
        let _turn = self.turn.lock().await;
        // Claims from now on are later than this question, and wait for the next one.
        let gathering = self.next.lock().take();
        let claims = gathering.map(|gathering| gathering.claims);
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
            .filter_map(|(claim, stands)| (stands == 1).then_some(claim))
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

/// Whether `some` are a majority of the voters: of the old and of the new ones while they change.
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
    async fn claims_that_wait_are_asked_for_together_and_answered_each() {
        let (_net, a, mut b) = pair(options(), options()).await;
        let confirmer = Arc::new(Confirmer::new(a.network.clone(), A));
        let stands = |group: u32| {
            let confirmer = Arc::clone(&confirmer);
            let voters = [BTreeSet::from([1, 2, 3])];
            tokio::spawn(async move { confirmer.is_confirmed(claim(group), &voters).await })
        };
        let first = stands(1);
        let under_way = b.next_call().await;
        assert_eq!(under_way.payload, question(&BTreeSet::from([claim(1)])));
        let others = [2, 3, 4, 3].map(stands);
        let together: BTreeSet<Claim> = [2, 3, 4].map(claim).into();
        let peer = confirmer.peer(B);
        let waits = || peer.next.lock().as_ref().map(|next| next.claims.clone());
        while waits() != Some(together.clone()) {
            tokio::task::yield_now().await;
        }
        under_way.reply.send(Ok(Bytes::from_static(&[1])));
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
