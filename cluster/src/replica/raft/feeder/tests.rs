use std::ops::Range;

use bytes::Bytes;
use futures::channel::mpsc::{UnboundedReceiver, UnboundedSender, unbounded};
use openraft::EntryPayload;

use super::*;
use crate::replica::raft::deferral::STANDBY_BATCH_ENTRIES;
use crate::replica::raft::encoding::log_id;
use crate::replica::raft::types::{Entry, Proposal, Vote};

const FOLLOWER: NodeId = NodeId(2);
const OTHER: NodeId = NodeId(3);

struct Leader {
    requests: UnboundedSender<Request>,
    deferral: Arc<Deferral>,
    feeder: Feeder<UnboundedReceiver<Request>>,
}

fn request(indexes: Range<u64>, committed: u64, bytes: usize) -> Request {
    let payload = || EntryPayload::Normal(Proposal::Plain(Bytes::from(vec![0; bytes])));
    Request {
        vote: Vote::new_committed(1, 1),
        prev_log_id: Some(log_id(1, indexes.start - 1)),
        entries: indexes
            .map(|index| Entry::new(log_id(1, index), payload()))
            .collect(),
        leader_commit: Some(log_id(1, committed)),
    }
}

impl Leader {
    fn new() -> Self {
        let (requests, input) = unbounded();
        let deferral = Arc::<Deferral>::default();
        let feeder = Feeder::new(input, FOLLOWER, Some(deferral.clone()));
        Self {
            requests,
            deferral,
            feeder,
        }
    }

    /// Returns a leader that has just sent and committed the entries up to 99.
    async fn busy() -> Self {
        let mut leader = Self::new();
        for index in 1..100 {
            leader.push(index..index + 1, index);
            leader.next().await;
        }
        leader
    }

    async fn with_standby() -> Self {
        let leader = Self::busy().await;
        leader.deferral.note_ack(OTHER, 99);
        leader.deferral.note_ack(FOLLOWER, 99);
        leader
    }

    fn push(&self, indexes: Range<u64>, committed: u64) {
        self.push_sized(indexes, committed, 1);
    }

    fn push_sized(&self, indexes: Range<u64>, committed: u64, bytes: usize) {
        let request = request(indexes, committed, bytes);
        self.requests.unbounded_send(request).unwrap();
    }

    /// Returns the next request's entries, its commit index, and its delay on the paused clock.
    async fn next(&mut self) -> (Vec<u64>, u64, Duration) {
        let started = Instant::now();
        let request = self.feeder.next().await.unwrap();
        let indexes = request.entries.iter().map(|entry| entry.log_id().index);
        (
            indexes.collect(),
            request.leader_commit.unwrap().index,
            started.elapsed(),
        )
    }
}

#[tokio::test(start_paused = true)]
async fn a_quiet_stream_delays_only_commit_notices() {
    let mut leader = Leader::new();
    leader.push(2..2, 1);
    leader.push(2..3, 1);
    assert_eq!(leader.next().await, (vec![2], 1, Duration::ZERO));
    leader.push(3..3, 2);
    assert_eq!(leader.next().await, (vec![], 2, COMMIT_NOTICE_DELAY));
}

#[tokio::test(start_paused = true)]
async fn a_busy_follower_without_readers_learns_of_commits_in_batches() {
    let mut leader = Leader::busy().await;
    for index in 100..103 {
        leader.push(index..index + 1, index - 1);
        assert_eq!(leader.next().await, (vec![index], 99, Duration::ZERO));
    }
    leader.push(103..103, 102);
    assert_eq!(leader.next().await, (vec![], 102, MAX_DEFERRAL));
}

#[tokio::test(start_paused = true)]
async fn the_standby_gets_small_entries_together_and_large_ones_at_once() {
    let mut leader = Leader::with_standby().await;
    leader.push(100..101, 99);
    leader.push(101..103, 101);
    assert_eq!(
        leader.next().await,
        (vec![100, 101, 102], 101, MAX_DEFERRAL)
    );
    assert!(leader.deferral.is_standby(FOLLOWER));
    leader.push_sized(103..104, 102, LARGE_REQUEST_BYTES);
    assert_eq!(leader.next().await, (vec![103], 102, Duration::ZERO));
}

#[tokio::test(start_paused = true)]
async fn the_standby_waits_longer_for_entries_that_are_committed() {
    let mut leader = Leader::with_standby().await;
    leader.push(100..101, 99);
    leader.push(101..101, 100);
    assert_eq!(leader.next().await, (vec![100], 100, MAX_STANDBY_DELAY));

    let requests = leader.requests.clone();
    leader.push(101..102, 101);
    let uncommitted = async {
        tokio::time::sleep(MAX_DEFERRAL * 3 / 2).await;
        requests.unbounded_send(request(102..103, 101, 1)).unwrap();
    };
    let (sent, ()) = tokio::join!(biased; leader.next(), uncommitted);
    assert_eq!(sent, (vec![101, 102], 101, 2 * MAX_DEFERRAL));
}

#[tokio::test(start_paused = true)]
async fn entries_for_the_standby_are_delayed_only_once_when_the_other_follower_fails() {
    let mut leader = Leader::with_standby().await;
    leader.push(100..101, 99);
    assert_eq!(leader.next().await, (vec![100], 99, MAX_DEFERRAL));
    for index in 101..400 {
        leader.deferral.note_ack(FOLLOWER, index - 1);
        tokio::time::advance(MAX_DEFERRAL).await;
        leader.push(index..index + 1, index - 1);
        assert_eq!(leader.next().await.2, Duration::ZERO);
    }
}

#[tokio::test(start_paused = true)]
async fn a_reader_releases_held_entries_and_ends_deferral() {
    let mut leader = Leader::with_standby().await;
    let deferral = leader.deferral.clone();
    leader.push(100..101, 99);
    let (sent, ()) = tokio::join!(biased; leader.next(), async { deferral.note_reader(FOLLOWER) });
    assert_eq!(sent, (vec![100], 99, Duration::ZERO));
    leader.push(101..102, 100);
    assert_eq!(leader.next().await, (vec![101], 100, Duration::ZERO));
}

#[tokio::test(start_paused = true)]
async fn the_standby_is_updated_early_when_entries_are_frequent() {
    let mut leader = Leader::with_standby().await;
    let deferral = leader.deferral.clone();
    leader.push(100..101, 99);
    let progress = async { deferral.note_ack(OTHER, 99 + STANDBY_BATCH_ENTRIES) };
    let (sent, ()) = tokio::join!(biased; leader.next(), progress);
    assert_eq!(sent, (vec![100], 99, Duration::ZERO));
    assert!(deferral.is_standby(FOLLOWER));
}
