//! Shared subscriptions: each partition is leased to one member, which preserves the order of each publisher's
//! messages.
//!
//! The state of a group is one entry in a partition. Each member updates it once a second by compare-and-set: it
//! renews its leases, stores its cursors, and takes or releases partitions.

mod group;
mod reader;
mod stored;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use roost_edge::{Edge, Refusal};
use roost_model::{Identity, PartitionId, Timestamp};
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout};

use self::group::{Assignment, LEASE_DURATION, Member, Report};
use self::reader::PartitionReader;
pub(crate) use self::reader::{AckHandle, SharedMessage};
pub(crate) use self::stored::StoredGroup;
use crate::filter::Filter;

const RENEWAL_INTERVAL: Duration = Duration::from_secs(1);
/// The first byte of a group's key.
pub(crate) const GROUP_TAG: u8 = roost_model::quota::SHARED_GROUP_TAG;

/// A connection's membership in a shared subscription. Dropping it ends the membership.
#[derive(Debug)]
pub(crate) struct Membership {
    /// Signals the member to leave, with its session expiry.
    leave: oneshot::Sender<Duration>,
    task: JoinHandle<()>,
}

/// A request to join a shared subscription.
#[derive(Debug)]
pub(crate) struct Join {
    /// The subscription's full name, `$share/NAME/FILTER`.
    pub(crate) name: Arc<str>,
    pub(crate) filter: Filter,
    pub(crate) identity: Identity,
    pub(crate) epoch: u64,
    pub(crate) session_expiry: Duration,
    pub(crate) messages: mpsc::Sender<SharedMessage>,
}

struct MemberTask {
    edge: Edge,
    join: Arc<Join>,
    member: Member,
    /// Each partition's end offset when the member joined.
    start_offsets: Vec<u64>,
    readers: BTreeMap<usize, PartitionReader>,
}

impl Membership {
    /// Joins a group. A new group starts reading at the offsets `ends`. Must run on the hub's runtime.
    pub(crate) async fn join(edge: Edge, join: Join, ends: &[u64]) -> Result<Self, Refusal> {
        let member = Member {
            name: join.identity.to_string(),
            epoch: join.epoch,
            session_expiry: join.session_expiry,
        };
        let joined = StoredGroup::update(edge.client(), &join.name, |group, now| {
            group.join(&member, ends, now);
        });
        joined.await?;
        let member_task = MemberTask {
            edge,
            join: Arc::new(join),
            member,
            start_offsets: ends.to_vec(),
            readers: BTreeMap::new(),
        };
        let (leave, leave_rx) = oneshot::channel();
        let task = member_task.spawn(leave_rx);
        Ok(Self { leave, task })
    }

    /// Releases the member's partitions. The group keeps its cursors for `session_expiry` at least.
    pub(crate) async fn leave(self, session_expiry: Duration) {
        let _ = self.leave.send(session_expiry);
        let _ = self.task.await;
    }
}

impl MemberTask {
    /// Not part of [`Membership::join`], which is compiled in each crate that awaits it.
    fn spawn(self, leave_rx: oneshot::Receiver<Duration>) -> JoinHandle<()> {
        tokio::spawn(self.run(leave_rx))
    }

    async fn run(mut self, mut leave_rx: oneshot::Receiver<Duration>) {
        let mut renewed_at = Instant::now();
        let expiry = loop {
            let started_at = Instant::now();
            match timeout(LEASE_DURATION / 2, self.renew()).await {
                Ok(Ok(())) => renewed_at = started_at,
                // The leases may expire soon, so stop reading.
                _ if renewed_at.elapsed() >= LEASE_DURATION / 2 => self.readers.clear(),
                _ => {}
            }
            tokio::select! {
                biased;
                expiry = &mut leave_rx => break expiry.unwrap_or(self.member.session_expiry),
                () = sleep(RENEWAL_INTERVAL) => {}
            }
        };
        self.member.session_expiry = expiry;
        let reports = self.reports();
        self.readers.clear();
        if let Err(error) = leave(&self.edge, &self.join.name, &self.member, &reports).await {
            tracing::debug!(%error, "cannot leave a shared subscription; its leases will expire");
        }
    }

    fn reports(&self) -> Vec<Report> {
        self.readers.values().map(PartitionReader::report).collect()
    }

    async fn renew(&mut self) -> Result<(), Refusal> {
        let reports = self.reports();
        let renewed = StoredGroup::update(self.edge.client(), &self.join.name, |group, now| {
            if group.has_no_cursors() {
                // The group was removed while this member could not reach the partition.
                group.join(&self.member, &self.start_offsets, now);
            }
            group.renew(&self.member, &reports, now)
        });
        let assignments: Vec<Assignment> = renewed.await?;
        for released in reports.iter().filter(|report| report.releases) {
            self.readers.remove(&released.partition);
        }
        self.readers.retain(|partition, _| {
            assignments
                .iter()
                .any(|assignment| assignment.partition == *partition)
        });
        for assignment in assignments {
            let reader = self.readers.entry(assignment.partition).or_insert_with(|| {
                let partition = PartitionId(assignment.partition as u16);
                PartitionReader::start(self.edge.client(), &self.join, partition, assignment.cursor)
            });
            if assignment.is_surplus {
                reader.stop();
            }
        }
        Ok(())
    }
}

/// Removes a disconnected session from a group.
pub(crate) async fn forget(
    edge: &Edge,
    name: &str,
    identity: &Identity,
    epoch: u64,
) -> Result<(), Refusal> {
    let member = Member {
        name: identity.to_string(),
        epoch,
        session_expiry: Duration::ZERO,
    };
    leave(edge, name, &member, &[]).await
}

async fn leave(
    edge: &Edge,
    name: &str,
    member: &Member,
    reports: &[Report],
) -> Result<(), Refusal> {
    let left = StoredGroup::update(edge.client(), name, |group, now| {
        group.leave(member, reports, now);
    });
    left.await
}

/// Returns `true` if `value` encodes a group whose sessions have all expired.
pub(crate) fn is_expired(value: &[u8], now: Timestamp) -> bool {
    StoredGroup::from_bytes(value).is_ok_and(|stored| stored.group.is_expired(now))
}
