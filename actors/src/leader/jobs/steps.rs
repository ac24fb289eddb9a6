//! Proposes steps (state changes of a job's targets) in such a way that a permanent rejection fails only the target
//! that causes it.

use roost_model::ErrorCode;
use roost_model::job::{JobKind, TargetError, TargetFault, TargetState};
use roost_partition::{StepAction, TargetStep};

use crate::wire::error::{HubError, Refused};

/// Proposes `steps` together, or one by one if that is rejected. Returns whether each was applied.
pub(super) async fn propose_or_fail<F: Future<Output = Result<Vec<bool>, Refused>>>(
    kind: JobKind,
    steps: Vec<TargetStep>,
    propose: impl Fn(Vec<TargetStep>) -> F,
) -> Result<Vec<bool>, Refused> {
    match propose(steps.clone()).await {
        Err(refused) if is_permanent(&refused) && !steps.is_empty() => {}
        result => return result,
    }
    let mut applied = Vec::new();
    for step in steps {
        match propose(vec![step.clone()]).await {
            Err(refused) if is_permanent(&refused) => {
                let action = failure_action(kind, refused);
                propose(vec![TargetStep { action, ..step }]).await?;
                applied.push(false);
            }
            result => applied.push(result?.contains(&true)),
        }
    }
    Ok(applied)
}

pub(super) fn is_patch(step: &TargetStep) -> bool {
    matches!(step.action, StepAction::Patch { .. })
}

/// Returns whether a retry cannot succeed. A conflict is temporary: it clears when the cluster's upgrade is finished.
fn is_permanent(refused: &Refused) -> bool {
    let code = HubError::from(refused.clone()).code();
    !code.is_transient() && code != ErrorCode::GenericConflict
}

fn failure_action(kind: JobKind, refused: Refused) -> StepAction {
    let fault = if kind == JobKind::InvokeMethod {
        TargetFault::MethodFailed
    } else {
        TargetFault::TwinUpdateRefused
    };
    StepAction::Set {
        state: TargetState::Failed,
        response: None,
        error: Some(TargetError::new(fault, HubError::from(refused).to_string())),
    }
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;
    use std::future::ready;

    use futures::FutureExt as _;
    use roost_model::{DeviceId, Identity};

    use super::*;

    #[test]
    fn a_permanent_rejection_fails_only_its_own_target() {
        let kind = JobKind::InvokeMethod;
        let steps = ["a", "b", "c"].map(|id| TargetStep {
            identity: Identity::device(DeviceId::parse(id).unwrap()),
            version: 0,
            action: StepAction::Call,
        });
        let log = RefCell::new(Vec::new());
        let run = |refused: Refused| {
            let propose = |batch: Vec<TargetStep>| {
                if batch.contains(&steps[1]) {
                    return ready(Err(refused.clone()));
                }
                log.borrow_mut()
                    .extend(batch.iter().map(|step| step.action.clone()));
                ready(Ok(vec![true; batch.len()]))
            };
            propose_or_fail(kind, steps.to_vec(), propose)
                .now_or_never()
                .unwrap()
        };
        assert_eq!(run(Refused::Unknown), Err(Refused::Unknown));
        let permanent = Refused::rejected(ErrorCode::MessageTooLarge, "too large");
        assert_eq!(run(permanent.clone()), Ok(vec![true, false, true]));
        assert_eq!(
            log.take(),
            [
                StepAction::Call,
                failure_action(kind, permanent),
                StepAction::Call
            ]
        );
    }
}
