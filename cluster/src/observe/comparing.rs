//! Whether the replicas of a partition hold the same.
//!
//! They do as of the same entry of the log, and only then. Where more is written all the time no two of them have
//! applied the same when somebody asks, so an entry is named that is still to come, and each is looked at when it is
//! there.
//!
//! ```text
//!  compare 3 ─► every holder: how far are you? ─► entry N ─► every holder: your checksum as of N
//!                   ▲──── N was not the last one any more somewhere, or did not come ────┘
//! ```

use std::collections::BTreeMap;
use std::time::Duration;

use bincode::{Decode, Encode};
use bytes::Bytes;
use futures::future::join_all;
use roost_model::{NodeId, PartitionId, codec};
use serde::Serialize;

use crate::blocking;
use crate::hub::Hub;
use crate::net::message_kinds;
use crate::net::refusal::{MALFORMED, NOT_READY, refused};
use crate::net::rpc::Refused;

const VERSION: u8 = 1;
/// By how many entries the named one is ahead of the newest, try by try: by none, which is right where nothing
/// is written, and by more and more for those that run away.
const AHEAD: [u64; 6] = [0, 16, 0, 256, 0, 4096];
/// How long a replica waits for the named entry.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a replica may take to read all its rows.
const SCAN_TIMEOUT: Duration = Duration::from_secs(20 * 60);
const ASK_DEADLINE: Duration = Duration::from_secs(2);

/// Checksums of all replicas of a partition, of all rows as the same entry of the log left them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Comparison {
    /// Its number.
    pub partition: u16,
    /// That entry.
    pub applied_index: u64,
    /// The fingerprints by node, in hexadecimal digits; null for one that did not answer.
    pub replicas: BTreeMap<u64, Option<String>>,
}

/// Why replicas were not compared.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ComparisonError {
    /// None answers.
    #[error("no replica of partition {0} answers")]
    Silent(PartitionId),
    /// They never were at the same entry.
    #[error(
        "the replicas of partition {0} were never at the same entry: one of them is behind, or too much is written"
    )]
    Restless(PartitionId),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
struct Question {
    partition: u16,
    /// The entry as of which a checksum is wanted, if one is.
    at: Option<u64>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
struct ReplicaChecksum {
    /// The last applied entry.
    applied: u64,
    /// None when none was asked for, or the entry was not the last one any more, or did not come.
    checksum: Option<u64>,
}

// === impl Hub ===

impl Hub {
    /// Has every replica of a partition read all its rows, as of the same entry.
    ///
    /// # Errors
    /// [`ComparisonError`]. A replica that does not answer is no error.
    pub async fn compare_replicas(
        &self,
        partition: PartitionId,
    ) -> Result<Comparison, ComparisonError> {
        let shared = self.shared();
        let holders = shared.meta_state().replicas(self.id(), partition).to_vec();
        for ahead in AHEAD {
            let far = self.ask_holders(&holders, partition, None).await;
            let newest = far.values().flatten().map(|told| told.applied).max();
            let newest = newest.ok_or(ComparisonError::Silent(partition))?;
            let at = newest + ahead;
            let told = self.ask_holders(&holders, partition, Some(at)).await;
            if let Some(replicas) = checksums(&told) {
                return Ok(Comparison {
                    partition: partition.get(),
                    applied_index: at,
                    replicas,
                });
            }
        }
        Err(ComparisonError::Restless(partition))
    }

    async fn ask_holders(
        &self,
        holders: &[NodeId],
        partition: PartitionId,
        at: Option<u64>,
    ) -> BTreeMap<u64, Option<ReplicaChecksum>> {
        let question = Question {
            partition: partition.get(),
            at,
        };
        let asked = holders.iter().map(async |node| {
            let told = match *node == self.shared().me {
                true => self.local_checksum(question).await.ok(),
                false => self.ask_holder(*node, question).await,
            };
            (node.get(), told)
        });
        join_all(asked).await.into_iter().collect()
    }

    async fn ask_holder(&self, node: NodeId, question: Question) -> Option<ReplicaChecksum> {
        let deadline = match question.at {
            None => ASK_DEADLINE,
            Some(_) => SCAN_TIMEOUT,
        };
        let bytes = codec::encode(VERSION, &question).into();
        let (kind, bytes) = self.envelope(message_kinds::CHECKSUM, bytes);
        let answer = self.shared().network.call(node, kind, bytes, deadline);
        let told = codec::decode::<ReplicaChecksum>(VERSION, &answer.await.ok()?);
        told.ok().map(|(_, told)| told)
    }

    /// The position and checksum of this node's replica.
    async fn local_checksum(&self, question: Question) -> Result<ReplicaChecksum, Refused> {
        let partition = PartitionId(question.partition);
        let hosted = self.partition(partition);
        let hosted = hosted.ok_or_else(|| refused(NOT_READY, "no replica of it is open here"))?;
        let reader = hosted.reader().clone();
        let applied = reader.position().map_or(0, |last| last.index);
        let Some(at) = question.at else {
            return Ok(ReplicaChecksum {
                applied,
                checksum: None,
            });
        };
        let read = blocking::run(move || reader.fingerprint_at(at, CATCH_UP_TIMEOUT)).await;
        let read = read.map_err(|error| refused(NOT_READY, error))?;
        let checksum = read.map_err(|error| refused(NOT_READY, error))?;
        Ok(ReplicaChecksum { applied, checksum })
    }
}

/// The checksums by node; none if an answer has no checksum, or no node answered.
fn checksums(
    told: &BTreeMap<u64, Option<ReplicaChecksum>>,
) -> Option<BTreeMap<u64, Option<String>>> {
    let mut answers = told.values().flatten().peekable();
    answers.peek()?;
    let whole = answers.all(|told| told.checksum.is_some());
    let digits = |told: &ReplicaChecksum| told.checksum.map(|sum| format!("{sum:016x}"));
    whole.then(|| {
        let told = told.iter();
        told.map(|(node, told)| (*node, told.as_ref().and_then(digits)))
            .collect()
    })
}

/// Answers [`message_kinds::CHECKSUM`].
pub(crate) async fn answer_checksum(hub: &Hub, question: Bytes) -> Result<Bytes, Refused> {
    let question = codec::decode::<Question>(VERSION, &question);
    let (_, question) = question.map_err(|error| refused(MALFORMED, error))?;
    Ok(codec::encode(VERSION, &hub.local_checksum(question).await?).into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replicas_are_compared_when_all_that_answer_were_at_the_entry() {
        let told = |checksum| {
            Some(ReplicaChecksum {
                applied: 7,
                checksum,
            })
        };
        let sums = |told: [Option<ReplicaChecksum>; 3]| checksums(&(1..).zip(told).collect());
        let all = sums([told(Some(5)), told(Some(0xabc)), None]).unwrap();
        let digits = |text: &str| Some(text.to_owned());
        let expected = [digits("0000000000000005"), digits("0000000000000abc"), None];
        assert_eq!(all, (1..).zip(expected).collect());
        assert_eq!(sums([told(Some(5)), told(None), told(Some(5))]), None);
        assert_eq!(sums([None; 3]), None);
    }
}
