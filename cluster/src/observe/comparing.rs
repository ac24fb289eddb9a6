//! Compares the contents of a partition's replicas.
//!
//! Replicas are comparable only at the same log index. Under constant writes their applied indexes differ, so a future
//! index is chosen, and each replica computes its checksum on reaching it.
//!
//! ```text
//!  compare 3 ─► fetch each replica's position ─► choose N ─► fetch each replica's checksum at N
//!                   ▲──── retry if a replica had already passed N, or didn't reach it ────┘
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
use crate::net::rpc::{CallError, Refused};

const VERSION: u8 = 1;
/// Offset of the target index from the newest applied one, per attempt. Zero suits an idle partition, and the growing
/// offsets suit busier ones.
const INDEX_OFFSETS: [u64; 6] = [0, 16, 0, 256, 0, 4096];
/// How long a replica waits for the target entry.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(3);
const QUERY_TIMEOUT: Duration = Duration::from_secs(2);

/// Checksums over all rows of each replica of a partition, at the same log index.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Comparison {
    /// The partition's number.
    pub partition: u16,
    /// The log index at which the checksums were taken.
    pub applied_index: u64,
    /// The checksums by node, in hexadecimal; null for a node that did not answer.
    pub replicas: BTreeMap<u64, Option<String>>,
}

/// Why replicas were not compared.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ComparisonError {
    /// No replica responded.
    #[error("no replica of partition {0} answers")]
    Silent(PartitionId),
    /// The replicas were never observed at the same entry.
    #[error(
        "the replicas of partition {0} were never at the same entry: one of them is behind, or the write rate is too high"
    )]
    Restless(PartitionId),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
struct ChecksumRequest {
    partition: u16,
    /// The index at which to compute a checksum; `None` asks only for the position.
    at: Option<u64>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
struct ReplicaChecksum {
    /// The last applied entry.
    applied: u64,
    /// `None` if not requested, or if the replica had passed the index or did not reach it.
    checksum: Option<u64>,
}

// === impl Hub ===

impl Hub {
    /// Checksums all rows of every replica of a partition at the same log index.
    ///
    /// # Errors
    /// [`ComparisonError`]. A replica that does not answer is no error.
    pub async fn compare_replicas(
        &self,
        partition: PartitionId,
    ) -> Result<Comparison, ComparisonError> {
        Ok(self.verify_replicas(partition).await?.0)
    }

    /// Like [`Hub::compare_replicas`], but also describes the errors that replicas have responded with.
    ///
    /// # Errors
    /// [`ComparisonError`].
    pub async fn verify_replicas(
        &self,
        partition: PartitionId,
    ) -> Result<(Comparison, Vec<String>), ComparisonError> {
        let shared = self.shared();
        let holders = shared.meta_state().replicas(self.id(), partition).to_vec();
        for ahead in INDEX_OFFSETS {
            let (positions, _) = self.query_replicas(&holders, partition, None).await;
            let newest = positions
                .values()
                .flatten()
                .map(|reported| reported.applied)
                .max();
            let newest = newest.ok_or(ComparisonError::Silent(partition))?;
            let at = newest + ahead;
            let (reported, errors) = self.query_replicas(&holders, partition, Some(at)).await;
            let is_silent = errors.is_empty() && reported.values().all(Option::is_none);
            if let Some(replicas) = checksums(&reported).filter(|_| !is_silent) {
                let comparison = Comparison {
                    partition: partition.get(),
                    applied_index: at,
                    replicas,
                };
                return Ok((comparison, errors));
            }
        }
        Err(ComparisonError::Restless(partition))
    }

    async fn query_replicas(
        &self,
        holders: &[NodeId],
        partition: PartitionId,
        at: Option<u64>,
    ) -> (BTreeMap<u64, Option<ReplicaChecksum>>, Vec<String>) {
        let request = ChecksumRequest {
            partition: partition.get(),
            at,
        };
        let calls = holders.iter().map(async |node| {
            let reported = if *node == self.shared().me {
                self.local_checksum(request).await.map(Some)
            } else {
                self.query_replica(*node, request).await
            };
            (node.get(), reported)
        });
        let (mut replicas, mut errors) = (BTreeMap::new(), Vec::new());
        for (node, reported) in join_all(calls).await {
            if let Err(Refused { message, .. }) = &reported {
                errors.push(format!("node {node} cannot read its replica: {message}"));
            }
            replicas.insert(node, reported.ok().flatten());
        }
        (replicas, errors)
    }

