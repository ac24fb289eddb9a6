//! Adds the size and the limit to the error for a twin section that is too large.
//!
//! [`Rejection::TwinTooLarge`] names only the section. Jobs store its text, so it must be the same in every release.
//! The leader therefore computes the size again after a rejection.

use roost_model::twin::{SectionChange, TwinLimits, TwinUpdate};
use roost_model::{Identity, TwinSection};
use roost_partition::operation::{Operation, OperationError};
use roost_partition::{Rejection, ReportTwin, UpdateTwin};

use super::Leadership;
use crate::wire::error::{ItemFailure, Refused};

/// A copy of the twin change in a proposed operation.
pub(super) struct ProposedChange {
    identity: Identity,
    update: TwinUpdate,
    limits: TwinLimits,
}

impl ProposedChange {
    pub(super) fn of_update(operation: &UpdateTwin) -> Self {
        Self {
            identity: operation.identity.clone(),
            update: TwinUpdate {
                tags: operation.tags.clone(),
                desired: operation.desired.clone(),
                reported: None,
            },
            limits: operation.limits,
        }
    }

    pub(super) fn of_report(operation: &ReportTwin) -> Self {
        Self {
            identity: operation.identity.clone(),
            update: TwinUpdate {
                reported: Some(SectionChange::Merge(operation.patch.clone())),
                ..TwinUpdate::default()
            },
            limits: operation.limits,
        }
    }

    /// Returns the change in an operation of a bulk request, if it has one.
    pub(super) fn of_bulk(operation: &Operation) -> Option<Self> {
        match operation {
            Operation::UpdateTwin(update) => Some(Self::of_update(update)),
            Operation::PutIdentity(put) => put.twin.as_ref().map(|twin| Self {
                identity: put.draft.identity.clone(),
                update: twin.update.clone(),
                limits: twin.limits,
            }),
            _ => None,
        }
    }

    /// Returns the text for the operation's rejection.
    fn explain(&self, leadership: &Leadership, rejection: OperationError) -> String {
        let OperationError::Rejected(Rejection::TwinTooLarge(section)) = rejection else {
            return rejection.to_string();
        };
        let (setting, limit) = match section {
            TwinSection::Tags => ("max_tags_bytes", self.limits.tags),
            TwinSection::Desired => ("max_desired_bytes", self.limits.desired),
            TwinSection::Reported => ("max_reported_bytes", self.limits.reported),
        };
        let twin = leadership.reader().twin(&self.identity).ok();
        let size = twin.and_then(|twin| self.update.size_after(&twin.view(), section));
        // The size is within the limit if the section's encoding was too long, or if the twin has changed since.
        let excess = match size.filter(|size| *size > limit as usize) {
            Some(size) => format!("have {size} bytes"),
            None => "be too large".to_owned(),
        };
        let path = section.path();
        format!("the twin's {path} would {excess}: limits.{setting} allows at most {limit}")
    }

    /// Converts the operation's rejection to the refusal of a request.
    pub(super) fn refusal(&self, leadership: &Leadership, rejection: OperationError) -> Refused {
        Refused::rejected(rejection.code(), self.explain(leadership, rejection))
    }

    /// Converts the operation's rejection to the failure of an item in a batch.
    pub(super) fn failure(
        &self,
        leadership: &Leadership,
        rejection: OperationError,
    ) -> ItemFailure {
        ItemFailure {
            code: rejection.code().number(),
            reason: self.explain(leadership, rejection),
        }
    }
}
