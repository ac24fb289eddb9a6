//! Proposals to the meta group, from any node.

use std::time::Duration;

use bytes::Bytes;
use openraft::errors::{ClientWriteError, RaftError};
use roost_model::{NodeId, codec};
use tokio::time::{Instant, timeout, timeout_at};

use crate::meta::{MetaCommand, MetaOutcome, MetaRejection, MetaState};
use crate::net::message_kinds;
use crate::net::refusal::{MALFORMED, NOT_LEADER, NOT_READY, UNCERTAIN, refused};
use crate::net::rpc::{CallError, Refused};
use crate::replica::proposer::MAX_PROPOSAL_BYTES;
use crate::replica::raft::types::{Proposal, Reply};
use crate::shared::{Cluster, Shared};

const VERSION: u8 = 1;
const PROPOSAL_TIMEOUT: Duration = Duration::from_secs(10);
/// How long one node may take to respond.
const CALL_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a node may take to apply a committed change.
pub(crate) const APPLY_TIMEOUT: Duration = Duration::from_secs(3);
const RETRY_DELAY: Duration = Duration::from_millis(50);

/// A meta proposal timed out or has an unknown outcome.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("the cluster has no leader at the moment: {0}")]
pub struct MetaUnavailable(pub(crate) String);

/// Why one attempt failed.
enum Failure {
    /// Nothing was written.
    NotWritten(String),
    /// The command may have been written.
    Unknown(String),
}

// === impl Cluster ===

impl Cluster {
    /// Proposes to the meta group, wherever its leader is.
    ///
    /// # Errors
    /// [`MetaUnavailable`] when no leader was reached within ten seconds, or the leader was lost during the write. The
    /// command may still have been written; meta commands are safe to repeat.
    pub async fn propose_meta(&self, command: MetaCommand) -> Result<MetaOutcome, MetaUnavailable> {
        self.shared().propose_meta(command).await
    }
}

// === impl Shared ===

impl Shared {
    /// Whether this node's meta state meets a condition within [`APPLY_TIMEOUT`].
    pub(crate) async fn await_meta(&self, condition: impl Fn(&MetaState) -> bool) -> bool {
        let mut meta = self.meta_state.clone();
        let result = timeout(APPLY_TIMEOUT, meta.wait_for(|meta| condition(meta))).await;
        matches!(result, Ok(Ok(_)))
    }

    /// Checks a command's level and size, and proposes it. All meta proposals go through here.
    pub(crate) async fn propose_meta(
        &self,
        command: MetaCommand,
    ) -> Result<MetaOutcome, MetaUnavailable> {
        // The level may have been raised a moment ago, through another node.
        if !self.await_meta(|meta| meta.level >= command.level()).await {
            return Ok(MetaOutcome::Rejected(MetaRejection::UpgradeUnfinished));
        }
        let payload = command.to_bytes();
        if payload.len() > MAX_PROPOSAL_BYTES {
            return Ok(MetaOutcome::Rejected(MetaRejection::CommandTooLarge(
                payload.len(),
            )));
        }
        let deadline = Instant::now() + PROPOSAL_TIMEOUT;
        // The error of an earlier attempt whose outcome is unknown.
        let mut uncertain_error = None;
        loop {
            // A leader without a quorum would wait forever.
            let proposed = self.propose_meta_once(payload.clone());
            let reason = match timeout_at(deadline, proposed).await {
                Err(_) => "no quorum has confirmed it".to_owned(),
                Ok(Ok(bytes)) => {
                    let decoded = codec::decode::<MetaOutcome>(VERSION, &bytes);
                    let (_, outcome) =
                        decoded.map_err(|error| MetaUnavailable(error.to_string()))?;
                    return match (outcome, uncertain_error) {
                        // The rejection may be caused by the earlier attempt having succeeded.
                        (MetaOutcome::Rejected(_), Some(reason)) => Err(MetaUnavailable(reason)),
                        (outcome, _) => Ok(outcome),
                    };
                }
                Ok(Err(Failure::NotWritten(reason))) => reason,
                Ok(Err(Failure::Unknown(reason))) => {
                    uncertain_error = Some(reason.clone());
                    reason
                }
            };
            if Instant::now() >= deadline {
                return Err(MetaUnavailable(reason));
            }
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }

    /// Tries the known leader, then every reachable peer: if this node's address has changed, the leader cannot contact
    /// this node.
    async fn propose_meta_once(&self, payload: Bytes) -> Result<Bytes, Failure> {
        let leader = self.meta_group().and_then(|group| group.known_leader());
        let peers: Vec<NodeId> = self.network.links().borrow().keys().copied().collect();
        let others = peers.into_iter().filter(|peer| Some(*peer) != leader);
        let mut reason = "no leader is known".to_owned();
        for node in leader.into_iter().chain(others) {
            let response = if node == self.me {
                self.propose_meta_here(payload.clone())
                    .await
                    .map_err(CallError::from)
            } else {
                self.network
                    .call(
                        node,
                        message_kinds::META_PROPOSE,
                        payload.clone(),
                        CALL_TIMEOUT,
                    )
                    .await
            };
            match response {
                Ok(response) => return Ok(response),
                Err(error) if is_definite_failure(&error) => reason = error.to_string(),
                Err(error) => return Err(Failure::Unknown(error.to_string())),
            }
        }
        Err(Failure::NotWritten(reason))
    }

    /// Proposes to the local replica, which must lead.
    pub(crate) async fn propose_meta_here(&self, payload: Bytes) -> Result<Bytes, Refused> {
        let group = self
            .meta_group()
            .ok_or_else(|| refused(NOT_READY, "starting"))?;
        if let Some(reason) = self.withheld.borrow().clone() {
            return Err(refused(NOT_READY, reason));
        }
        // Validate the command first, because a node exits when it cannot apply a log entry.
        let command = MetaCommand::from_bytes(self.config.newest_level, &payload)
            .map_err(|error| refused(MALFORMED, error))?;
        if command.level() > self.meta_state().level {
            return Err(refused(NOT_READY, "the cluster's upgrade is not finished"));
        }
        match group.raft.client_write(Proposal::Plain(payload)).await {
            Ok(response) => match response.data {
                Reply::Meta(outcome) => Ok(codec::encode(VERSION, &outcome).into()),
                _ => Err(refused(UNCERTAIN, "the entry was not a command")),
            },
            Err(RaftError::APIError(ClientWriteError::ForwardToLeader(_))) => {
                Err(refused(NOT_LEADER, "not the leader of the meta group"))
            }
            Err(error) => Err(refused(UNCERTAIN, error)),
        }
    }
}

/// Returns whether the error guarantees that nothing was written.
fn is_definite_failure(error: &CallError) -> bool {
    match error {
        CallError::Unreachable | CallError::TooLarge(_) => true,
        CallError::Refused { code, .. } => *code != UNCERTAIN,
        CallError::TimedOut | CallError::Closed => false,
    }
}
