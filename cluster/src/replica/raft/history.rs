//! Detects whether two logs of a group have diverged.
//!
//! Raft assumes that no voter loses acknowledged entries. A machine that is rolled back does, and with one more
//! voter it forms a majority that commits other entries in the place of the lost ones. Raft does not notice:
//! openraft assumes that every entry at or below its commit index matches, and the second history may even use the same
//! terms again. So replicas exchange the ids *and checksums* of a few entries. If two logs have the same command at the
//! same position, it came from the same leader, so all earlier entries match too.

use std::io;

use bincode::{Decode, Encode};
use openraft::EntryPayload;
use openraft::entry::RaftEntry as _;
use roost_partition::Position;

use super::encoding::{entry_bytes, position};
use super::log_store::LogStore;

/// Maximum entries per sample. A sample reaches back to the last command, because blank entries look the same even in
/// logs that have diverged.
const SAMPLED_ENTRIES: usize = 8;

/// A sample of one replica's log: its last committed entries, and its last entries overall.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct History {
    samples: Vec<SampledEntry>,
    /// The term of the replica's vote. It is read after the sampled entries, so none of them was committed in a later
    /// term.
    term: u64,
    /// The elected leader of that term, if known.
    leader: Option<u64>,
    /// The index of its last purged entry.
    purged: Option<u64>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
struct SampledEntry {
    at: Position,
    /// None for an entry that was purged.
    checksum: Option<u32>,
    is_committed: bool,
}

impl History {
    pub(crate) fn of(log: &LogStore) -> io::Result<History> {
        let committed = committed(log)?;
        let is_committed = |at: Position| committed.is_some_and(|end| at.index <= end.index);
        let mut samples = Vec::from_iter(committed.map(|at| SampledEntry {
            at,
            checksum: None,
            is_committed: true,
        }));
        let last = log
            .last_index()
            .filter(|last| committed.is_none_or(|end| end.index < *last));
        for end in committed.map(|at| at.index).into_iter().chain(last) {
            for index in (1..=end).rev().take(SAMPLED_ENTRIES) {
                let Some(entry) = read(log, index)? else {
                    break;
                };
                samples.push(SampledEntry {
                    at: entry.at,
                    checksum: Some(entry.checksum),
                    is_committed: is_committed(entry.at),
                });
                if entry.is_command {
                    break;
                }
            }
        }
        let (term, leader) = term_and_leader(log)?;
        Ok(History {
            samples,
            term,
            leader,
            purged: log.purged()?.map(|id| id.index),
        })
    }

    /// Whether this history is longer than the log, and has purged every entry with which the log could be compared.
    pub(crate) fn has_purged_past(&self, log: &LogStore) -> bool {
        let last = end_of(log);
        self.purged.is_some_and(|purged| purged >= last)
            && self.samples.iter().any(|sample| sample.at.index > last)
    }

    /// Returns whether `log` is longer than this history, and has purged every entry that this history samples.
    pub(crate) fn ends_in_purged_range_of(&self, log: &LogStore) -> bool {
        let last = self
            .samples
            .iter()
            .map(|sample| sample.at.index)
            .max()
            .unwrap_or(0);
        let purged = log.purged().ok().flatten();
        purged.is_some_and(|purged| purged.index >= last) && end_of(log) > last
    }

    /// Returns the index of an entry at which this history and `log` conflict. That happens only if a voter has lost
    /// acknowledged state.
    pub(crate) fn contradiction(&self, log: &LogStore) -> io::Result<Option<u64>> {
        let committed = committed(log)?;
        let own_committed = [committed, log.purged()?.as_ref().map(position)];
        for sample in &self.samples {
            let is_out_of_order = |own: &Position| !can_be_in_one_log(*own, sample.at);
            if sample.is_committed && own_committed.iter().flatten().any(is_out_of_order) {
                return Ok(Some(sample.at.index));
            }
            let differs = read(log, sample.at.index)?.is_some_and(|own| {
                if own.at == sample.at {
                    sample
                        .checksum
                        .is_some_and(|checksum| checksum != own.checksum)
                } else {
                    sample.is_committed && committed.is_some_and(|end| own.at.index <= end.index)
                }
            });
            if differs {
                return Ok(Some(sample.at.index));
            }
        }
        // Two leaders of one term never depose each other, even if one log only continues the other.
        let (term, leader) = term_and_leader(log)?;
        let has_two_leaders =
            term == self.term && leader.zip(self.leader).is_some_and(|(a, b)| a != b);
        Ok(has_two_leaders.then(|| log.last_index().unwrap_or(0)))
    }

