//! Once disabling or deleting a device has been acknowledged, the device can neither connect nor have a message
//! acknowledged until access is granted again.

use std::collections::BTreeMap;

use crate::audit::Audit;
use crate::history::{Access, Call, Operation, Outcome};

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
    let mut violations = Vec::new();
    for operation in operations.iter().filter(|one| one.value().is_some()) {
        let (Call::Attach { device, .. } | Call::Send { device, .. }) = &operation.call else {
            continue;
        };
        let Some(admissions) = admissions.get(device.as_str()) else {
            continue;
        };
        let revoked = admissions.iter().find(|(access, revocation)| {
            *access != Access::Granted
                && revocation.value().is_some()
                && revocation.precedes(operation)
                && !may_be_readmitted(admissions, revocation, operation)
        });
        if let Some((access, revocation)) = revoked {
            violations.push(format!(
                "{} was acknowledged although {} was {access:?} ({})",
                operation.call, device, revocation.invoked
            ));
        }
    }
    violations
}

/// Whether the device may have been readmitted after `revocation`, and before an operation ended. A call of unknown
/// outcome may take effect at any time.
fn may_be_readmitted(
    admissions: &[(Access, &Operation)],
    revocation: &Operation,
    operation: &Operation,
) -> bool {
    admissions.iter().any(|(access, admitted)| {
        let begun = operation.returned.is_none_or(|end| admitted.invoked < end);
        let over = admitted.precedes(revocation) && !matches!(admitted.outcome, Outcome::Unknown);
        *access == Access::Granted && begun && !over
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::Open;
    use crate::invariant::testing::Fixture;

    fn admit(fixture: &Fixture, access: Access) -> Open {
        let device = "d".to_owned();
        fixture.begin(Call::Admit { device, access })
    }

    fn done() -> Outcome {
        Outcome::Done(crate::history::Value::Nothing)
    }

    #[test]
    fn a_disabled_or_deleted_device_cannot_connect_until_readmitted() {
        for access in [Access::Disabled, Access::Deleted] {
            let fixture = Fixture::new();
            fixture.attach("d", 1);
            admit(&fixture, access).end(done());
            fixture.attach("e", 1);
            assert_eq!(fixture.violations(check), 0);
            fixture.attach("d", 2);
            assert_eq!(fixture.violations(check), 1);
            admit(&fixture, Access::Granted).end(done());
            fixture.attach("d", 3);
            assert_eq!(fixture.violations(check), 1);
        }
    }

    #[test]
    fn events_sent_after_disabling_are_not_acknowledged() {
        let fixture = Fixture::new();
        let send = |number| {
            fixture.begin(Call::Send {
                device: "d".to_owned(),
                epoch: roost_model::ConnectionEpoch(1),
                number,
            })
        };
        let in_flight = send(1);
        admit(&fixture, Access::Disabled).end(done());
        in_flight.end(done());
        assert_eq!(fixture.violations(check), 0, "it may have come before");
        send(2).end(done());
        assert_eq!(fixture.violations(check), 1);
    }

    #[test]
    fn a_possibly_readmitted_device_may_connect() {
        let fixture = Fixture::new();
        // This call may take effect at any later time.
        admit(&fixture, Access::Granted).end(Outcome::Unknown);
        admit(&fixture, Access::Disabled).end(done());
        fixture.attach("d", 1);
        assert_eq!(fixture.violations(check), 0);
        let fixture = Fixture::new();
        admit(&fixture, Access::Disabled).end(Outcome::Unknown);
        fixture.attach("d", 1);
        assert_eq!(
            fixture.violations(check),
            0,
            "it may not have been disabled"
        );
    }
}
