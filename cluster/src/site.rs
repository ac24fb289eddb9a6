//! A hub that has two sites: changes this site's record, and copies the primary's settings to a standby.
//!
//! The record says what the site should be. The layer above reconciles each partition's mode with it.

mod copy;
pub(crate) mod events;
pub(crate) mod gauges;
pub(crate) mod modes;
pub(crate) mod origin;
pub(crate) mod progress;

use std::sync::Arc;
use std::time::Duration;

use roost_model::document::{Document as _, SiteRecord};
use tokio::time::Instant;

use crate::control::propose::MetaUnavailable;
use crate::hub::Hub;
use crate::meta::{MetaCommand, MetaOutcome, MetaRejection, MetaState, SiteChange};
use crate::slot::SlotError;

/// A standby that lags by more is a problem, and a planned failover to it is refused.
pub const MAX_STANDBY_LAG: Duration = Duration::from_secs(30);
const BARRIER_TIMEOUT: Duration = Duration::from_secs(5);

/// Why an operation on a site failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct SiteError {
    message: String,
    is_transient: bool,
}

// === impl Hub ===

impl Hub {
    /// Returns the site's record, including every change acknowledged before the call.
    ///
    /// # Errors
    /// Fails if the meta group has no leader, or the hub was deleted.
    pub async fn current_site(&self) -> Result<SiteRecord, SiteError> {
        Ok(self.current_meta().await?.site(self.id()))
    }

    /// Replaces the site's record, or returns false if it is not `expected`. After true, this node has applied the
    /// change, and the reachable nodes were given a few seconds to.
    ///
    /// # Errors
    /// Fails if `next` is invalid. A transient error may follow a stored change.
    pub async fn replace_site(
        &self,
        expected: &SiteRecord,
        next: SiteRecord,
    ) -> Result<bool, SiteError> {
        next.validate().map_err(SiteError::permanent)?;
        let (role, epoch) = (next.role, next.epoch);
        let change = SiteChange::Replace {
            expected: Box::new(expected.clone()),
            next: Box::new(next),
            at: self.cluster().clock().now(),
        };
        let Some(MetaOutcome::Revised(revision)) = self.propose_site_change(change).await? else {
            return Ok(false);
        };
        if role != expected.role {
            let role = role.name();
            tracing::info!(hub = self.label(), role, epoch, "the site has a new role");
        }
        let shared = self.shared();
        Box::pin(shared.await_revision_everywhere(revision)).await;
        if shared.meta_state().revision < revision {
            return Err(SiteError::transient(
                "the site's record was changed, but this node has not applied that yet",
            ));
        }
        Ok(true)
    }

    /// Returns the meta state after a read barrier.
    ///
    /// # Errors
    /// As [`Hub::current_site`].
    pub async fn current_meta(&self) -> Result<Arc<MetaState>, SiteError> {
        let shared = self.shared();
        Box::pin(shared.catch_up_on_meta(Instant::now() + BARRIER_TIMEOUT))
            .await
            .ok_or(SlotError::NoMetaLeader)?;
        let meta = shared.meta_state();
        if !meta.hubs.contains_key(&self.id()) {
            return Err(MetaRejection::UnknownHub.into());
        }
        Ok(meta)
    }

    /// Returns `None` if the site's record does not meet the change's precondition.
    async fn propose_site_change(
        &self,
        change: SiteChange,
    ) -> Result<Option<MetaOutcome>, SiteError> {
        let entry = MetaCommand::Site(self.id(), change);
        match Box::pin(self.shared().propose_meta(entry)).await? {
            MetaOutcome::Rejected(MetaRejection::PreconditionFailed) => Ok(None),
            MetaOutcome::Rejected(rejection) => {
                let meta = self.shared().meta_state();
                Err(SiteError::permanent(
                    meta.decode_rejection(self.id(), rejection),
                ))
            }
            outcome => Ok(Some(outcome)),
        }
    }
}

// === impl SiteError ===

impl SiteError {
    /// Returns whether the operation may succeed if it is repeated.
    pub fn is_transient(&self) -> bool {
        self.is_transient
    }

    fn permanent(message: impl ToString) -> Self {
        Self {
            message: message.to_string(),
            is_transient: false,
        }
    }

    fn transient(message: impl ToString) -> Self {
        Self {
            message: message.to_string(),
            is_transient: true,
        }
    }
}

impl From<SlotError> for SiteError {
    fn from(error: SlotError) -> Self {
        match error {
            SlotError::Refused(_) | SlotError::Invalid(_) => Self::permanent(error),
            SlotError::NoLeader(_)
            | SlotError::NoReplica(_)
            | SlotError::NoMetaLeader
            | SlotError::NotPrimary(_) => Self::transient(error),
        }
    }
}

impl From<MetaUnavailable> for SiteError {
    fn from(error: MetaUnavailable) -> Self {
        Self::transient(error)
    }
}

impl From<MetaRejection> for SiteError {
    fn from(rejection: MetaRejection) -> Self {
        Self::permanent(rejection)
    }
}