    /// The index of an entry that the leader of `term` must have and lacks: one that was committed before or in its
    /// term, or that claims to be of its term.
    pub(crate) fn missing_at_leader(&self, log: &LogStore, term: u64) -> io::Result<Option<u64>> {
        // The leader is stale, and will learn that from Raft's response.
        if self.term > term {
            return Ok(None);
        }
        for sample in self
            .samples
            .iter()
            .filter(|sample| sample.is_committed || sample.at.term == term)
        {
            let index = sample.at.index;
            let is_present = match read(log, index)? {
                Some(own) => own.at == sample.at,
                None => log.purged()?.is_some_and(|purged| index <= purged.index),
            };
            if !is_present {
                return Ok(Some(index));
            }
        }
        Ok(None)
    }
}

/// The term of a replica's vote, and the leader of that term if known.
fn term_and_leader(log: &LogStore) -> io::Result<(u64, Option<u64>)> {
    Ok(log.vote()?.map_or((0, None), |vote| {
        let leader = vote.committed.then_some(vote.leader_id.voted_for);
        (vote.leader_id.term, leader)
    }))
}

/// Returns whether both positions can be in one log, where terms never decrease.
fn can_be_in_one_log(one: Position, other: Position) -> bool {
    match one.index.cmp(&other.index) {
        std::cmp::Ordering::Less => one.term <= other.term,
        std::cmp::Ordering::Equal => one.term == other.term,
        std::cmp::Ordering::Greater => one.term >= other.term,
    }
}

/// The index of the last entry, purged or not.
fn end_of(log: &LogStore) -> u64 {
    let purged = log.purged().ok().flatten().map(|id| id.index);
    log.last_index().or(purged).unwrap_or(0)
}

/// Returns the last position known to be committed. The stored commit position counts only if the log has its entry:
/// while a snapshot is installed, that position is ahead of entries that are about to be discarded.
fn committed(log: &LogStore) -> io::Result<Option<Position>> {
    if let Some(stored) = log.committed()?.as_ref().map(position)
        && read(log, stored.index)?.is_some_and(|entry| entry.at == stored)
    {
        return Ok(Some(stored));
    }
    Ok(log.purged()?.as_ref().map(position))
}

struct LocalEntry {
    at: Position,
    checksum: u32,
    is_command: bool,
}

fn read(log: &LogStore, index: u64) -> io::Result<Option<LocalEntry>> {
    let entry = log.read(index..index + 1)?.pop();
    Ok(entry.map(|entry| LocalEntry {
        at: position(&entry.log_id()),
        checksum: crc32c::crc32c(&entry_bytes(&entry)),
        is_command: matches!(entry.payload, EntryPayload::Normal(_)),
    }))
}

#[cfg(test)]
mod tests {
    use openraft::storage::{RaftLogStorage as _, RaftLogStorageExt as _};
    use roost_engine::{GroupId, LogOptions};

    use super::*;
    use crate::replica::raft::encoding::log_id;
    use crate::replica::raft::types::{Entry, Proposal, Vote};

    struct Logs(
        roost_engine::LogStore,
        u32,
        #[expect(dead_code, reason = "kept alive")] tempfile::TempDir,
    );

    impl Logs {
        fn new() -> Logs {
            let folder = tempfile::tempdir().unwrap();
            Logs(
                roost_engine::LogStore::open(folder.path(), LogOptions::default()).unwrap(),
                0,
                folder,
            )
        }