    /// Returns `None` if the node does not respond.
    async fn query_replica(
        &self,
        node: NodeId,
        request: ChecksumRequest,
    ) -> Result<Option<ReplicaChecksum>, Refused> {
        let deadline = match request.at {
            None => QUERY_TIMEOUT,
            // The scan grows with the data. The call fails when the node dies or its disk hangs.
            Some(_) => Duration::MAX,
        };
        let bytes = codec::encode(VERSION, &request).into();
        let (kind, bytes) = self.envelope(message_kinds::CHECKSUM, bytes);
        let response = self.shared().network.call(node, kind, bytes, deadline);
        match response.await {
            Ok(bytes) => {
                let reported = codec::decode::<ReplicaChecksum>(VERSION, &bytes);
                Ok(reported.ok().map(|(_, reported)| reported))
            }
            Err(CallError::Refused { code, message }) => Err(Refused { code, message }),
            Err(_) => Ok(None),
        }
    }

    /// The position and checksum of this node's replica.
    async fn local_checksum(&self, request: ChecksumRequest) -> Result<ReplicaChecksum, Refused> {
        let partition = PartitionId(request.partition);
        let hosted = self.partition(partition);
        let hosted = hosted.ok_or_else(|| refused(NOT_READY, "the partition is not open here"))?;
        let reader = hosted.reader().clone();
        let applied = reader.position().map_or(0, |last| last.index);
        let Some(at) = request.at else {
            return Ok(ReplicaChecksum {
                applied,
                checksum: None,
            });
        };
        self.shared().storage.state.clear_block_cache();
        let read =
            blocking::run_in_background(move || reader.fingerprint_at(at, CATCH_UP_TIMEOUT)).await;
        let read = read.map_err(|error| refused(NOT_READY, error))?;
        let checksum = read.map_err(|error| refused(NOT_READY, error))?;
        Ok(ReplicaChecksum { applied, checksum })
    }
}

/// Returns the checksums by node, or `None` if a response has no checksum.
fn checksums(
    reported: &BTreeMap<u64, Option<ReplicaChecksum>>,
) -> Option<BTreeMap<u64, Option<String>>> {
    let mut responses = reported.values().flatten();
    let is_complete = responses.all(|reported| reported.checksum.is_some());
    let hex = |reported: &ReplicaChecksum| reported.checksum.map(|sum| format!("{sum:016x}"));
    is_complete.then(|| {
        let reported = reported.iter();
        reported
            .map(|(node, reported)| (*node, reported.as_ref().and_then(hex)))
            .collect()
    })
}

/// Handles [`message_kinds::CHECKSUM`].
pub(crate) async fn handle_checksum(hub: &Hub, request: Bytes) -> Result<Bytes, Refused> {
    let request = codec::decode::<ChecksumRequest>(VERSION, &request);
    let (_, request) = request.map_err(|error| refused(MALFORMED, error))?;
    Ok(codec::encode(VERSION, &hub.local_checksum(request).await?).into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_comparison_needs_a_checksum_from_every_replica_that_responds() {
        let reported = |checksum| {
            Some(ReplicaChecksum {
                applied: 7,
                checksum,
            })
        };
        let sums =
            |reported: [Option<ReplicaChecksum>; 3]| checksums(&(1..).zip(reported).collect());
        let all = sums([reported(Some(5)), reported(Some(0xabc)), None]).unwrap();
        let hex = |text: &str| Some(text.to_owned());
        let expected = [hex("0000000000000005"), hex("0000000000000abc"), None];
        assert_eq!(all, (1..).zip(expected).collect());
        assert_eq!(
            sums([reported(Some(5)), reported(None), reported(Some(5))]),
            None
        );
        assert!(sums([None; 3]).unwrap().values().all(Option::is_none));
    }
}
