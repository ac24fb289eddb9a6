//! The steps of an operation. Each step returns the updated registration row.

use roost_model::identity::MOVING_REASON;
use roost_model::kv::MoveLock;
use roost_model::{IdentityRecord, Status};

use super::identity::{Placement, copy_of_twin, is_locked, is_pending, pending_reason};
use crate::assignment::Assignment;
use crate::error::Error;
use crate::registration::{Operation, PlacedIdentity, Progress, Registration, Step, Substatus};
use crate::service::Service;
use crate::webhook::WebhookCall;

/// The result of a step.
enum Next {
    Step(Step),
    Allocated(Box<Operation>),
    Assigned(PlacedIdentity),
    Failed(Error),
}

/// Runs the step of `row`. An error means that the step should be retried.
pub(super) async fn run(
    placement: Placement<'_>,
    row: &Registration,
) -> Result<Registration, Error> {
    let operation = placement.operation;
    let result = match &operation.step {
        Step::Allocate(call) => allocate(placement, call).await,
        Step::DisableOld => disable_old(placement).await,
        Step::Create => create(placement, row.number).await,
        Step::Enable {
            placed,
            status,
            reason,
        } => enable(placement, *placed, *status, reason.clone()).await,
        Step::DeleteOld(placed) => delete_old(placement, *placed).await,
        Step::RollBack(cause) => {
            let undone = roll_back(placement, row.number).await;
            undone.map(|()| Next::Failed(cause.clone()))
        }
    };
    let next = match (result, &operation.step) {
        (Ok(next), _) => next,
        (Err(error), _) if error.is_transient() || error.is_conflict() => return Err(error),
        (Err(error), Step::Allocate(_)) => Next::Failed(error),
        // The old identity remains disabled.
        (Err(_), Step::DeleteOld(placed)) => Next::Assigned(*placed),
        (Err(_), Step::RollBack(cause)) => Next::Failed(cause.clone()),
        (Err(error), _) => Next::Step(Step::RollBack(error)),
    };
    let now = placement.own_hub.now();
    Ok(match next {
        Next::Step(step) => {
            let operation = Operation {
                step,
                ..operation.clone()
            };
            row.advanced(Progress::Assigning(Box::new(operation)), now)
        }
        Next::Allocated(operation) => row.advanced(Progress::Assigning(operation), now),
        Next::Failed(error) => row.advanced(Progress::Failed(error), now),
        Next::Assigned(placed) => {
            let progress = Progress::Assigned {
                substatus: placed.substatus,
                payload: operation.payload.clone(),
            };
            let mut after = row.advanced(progress, now);
            after.assignment = Some(placement.assignment(placed));
            match Box::pin(placement.issue_certificate(placed)).await {
                Ok(certificate) => after.certificate.0 = certificate,
                Err(error) if error.should_retry() => return Err(error),
                // The device stays assigned, and can ask again.
                Err(error) => after.progress = Progress::Failed(error),
            }
            after
        }
    })
}

async fn allocate(placement: Placement<'_>, call: &WebhookCall) -> Result<Next, Error> {
    let service = Service::of(placement.own_hub);
    let allocation = call
        .send(placement.own_hub, placement.settings, service.webhook())
        .await?;
    let mut operation = placement.operation.clone();
    operation.target = allocation.hub;
    operation.payload = allocation.payload;
    if let Some(twin) = allocation.twin {
        operation.twin = twin;
    }
    let chosen = Placement {
        operation: &operation,
        ..placement
    };
    chosen.check_signer()?;
    let step = chosen.first_step();
    Ok(Next::Allocated(Box::new(Operation { step, ..operation })))
}

async fn disable_old(placement: Placement<'_>) -> Result<Next, Error> {
    // Check the link to the target first, so that a revoked link does not disconnect the device.
    placement.target()?;
    while let Some((hub, old)) = placement.old_identity().await? {
        placement.protect_gateway(&hub, &old).await?;
        if let lock @ Some(_) = MoveLock::of(&old) {
            placement.write_lock(&hub, &old, lock).await?;
            break;
        }
        let reason = Some(MOVING_REASON.to_owned());
        placement
            .set_status(&hub, &old, Status::Disabled, reason)
            .await?;
    }
    Ok(Next::Step(Step::Create))
}

