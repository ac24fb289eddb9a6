//! A handler's view of a request that is limited to customers.

use std::ops::Range;

use roost_edge::Principal;
use roost_model::customer::{Customers, READING_ACTIONS};
use roost_model::event::EventKind;
use roost_model::{Action, Timestamp};
use roost_service::HistoryRange;

use super::Call;
use crate::error::ApiError;
use crate::request_counts::RequestCounts;

impl Call {
    /// Returns the customers to whose devices the request is limited.
    pub(crate) fn customers(&self) -> Option<&Customers> {
        self.principal.as_ref()?.customers()
    }

    /// Returns `times` with the limit on the history that the caller may see of the device in the path.
    pub(crate) fn history_range(&self, times: Range<Timestamp>) -> HistoryRange {
        let handover = self
            .own
            .values()
            .map(|it| it.since)
            .max()
            .unwrap_or_default();
        HistoryRange { times, handover }
    }

    /// Returns the caller, if the request is limited to customers.
    pub(crate) fn limited_caller(&self) -> Option<&Principal> {
        self.principal
            .as_ref()
            .filter(|it| it.customers().is_some())
    }

    /// Refuses a limited request. `cause` completes the error's sentence.
    pub(crate) fn require_whole_hub(&self, cause: &str) -> Result<(), ApiError> {
        let refusal = self
            .limited_caller()
            .and_then(|it| it.beyond_customers(cause));
        refusal.map_or(Ok(()), |refusal| Err(refusal.into()))
    }

    /// Refuses a limited request for other events than telemetry. The event that ends an alarm at a handover, for example,
    /// has the former customer's values.
    pub(crate) fn check_sources(&self) -> Result<(), ApiError> {
        let is_telemetry = |name: &str| name.eq_ignore_ascii_case(EventKind::Telemetry.name());
        if self.query.all("source").all(is_telemetry) {
            return Ok(());
        }
        self.require_whole_hub("to the source Telemetry")
    }

    pub(super) fn may_read_own(&self, action: Action) -> bool {
        self.customers().is_some() && READING_ACTIONS.contains(action)
    }

    pub(crate) fn limited_requests(&self) -> &RequestCounts {
        &self.shared.limited_requests
    }
}
