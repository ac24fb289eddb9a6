//! Once a device was disabled or deleted and that was acknowledged, it can neither connect nor have
//! anything acknowledged, until it is let in again.

use std::collections::BTreeMap;

use crate::sim::audit::Audit;
use crate::sim::history::{Access, Call, Operation, Outcome};

pub(super) fn check(operations: &[Operation], _audit: &Audit) -> Vec<String> {
    let mut admissions: BTreeMap<&str, Vec<(Access, &Operation)>> = BTreeMap::new();
    for operation in operations {
        if let Call::Admit { device, access } = &operation.call
            && !matches!(operation.outcome, Outcome::Refused(_))
        {
            admissions
                .entry(device)
                .or_default()
                .push((*access, operation));
        }
    }
    let mut breaches = Vec::new();
    for operation in operations.iter().filter(|one| one.value().is_some()) {
        let (Call::Attach { device, .. } | Call::Send { device, .. }) = &operation.call else {
            continue;
        };
        let Some(admissions) = admissions.get(device.as_str()) else {
            continue;
        };
        let shut = admissions.iter().find(|(access, out)| {
            *access != Access::Granted
                && out.value().is_some()
                && out.precedes(operation)
                && !is_let_in_between(admissions, out, operation)
        });
        if let Some((access, out)) = shut {
            breaches.push(format!(
                "{} was acknowledged although {} was {access:?} ({})",
                operation.call, device, out.invoked
            ));
        }
    }
    breaches
}

/// Whether the device may have been let in after it was turned away, and before an operation ended. What has
/// an unknown outcome may still be done at any time.
fn is_let_in_between(
    admissions: &[(Access, &Operation)],
    out: &Operation,
    operation: &Operation,
) -> bool {
    admissions.iter().any(|(access, admitted)| {
        let begun = operation.returned.is_none_or(|end| admitted.invoked < end);
        let over = admitted.precedes(out) && !matches!(admitted.outcome, Outcome::Unknown);
        *access == Access::Granted && begun && !over
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sim::history::Open;
    use crate::sim::invariant::testing::Story;

    fn admit(story: &Story, access: Access) -> Open {
        let device = "d".to_owned();
        story.begin(Call::Admit { device, access })
    }

    fn done() -> Outcome {
        Outcome::Done(crate::sim::history::Value::Nothing)
    }

    #[test]
    fn a_disabled_or_deleted_device_cannot_connect_until_readmitted() {
        for access in [Access::Disabled, Access::Deleted] {
            let story = Story::new();
            story.attach("d", 1);
            admit(&story, access).end(done());
            story.attach("e", 1);
            assert_eq!(story.breaches(check), 0);
            story.attach("d", 2);
            assert_eq!(story.breaches(check), 1);
            admit(&story, Access::Granted).end(done());
            story.attach("d", 3);
            assert_eq!(story.breaches(check), 1);
        }
    }

    #[test]
    fn what_a_session_sends_after_its_device_was_disabled_is_not_acknowledged() {
        let story = Story::new();
        let send = |number| {
            story.begin(Call::Send {
                device: "d".to_owned(),
                epoch: roost_model::ConnectionEpoch(1),
                number,
            })
        };
        let under_way = send(1);
        admit(&story, Access::Disabled).end(done());
        under_way.end(done());
        assert_eq!(story.breaches(check), 0, "it may have come before");
        send(2).end(done());
        assert_eq!(story.breaches(check), 1);
    }

    #[test]
    fn a_possibly_readmitted_device_may_connect() {
        let story = Story::new();
        // Nobody knows whether this is done, or when.
        admit(&story, Access::Granted).end(Outcome::Unknown);
        admit(&story, Access::Disabled).end(done());
        story.attach("d", 1);
        assert_eq!(story.breaches(check), 0);
        let story = Story::new();
        admit(&story, Access::Disabled).end(Outcome::Unknown);
        story.attach("d", 1);
        assert_eq!(story.breaches(check), 0, "he may not have been disabled");
    }
}
