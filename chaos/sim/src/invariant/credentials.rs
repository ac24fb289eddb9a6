//! A token or certificate is accepted until it expires in true time, and never after.

use roost_model::ErrorCode;

use crate::audit::Audit;
use crate::clock::date;
use crate::history::{Call, Operation, Outcome};
use crate::timekeeping::TOLERANCE;
use crate::workload::is_guest;

pub(super) fn check(operations: &[Operation], audit: &Audit) -> Vec<String> {
    let mut violations = Vec::new();
    for operation in operations {
        let Call::Attach { device, expires_at } = &operation.call else {
            continue;
        };
        if operation.answered_at == u64::MAX
            || audit
                .uncertain_periods
                .overlaps(operation.asked_at, operation.answered_at)
        {
            continue;
        }
        let expires_at = expires_at.as_millis();
        let has_expired = expires_at + TOLERANCE < date(operation.asked_at).as_millis();
        let is_valid = expires_at > date(operation.answered_at).as_millis() + TOLERANCE;
        let violation = match &operation.outcome {
            Outcome::Done(_) if has_expired => "connected",
            // Guest devices are sometimes disabled or deleted, so they may be refused despite a valid credential.
            Outcome::Refused(ErrorCode::IotHubUnauthorized) if is_valid && !is_guest(device) => {
                "was refused"
            }
            _ => continue,
        };
        violations.push(format!(
            "{device} {violation} at {}: {}",
            date(operation.answered_at).to_iso(),
            operation.call
        ));
    }
    violations
}

#[cfg(test)]
mod tests {
    use roost_model::ConnectionEpoch;

    use super::*;
    use crate::history::Value;
    use crate::invariant::testing::Fixture;

    #[test]
    fn a_token_is_valid_until_it_expires() {
        let fixture = Fixture::new();
        fixture.advance_time(10_000);
        let connect = |expires_at, outcome| {
            let device = "d0".to_owned();
            let expires_at = date(expires_at);
            fixture
                .begin(Call::Attach { device, expires_at })
                .end(outcome);
        };
        let refused = || Outcome::Refused(ErrorCode::IotHubUnauthorized);
        let session = || Outcome::Done(Value::Session(ConnectionEpoch(1)));
        connect(20_000, session());
        connect(9_500, session());
        connect(10_500, refused());
        connect(5_000, refused());
        assert_eq!(fixture.violations(check), 0);
        connect(5_000, session());
        assert_eq!(fixture.violations(check), 1);
        connect(20_000, refused());
        assert_eq!(fixture.violations(check), 2);
    }
}
