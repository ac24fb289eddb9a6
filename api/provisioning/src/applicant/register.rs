//! Starts the operation of an authenticated device.

use futures::future::BoxFuture;
use serde_json::Value;

use super::{AuthenticatedDevice, Claim, log_refusal};
use crate::attest::Attested;
use crate::enrollment::AllocationPolicy;
use crate::error::Error;
use crate::issuance::Order;
use crate::operation::{self, Placement};
use crate::registration::{CertificateState, Operation, Progress, Registration, Step};
use crate::settings::{HubRef, Settings};
use crate::webhook::WebhookCall;
use crate::{allocation, metrics};

impl Claim {
    /// Boxes [`Claim::register`], so that the protocol crates do not compile it.
    pub(super) fn register_boxed<'a>(
        &'a self,
        caller: AuthenticatedDevice,
        payload: Option<&'a Value>,
        order: Option<&'a Order>,
    ) -> BoxFuture<'a, Result<u64, Error>> {
        Box::pin(self.register(caller, payload, order))
    }

    /// Starts or joins a registration and returns the number of the operation to poll.
    async fn register(
        &self,
        caller: AuthenticatedDevice,
        payload: Option<&Value>,
        order: Option<&Order>,
    ) -> Result<u64, Error> {
        let edge = &self.edge;
        let row = caller.row.as_ref();
        let before = row.map(|row| &row.value);
        let enrollment = &caller.attested.enrollment;
        let is_own = caller.own_registration().is_some();
        if !is_own && !enrollment.is_enabled && enrollment.group().is_some() {
            // A group is disabled when its key has leaked, and that key must neither add rows nor change those of other
            // enrollments.
            metrics::finished(edge, Progress::Disabled.name());
            return Ok(0);
        }
        if let Some(pending) = before.filter(|before| before.operation().is_some()) {
            operation::resume_if_stalled(edge, pending);
            if is_own && order.is_some() && pending.order() != order {
                return Err(Error::unavailable(
                    "an earlier request is registering this id",
                ));
            }
            let busy = || Error::unavailable("another enrollment is registering this id");
            return is_own.then_some(pending.number).ok_or_else(busy);
        }
        if let Some(error) = caller.takeover_refusal(edge).await? {
            log_refusal(Some(edge.hub_label()), "", self.id.as_str(), &error);
            metrics::finished(edge, Progress::Failed(error).name());
            return Ok(0);
        }
        let mut after = Registration::begin(
            &self.id,
            enrollment.group(),
            before,
            Progress::Disabled,
            edge.now(),
        );
        let mut has_written = false;
        if enrollment.is_enabled {
            match self.assign(&caller, payload, order, &mut after).await {
                Ok(written) => has_written = written,
                Err(error) if error.is_transient() || error.is_conflict() => return Err(error),
                Err(error) => after.progress = Progress::Failed(error),
            }
        }
        if let Some(before) =
            before.filter(|before| !has_written && is_same_outcome(before, &after))
        {
            let is_assigned = matches!(before.progress, Progress::Assigned { .. });
            metrics::finished(
                edge,
                if is_assigned {
                    "unchanged"
                } else {
                    before.progress.name()
                },
            );
            return Ok(before.number);
        }
        operation::store(edge, row, &after).await?;
        if after.operation().is_some() {
            operation::start(edge, &after);
        }
        Ok(after.number)
    }

    /// Assigns the device at once, or records a pending operation in `after`, the new registration row. Returns whether
    /// an identity was written.
    async fn assign(
        &self,
        caller: &AuthenticatedDevice,
        payload: Option<&Value>,
        order: Option<&Order>,
        after: &mut Registration,
    ) -> Result<bool, Error> {
        let settings = caller.catalog.settings()?;
        let mut operation = self.plan(settings, &caller.attested, after, payload)?;
        if !matches!(operation.step, Step::Allocate(_)) {
            let placement = Placement {
                own_hub: &self.edge,
                settings,
                id: &self.id,
                row: caller.row.as_ref(),
                operation: &operation,
                order,
            };
            if let Some((placed, has_written)) = placement.try_assign_directly().await? {
                after.assignment = Some(placement.assignment(placed));
                after.certificate.0 = placement.issue_certificate(placed).await?;
                after.progress = Progress::Assigned {
                    substatus: placed.substatus,
                    payload: None,
                };
                return Ok(has_written);
            }
            operation.step = placement.first_step();
        }
        after.certificate.0 =
            order.map(|order| CertificateState::Requested(Box::new(order.clone())));
        after.progress = Progress::Assigning(Box::new(operation));
        Ok(false)
    }

    fn plan(
        &self,
        settings: &Settings,
        attested: &Attested,
        registration: &Registration,
        payload: Option<&Value>,
    ) -> Result<Operation, Error> {
        let enrollment = &attested.enrollment;
        let current = registration.assignment.as_ref();
        let hubs = allocation::candidates(&self.edge, settings, enrollment, current)?;
        let call = match enrollment.policy {
            AllocationPolicy::Custom => {
                WebhookCall::new(&self.edge, &self.id, attested, current, &hubs, payload)
            }
            _ => None,
        };
        let (target, step) = match call {
            Some(call) => (HubRef::Own, Step::Allocate(call)),
            None => (allocation::by_hash(&self.id, hubs), Step::Create),
        };
        // A device that sends its id in a different letter case keeps its identity.
        let is_same = |device: &&roost_model::DeviceId| {
            enrollment.device_id.is_none()
                && device
                    .as_str()
                    .eq_ignore_ascii_case(attested.device.as_str())
        };
        let device = current.map(|current| &current.device).filter(is_same);
        Ok(Operation {
            device: device.unwrap_or(&attested.device).clone(),
            proof: attested.proof.clone(),
            iot_edge: enrollment.iot_edge,
            migrates_data: enrollment.migrates_data,
            target,
            twin: enrollment.twin.clone(),
            payload: None,
            step,
        })
    }
}

/// Returns `true` if `after` adds nothing to the stored row, so that the write can be skipped.
fn is_same_outcome(before: &Registration, after: &Registration) -> bool {
    let is_same = match (&before.progress, &after.progress) {
        (Progress::Assigned { payload, .. }, Progress::Assigned { .. }) => payload.is_none(),
        (before, after) => before == after,
    };
    is_same
        && before.assignment == after.assignment
        && before.group == after.group
        && before.certificate == after.certificate
}