        /// Each word is an entry, from index 1 on: its term, then its command or nothing. `|` is the commit mark.
        async fn of(&mut self, words: &str) -> LogStore {
            self.1 += 1;
            let mut log = LogStore::new(self.0.group(GroupId(self.1)).unwrap());
            let mut last = log_id(0, 0);
            for word in words.split(' ') {
                if word == "|" {
                    log.save_committed(Some(last)).await.unwrap();
                    continue;
                }
                let (term, command) = word.split_at(1);
                last = log_id(term.parse().unwrap(), last.index + 1);
                let payload = match command {
                    "" => EntryPayload::Blank,
                    command => EntryPayload::Normal(Proposal::Plain(command.to_owned().into())),
                };
                log.blocking_append([Entry::new(last, payload)])
                    .await
                    .unwrap();
            }
            log.save_vote(&Vote::new(last.leader_id.term, 1))
                .await
                .unwrap();
            log
        }
    }

    fn contradict(one: &LogStore, other: &LogStore) -> bool {
        let finds = |a, b| History::of(a).unwrap().contradiction(b).unwrap().is_some();
        finds(one, other) || finds(other, one)
    }

    #[tokio::test]
    async fn logs_contradict_each_other_only_where_raft_cannot_have_written_both() {
        let mut logs = Logs::new();
        for (one, other, expected) in [
            ("1 1a 1b |", "1 1a 1b |", false),
            ("1 1a 1b 1c |", "1 | 1a", false),
            // A deposed leader's last entries were never committed.
            ("1 1a | 1b 1c", "1 1a 2 2d |", false),
            ("1 1a 1b 1c |", "1 1a 2 |", true),
            ("1 1a 1b |", "1 1a 2 2d 2e |", true),
            // Both histories have had a term 2.
            ("1 2 2a 2b |", "1 2 2c |", true),
            ("1 2 | 2a", "1 2 2c 2d |", true),
            ("1 2 2a 3 |", "1 2 2c 3 |", true),
        ] {
            let a = logs.of(one).await;
            let b = logs.of(other).await;
            assert_eq!(contradict(&a, &b), expected, "{one} against {other}");
        }
    }

    #[tokio::test]
    async fn two_leaders_of_one_term_contradict_each_other_but_two_candidates_do_not() {
        let mut logs = Logs::new();
        let mut one = logs.of("1 1a 2 |").await;
        let mut other = logs.of("1 1a 2 2b |").await;
        one.save_vote(&Vote::new_committed(2, 1)).await.unwrap();
        other.save_vote(&Vote::new(2, 2)).await.unwrap();
        assert!(!contradict(&one, &other));
        other.save_vote(&Vote::new_committed(2, 2)).await.unwrap();
        assert!(contradict(&one, &other));
    }

    #[tokio::test]
    async fn a_contradiction_with_a_purged_log_is_detected_from_the_terms() {
        let mut logs = Logs::new();
        let mut purged = logs.of("1 1a 2 2b |").await;
        purged.purge(log_id(2, 4)).await.unwrap();
        assert!(contradict(&purged, &logs.of("1 1a 1c 1d 1e |").await));
        assert!(!contradict(&purged, &logs.of("1 1a | 1c 1d 1e").await));
    }

    #[tokio::test]
    async fn a_log_that_ends_in_a_peers_purged_range_cannot_be_compared() {
        let mut logs = Logs::new();
        let mut peer = logs.of("1 1a 1b 1c |").await;
        peer.purge(log_id(1, 3)).await.unwrap();
        let history = History::of(&peer).unwrap();
        assert!(history.has_purged_past(&logs.of("1 1x |").await));
        assert!(history.has_purged_past(&logs.of("1 1x 1y |").await));
        assert!(!history.has_purged_past(&logs.of("1 1a 1b 1c |").await));
        assert!(
            History::of(&logs.of("1 1x |").await)
                .unwrap()
                .ends_in_purged_range_of(&peer)
        );
        assert!(!history.ends_in_purged_range_of(&peer));
    }

    #[tokio::test]
    async fn a_current_leader_must_have_all_committed_entries() {
        let mut logs = Logs::new();
        for (follower, leader, term, expected) in [
            ("1 1a | 1b", "1 1a | 2", 2, None),
            ("1 1a 1b |", "1 1a | 2", 2, Some(3)),
            ("1 2 | 2a", "1 2 |", 2, Some(3)),
            ("1 3 3a |", "1 2 2b", 2, None),
        ] {
            let history = History::of(&logs.of(follower).await).unwrap();
            let missing = history.missing_at_leader(&logs.of(leader).await, term);
            assert_eq!(missing.unwrap(), expected, "{follower} against {leader}");
        }
    }
}
