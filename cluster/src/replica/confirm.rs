//! Confirms leadership with a majority, for linearizable reads.
//!
//! openraft's ReadIndex sends heartbeats for each group. This module uses one dedicated request for all groups instead.
//! A response counts only for reads that began before its request was sent, however late it is read.
//!
//! ```text
//!  readers of all groups ─► claims queued    ─► one request at a time ─► the peer's votes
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

/// How long a peer has to respond.
const CONFIRMATION_TIMEOUT: Duration = Duration::from_millis(1500);
const CLAIM_BYTES: usize = 12;

/// A node's claim to lead a group in a term.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Claim {
    pub(crate) group: GroupId,
    pub(crate) term: u64,
}

/// Confirms this node's claims with its peers.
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
    request_lock: tokio::sync::Mutex<()>,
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

    /// Returns whether a majority, including this node, still voted for this leader and term at some point after the
    /// call. Returns false on timeout.
    pub(crate) async fn is_confirmed(&self, claim: Claim, voters: &[BTreeSet<u64>]) -> bool {
        let others: BTreeSet<u64> = voters.iter().flatten().copied().collect();
        let others = others.into_iter().filter(|id| *id != self.me.get());
        let mut pending: FuturesUnordered<_> = others
            .map(async |id| (id, self.peer(NodeId(id)).confirms(claim).await))
            .collect();
        let mut confirmed = BTreeSet::from([self.me.get()]);
        while !is_majority(voters, &confirmed) {
            match pending.next().await {
                None => return false,
                Some((id, true)) => drop(confirmed.insert(id)),
                Some((_, false)) => {}
            }
        }
        true
    }

    /// Returns whether one peer still voted for this leader and term at some point after the call.
    pub(crate) async fn is_confirmed_by(&self, claim: Claim, peer: NodeId) -> bool {
        self.peer(peer).confirms(claim).await
    }

    fn peer(&self, id: NodeId) -> Arc<Peer> {
        let mut peers = self.peers.lock();
        let peer = peers.entry(id).or_insert_with(|| {
            Arc::new(Peer {
                id,
                network: self.network.clone(),
                request_lock: tokio::sync::Mutex::default(),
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
                round: self.spawn_request(),
            });
            batch.claims.insert(claim);
            batch.round.clone()
        };
        round.await.contains(&claim)
    }

    /// Sends the request from a separate task, so that a dropped or unpolled reader does not block the others.
    fn spawn_request(self: &Arc<Self>) -> Round {
        let pending = tokio::spawn(Arc::clone(self).send_batch());
        async move { Arc::new(pending.await.unwrap_or_default()) }
            .boxed()
            .shared()
    }

    async fn send_batch(self: Arc<Self>) -> BTreeSet<Claim> {
        let _guard = self.request_lock.lock().await;
        // Later claims must wait for the next request.
        let batch = self.next.lock().take();
        let claims = batch.map(|batch| batch.claims);
        let claims = claims.unwrap_or_default();
        let request = encode_claims(&claims);
        let response = self.network.call(
            self.id,
            message_kinds::CONFIRM,
            request,
            CONFIRMATION_TIMEOUT,
        );
        let response = response.await.unwrap_or_default();
        let results = claims.into_iter().zip(response);
        results
            .filter_map(|(claim, confirmation)| (confirmation == 1).then_some(claim))
            .collect()
    }
}

fn encode_claims(claims: &BTreeSet<Claim>) -> Bytes {
    let mut request = BytesMut::with_capacity(claims.len() * CLAIM_BYTES);
    for claim in claims {
        request.put_u32_le(claim.group.0);
        request.put_u64_le(claim.term);
    }
    request.freeze()
}

/// Responds with one byte per claim: 1 if this node's last vote is for that leader and term, otherwise 0.
pub(crate) fn handle_claims(
    server: &RaftServer,
    leader: NodeId,
    mut request: Bytes,
) -> Result<Bytes, Malformed> {
    let mut response = BytesMut::with_capacity(request.len() / CLAIM_BYTES);
    while request.has_remaining() {
        let group = GroupId(request.try_get_u32_le()?);
        let term = request.try_get_u64_le()?;
        response.put_u8(u8::from(server.confirms(group, leader, term)));
    }
    Ok(response.freeze())
}

/// Returns whether `nodes` contains a majority of every voter set.
pub(crate) fn is_majority(voters: &[BTreeSet<u64>], nodes: &BTreeSet<u64>) -> bool {
    !voters.is_empty()
        && voters
            .iter()
            .all(|voters| voters.intersection(nodes).count() * 2 > voters.len())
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
        assert_eq!(
            in_flight.payload,
            encode_claims(&BTreeSet::from([claim(1)]))
        );
        let others = [2, 3, 4, 3].map(confirmation);
        let expected: BTreeSet<Claim> = [2, 3, 4].map(claim).into();
        let peer = confirmer.peer(B);
        let queued = || peer.next.lock().as_ref().map(|next| next.claims.clone());
        while queued() != Some(expected.clone()) {
            tokio::task::yield_now().await;
        }
        in_flight.reply.send(Ok(Bytes::from_static(&[1])));
        assert!(first.await.unwrap());
        let next = b.next_call().await;
        assert_eq!(next.payload, encode_claims(&expected));
        next.reply.send(Ok(Bytes::from_static(&[1, 0, 1])));
        let responses = others.map(async |task| task.await.unwrap());
        let responses = futures::future::join_all(responses).await;
        assert_eq!(responses, [true, false, true, false]);
    }

    #[test]
    fn while_voters_change_a_majority_of_both_is_needed() {
        let set = |ids: &[u64]| ids.iter().copied().collect::<BTreeSet<u64>>();
        let has_majority = |voters: &[&[u64]], nodes: &[u64]| {
            let voters: Vec<_> = voters.iter().map(|ids| set(ids)).collect();
            is_majority(&voters, &set(nodes))
        };
        assert!(has_majority(&[&[1]], &[1]));
        assert!(has_majority(&[&[1, 2, 3]], &[1, 3]));
        assert!(!has_majority(&[&[1, 2, 3]], &[1]));
        assert!(!has_majority(&[&[1, 2]], &[1]), "half is no majority");
        assert!(
            !has_majority(&[&[1, 2, 3]], &[1, 4]),
            "non-voters do not count"
        );
        assert!(!has_majority(&[&[1, 2, 3], &[1, 4, 5]], &[1, 2]));
        assert!(has_majority(&[&[1, 2, 3], &[1, 4, 5]], &[1, 2, 5]));
        assert!(!has_majority(&[], &[1]), "there are no voters");
    }
}
