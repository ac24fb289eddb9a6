//! A topic as one broker describes it, and which of two descriptions is older.

use std::collections::BTreeMap;

use super::error::Code;
use crate::dial::Server;

#[derive(Debug, Clone, Default)]
pub(super) struct Topic {
    pub(super) code: Code,
    pub(super) identity: TopicIdentity,
    /// The advertised addresses of the cluster's live brokers, by id.
    pub(super) brokers: BTreeMap<i32, Server>,
    pub(super) partitions: BTreeMap<i32, Partition>,
    /// Whether the user has the right Write, if the broker says so.
    pub(super) may_write: Option<bool>,
}

#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Partition {
    /// The leader's id, or -1 if there is none.
    pub(super) leader: i32,
    /// Grows with each election. It is -1 if the broker does not send it.
    pub(super) leader_epoch: i32,
    pub(super) replicas: usize,
    pub(super) in_sync_replicas: usize,
}

/// Tells a topic from an earlier one of the same name. What an old broker does not send is empty.
#[derive(Debug, Clone, Default)]
pub(super) struct TopicIdentity {
    pub(super) cluster: String,
    pub(super) topic: [u8; 16],
}

impl Topic {
    /// Returns whether this description seems to precede `other`. So does that of a recreated topic without an id.
    pub(super) fn is_older_than(&self, other: &Self) -> bool {
        let is_behind = self.lacks_change_of(other);
        if is_behind != other.lacks_change_of(self) && !self.identity.contradicts(&other.identity) {
            return is_behind;
        }
        // The epochs do not decide. But a fenced broker still lists itself, and the others do not.
        self.brokers.len() > other.brokers.len()
            && other.brokers.keys().all(|id| self.brokers.contains_key(id))
    }

    /// Returns whether `other` has an added partition or a later election.
    fn lacks_change_of(&self, other: &Self) -> bool {
        other.partitions.iter().any(|(index, theirs)| {
            let ours = self.partitions.get(index);
            ours.is_none_or(|ours| (0..theirs.leader_epoch).contains(&ours.leader_epoch))
        })
    }
}

impl TopicIdentity {
    /// Returns whether an id that both have is different. Brokers of mixed versions do not all send the same ids.
    pub(super) fn contradicts(&self, other: &Self) -> bool {
        let has_clusters = !self.cluster.is_empty() && !other.cluster.is_empty();
        let has_topics = self.topic != [0; 16] && other.topic != [0; 16];
        (has_clusters && self.cluster != other.cluster) || (has_topics && self.topic != other.topic)
    }
}