async fn create(placement: Placement<'_>, number: u64) -> Result<Next, Error> {
    let target = placement.target()?;
    let old = placement.old_identity().await?;
    let source = old.as_ref().filter(|_| placement.operation.migrates_data);
    let moved = old.as_ref().map(|_| match source {
        Some(_) => Substatus::Migrated,
        None => Substatus::Reset,
    });
    let mut existing = placement.read(&target).await?;
    let disabled_reason = pending_reason(number);
    if let Some(leftover) = existing.take_if(|found| {
        is_pending(found) && found.status_reason.as_ref() != Some(&disabled_reason)
    }) {
        placement.delete(&target, &leftover).await?;
    }
    let copy = match source {
        Some((hub, old)) => Some(copy_of_twin(hub, &old.identity, &target).await?),
        None => None,
    };
    let record = match existing {
        Some(record) if is_pending(&record) => record,
        Some(record) => {
            let (placed, _) = placement.adopt(&target, &record, copy).await?;
            if let Some((hub, old)) = source {
                placement.copy_modules(hub, &old.identity, &target).await?;
            }
            let substatus = moved.unwrap_or(placed.substatus);
            return Ok(after_enabling(
                placement,
                PlacedIdentity {
                    substatus,
                    ..placed
                },
            ));
        }
        None => {
            let was_edge = source.is_some_and(|(_, old)| old.iot_edge);
            let twin = copy.unwrap_or_else(|| placement.operation.twin.update());
            placement
                .create(&target, twin, Some(disabled_reason), was_edge)
                .await?
        }
    };
    Box::pin(placement.end_earlier_certificates(&target, &record)).await?;
    if let Some((hub, old)) = source {
        placement.copy_modules(hub, &old.identity, &target).await?;
    }
    // An identity that an operator has disabled stays disabled in its new hub.
    let disabled = old.filter(|(_, old)| is_disabled_by_operator(old));
    let (status, reason) = match disabled {
        Some((_, old)) => (Status::Disabled, old.status_reason),
        None => (Status::Enabled, None),
    };
    let placed = PlacedIdentity {
        generation: record.generation,
        substatus: moved.unwrap_or(Substatus::Initial),
    };
    Ok(Next::Step(Step::Enable {
        placed,
        status,
        reason,
    }))
}

async fn enable(
    placement: Placement<'_>,
    placed: PlacedIdentity,
    status: Status,
    reason: Option<String>,
) -> Result<Next, Error> {
    let target = placement.target()?;
    let record = placement.read(&target).await?;
    let Some(record) = record.filter(|record| record.generation == placed.generation) else {
        return Ok(Next::Step(Step::Create));
    };
    if is_pending(&record) {
        placement
            .set_status(&target, &record, status, reason)
            .await?;
    }
    Ok(after_enabling(placement, placed))
}

fn after_enabling(placement: Placement<'_>, placed: PlacedIdentity) -> Next {
    match placement.previous_assignment() {
        Some(_) => Next::Step(Step::DeleteOld(placed)),
        None => Next::Assigned(placed),
    }
}

async fn delete_old(placement: Placement<'_>, placed: PlacedIdentity) -> Result<Next, Error> {
    let Some((hub, old)) = placement.old_identity().await? else {
        return Ok(Next::Assigned(placed));
    };
    // An operator has enabled the device since it was locked, so its copy in the new hub may be out of date.
    if !is_locked(&hub, &old).await? {
        return Ok(Next::Step(Step::DisableOld));
    }
    // An operator may have disabled the device since it was copied. If that happens after this read, the deletion fails.
    if is_disabled_by_operator(&old) {
        let target = placement.target()?;
        if let Some(new) = placement.read(&target).await?
            && new.is_enabled()
        {
            let reason = old.status_reason.clone();
            placement
                .set_status(&target, &new, Status::Disabled, reason)
                .await?;
        }
    }
    placement.delete(&hub, &old).await?;
    Ok(Next::Assigned(placed))
}

fn is_disabled_by_operator(record: &IdentityRecord) -> bool {
    !record.is_enabled() && record.status_reason.as_deref() != Some(MOVING_REASON)
}

async fn roll_back(placement: Placement<'_>, number: u64) -> Result<(), Error> {
    if let Ok(target) = placement.target()
        && let Some(new) = placement.read(&target).await?
        && new.status_reason == Some(pending_reason(number))
    {
        placement.delete(&target, &new).await?;
    }
    let Some((hub, old)) = placement.old_identity().await? else {
        return Ok(());
    };
    placement.write_lock(&hub, &old, None).await?;
    if old.status_reason.as_deref() == Some(MOVING_REASON) {
        placement
            .set_status(&hub, &old, Status::Enabled, None)
            .await?;
    }
    Ok(())
}

impl Placement<'_> {
    /// Returns the step that follows the choice of the hub.
    pub(crate) fn first_step(&self) -> Step {
        match self.previous_assignment() {
            Some(_) => Step::DisableOld,
            None => Step::Create,
        }
    }

    pub(crate) fn assignment(&self, placed: PlacedIdentity) -> Assignment {
        Assignment {
            hub: self.operation.target.clone(),
            device: self.operation.device.clone(),
            generation: placed.generation,
        }
    }

    /// Assigns the device in a single write if that cannot create a second identity: the identity already exists, or
    /// there is no other hub. Returns the identity and whether it was written, or `None` if the full steps are needed.
    pub(crate) async fn try_assign_directly(
        &self,
    ) -> Result<Option<(PlacedIdentity, bool)>, Error> {
        if self.previous_assignment().is_some() {
            return Ok(None);
        }
        let target = self.target()?;
        match self.read(&target).await? {
            Some(record) if !is_pending(&record) => {
                self.adopt(&target, &record, None).await.map(Some)
            }
            None if self.settings.links.is_empty() => {
                let record = self
                    .create(&target, self.operation.twin.update(), None, false)
                    .await?;
                let placed = PlacedIdentity {
                    generation: record.generation,
                    substatus: Substatus::Initial,
                };
                Ok(Some((placed, true)))
            }
            _ => Ok(None),
        }
    }
}
