//! Changes the hub's settings, then waits until all nodes have applied them and revoked sessions are closed.

use std::time::Duration;

use futures::future::{join_all, try_join_all};
use roost_cluster::{MetaCommand, MetaError, MetaOutcome, MetaRejection};
use roost_model::document::SiteRole;
use roost_model::{ErrorCode, NodeId, PartitionId};
use tokio::time::Instant;

use super::HubClient;
use crate::ask;
use crate::wire::entries::ReadEntries;
use crate::wire::error::HubError;
use crate::wire::revocation::{AwaitRevision, RevalidateSessions};

/// How long a node may take to apply a change before it counts as unreachable.
const APPLY_TIMEOUT: Duration = Duration::from_secs(4);
const LEADER_PROBE_TIMEOUT: Duration = Duration::from_secs(2);
/// Timeout for revalidating a partition. Together with one more request, it stays below the clients' one-minute
/// timeout.
const REVALIDATION_TIMEOUT: Duration = Duration::from_secs(45);

impl HubClient {
    /// Changes the hub's settings. Returns when every reachable node has applied the change, and
    /// every partition's leader has ended the sessions that it revokes.
    ///
    /// # Errors
    /// The meta group's rejection. 503001 if the change may be stored but a partition's leader has not confirmed it;
    /// repeat the call to retry the confirmation.
    pub async fn commit_revision(&self, command: MetaCommand) -> Result<(), HubError> {
        let revision = self.propose(command).await?;
        self.await_revision_everywhere(revision).await;
        // The primary's successor ends all sessions before it serves.
        if self.context.hub.site_role() != SiteRole::Primary {
            return Ok(());
        }
        let revalidated = self
            .partitions()
            .map(|partition| self.revalidate(partition, revision));
        try_join_all(revalidated).await.map(drop)
    }

    /// Revalidates a partition's sessions. Closing many sessions can outlast the request timeout, so this retries as
    /// long as the leader responds.
    async fn revalidate(&self, partition: PartitionId, revision: u64) -> Result<(), HubError> {
        let deadline = Instant::now() + REVALIDATION_TIMEOUT;
        while Instant::now() < deadline {
            match self.ask(partition, RevalidateSessions { revision }).await {
                Err(error) if error.is_transient() && self.has_leader(partition).await => {}
                response => return response,
            }
        }
        Err(HubError::unavailable(
            "the change is stored, and the hub is still ending the sessions that it revokes",
        ))
    }

    async fn has_leader(&self, partition: PartitionId) -> bool {
        let read = ReadEntries(Vec::new());
        ask::leader(&self.context, partition, read, LEADER_PROBE_TIMEOUT)
            .await
            .is_ok()
    }

    /// Proposes a change to the meta group and returns the new revision.
    ///
    /// # Errors
    /// The meta group's rejection, or 503001 if the outcome is unknown.
    pub(super) async fn propose(&self, command: MetaCommand) -> Result<u64, HubError> {
        match self.context.cluster.propose_meta(command).await {
            Ok(MetaOutcome::Revised(revision)) => Ok(revision),
            Ok(MetaOutcome::Done) => Err(HubError::new(
                ErrorCode::ServerError,
                "no revision was assigned to the change",
            )),
            Ok(MetaOutcome::Rejected(rejection)) => {
                let meta = self.context.meta_state();
                let error = meta.decode_rejection(self.context.hub.id(), rejection);
                Err(HubError::new(code(&error), error.to_string()))
            }
            Err(error) => {
                let code = ErrorCode::ServiceUnavailable;
                Err(HubError::new(code, error.to_string()))
            }
        }
    }

    /// Waits until every reachable node has applied `revision` of the settings.
    pub(super) async fn await_revision_everywhere(&self, revision: u64) {
        let nodes = self.context.nodes().into_iter();
        join_all(nodes.map(|node| self.await_revision_at(node, revision))).await;
    }

    /// Waits until `node` has applied `revision`. An unreachable node is skipped: it applies the change before any
    /// later entry of the log, and the partitions' leaders do not depend on it.
    async fn await_revision_at(&self, node: NodeId, revision: u64) {
        let request = AwaitRevision { revision };
        if let Err(error) = ask::node(&self.context, node, request, APPLY_TIMEOUT).await {
            tracing::warn!(%node, ?error, "a node did not confirm a change of the hub's settings");
        }
    }
}

fn code(error: &MetaError) -> ErrorCode {
    let rejection = match error {
        MetaError::Rejected(rejection) => rejection,
        MetaError::NotPrimary(_) => return ErrorCode::ServiceUnavailable,
        MetaError::HasPeerSite => return ErrorCode::GenericConflict,
    };
    match rejection {
        MetaRejection::NotFormed => ErrorCode::ServiceUnavailable,
        MetaRejection::PreconditionFailed | MetaRejection::AuthorityChanged => {
            ErrorCode::PreconditionFailed
        }
        MetaRejection::NameTaken(_)
        | MetaRejection::AddressIsAlias(_)
        | MetaRejection::UpgradeUnfinished => ErrorCode::GenericConflict,
        MetaRejection::UnknownHub => ErrorCode::IotHubNotFound,
        MetaRejection::UnknownAuthority => ErrorCode::CertificateNotFound,
        MetaRejection::LastOwner | MetaRejection::UnknownPolicy => ErrorCode::InvalidOperation,
        _ => ErrorCode::ArgumentInvalid,
    }
}
