//! The stored form of outages and elections, and the rules that merge the observations of several nodes.

use std::time::Duration;

use bincode::{Decode, Encode};
use roost_model::history::{Connection, ConnectionEnd};
use roost_model::{DetachReason, Incarnation, NodeId, PartitionId, Timestamp};

const MAX_OUTAGES: usize = 500;
const MAX_ELECTIONS: usize = 500;
/// A starting node links to its peers up to this long before it records its own start.
const STARTUP_TIME: Duration = Duration::from_secs(60);
/// A device may connect to another node this long before its old node is known to be down.
const DETECTION_TIME: Duration = Duration::from_secs(3);

/// The latest outages and elections, the oldest first. Fields are encoded by position: do not reorder them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct ClusterHistory {
    pub outages: Vec<Outage>,
    pub elections: Vec<Election>,
}

/// A period in which a node was down or unreachable.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Outage {
    pub node: NodeId,
    /// The node's incarnation before the outage.
    pub incarnation: Incarnation,
    /// When the outage was first noticed.
    pub from: Timestamp,
    /// Whether a node saw the outage begin. Otherwise it began at an unknown time before `from`.
    pub is_start_known: bool,
    /// `None` while it lasts.
    pub end: Option<(Timestamp, OutageEnd)>,
}

/// How an outage ended. Variants are encoded by position: append only.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub enum OutageEnd {
    /// The same process became reachable again.
    Reconnected,
    Restarted,
    /// The node is no longer a member of the cluster.
    Removed,
}

/// The start of a leader's term.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Election {
    pub at: Timestamp,
    pub partition: PartitionId,
    pub leader: NodeId,
    pub term: u64,
    /// When the new leader last saw the partition with a leader; `None` if it has not since its own start.
    pub last_led_at: Option<Timestamp>,
}

impl ClusterHistory {
    /// Adds an outage, or completes another node's record of it.
    pub(super) fn add_outage(&mut self, seen: &Outage) {
        match self.outages.iter_mut().find(|known| known.is_same(seen)) {
            Some(known) => {
                if !known.is_start_known && (seen.is_start_known || seen.from < known.from) {
                    known.from = seen.from;
                    known.is_start_known = seen.is_start_known;
                }
                // A peer may notice a quick restart only after it is over.
                let end = known.end.or(seen.end);
                known.end = end.map(|(at, end)| (at.max(known.from), end));
            }
            None => self.outages.push(seen.clone()),
        }
    }

    pub(super) fn add_election(&mut self, seen: &Election) {
        if !self.elections.contains(seen) {
            self.elections.push(seen.clone());
        }
    }

    /// Sorts the records, and drops the oldest beyond the limits.
    pub(super) fn trim(&mut self) {
        self.outages
            .sort_by_key(|outage| (outage.from, outage.node));
        self.elections
            .sort_by_key(|election| (election.at, election.partition));
        keep_last(&mut self.outages, MAX_OUTAGES);
        keep_last(&mut self.elections, MAX_ELECTIONS);
    }

    /// Returns when a connection was lost with its node, if that is why it ended.
    ///
    /// A leader learns of such a loss only when the device connects again or the session's grace period ends. It then
    /// records the connection as replaced or expired, at that later time.
    pub fn node_lost_at(&self, connection: &Connection) -> Option<Timestamp> {
        let (ended_at, has_moved) = match connection.end.as_ref()? {
            (at, ConnectionEnd::Replaced(_, node)) => (*at, *node != connection.node),
            (at, ConnectionEnd::Detached(DetachReason::GraceExpired)) => (*at, false),
            (_, ConnectionEnd::Detached(_)) => return None,
        };
        let is_cause = |outage: &&Outage| {
            let noticed_by = if has_moved && outage.is_start_known {
                ended_at.saturating_add(DETECTION_TIME)
            } else {
                ended_at
            };
            let has_survived =
                matches!(outage.end, Some((at, OutageEnd::Reconnected)) if at < ended_at);
            outage.node == connection.node
                && (connection.from..=noticed_by).contains(&outage.from)
                && !has_survived
        };
        let outage = self.outages.iter().find(is_cause)?;
        Some(outage.from.min(ended_at))
    }
}

impl Outage {
    fn until(&self) -> Timestamp {
        self.end.map_or(Timestamp::MAX, |(at, _)| at)
    }

    /// Returns whether two records describe the same outage.
    fn is_same(&self, other: &Outage) -> bool {
        let are_exact = self.is_start_known && other.is_start_known;
        // Only a node's record of its own start is late. An outage that ended otherwise is over at its end.
        let is_restart = |outage: &Outage| matches!(outage.end, Some((_, OutageEnd::Restarted)));
        let has_restart = is_restart(self) || is_restart(other);
        let tolerance = if !are_exact && has_restart && self.incarnation == other.incarnation {
            STARTUP_TIME
        } else {
            Duration::ZERO
        };
        // One outage cannot end both with and without a restart.
        let ends = self.end.zip(other.end);
        self.node == other.node
            && ends.is_none_or(|((_, one), (_, another))| one == another)
            && self.from <= other.until().saturating_add(tolerance)
            && other.from <= self.until().saturating_add(tolerance)
    }
}

pub(super) fn keep_last<T>(items: &mut Vec<T>, count: usize) {
    items.drain(..items.len().saturating_sub(count));
}
