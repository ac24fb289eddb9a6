//! A method is performed once at most, by the device that it is for, and its caller gets the response
//! that this device gave.

use std::collections::BTreeMap;

use crate::audit::Audit;
use crate::history::{Call, Operation, Value};

pub(super) fn check(operations: &[Operation], _audit: &Audit) -> Vec<String> {
    let mut violations = Vec::new();
    let mut performed: BTreeMap<u64, Vec<&str>> = BTreeMap::new();
    for operation in operations {
        if let Call::Perform { device, number } = &operation.call {
            performed.entry(*number).or_default().push(device);
        }
    }
    for (number, devices) in performed.iter().filter(|(_, devices)| devices.len() > 1) {
        violations.push(format!("method {number} was performed by {devices:?}"));
    }
    for operation in operations {
        let Call::Invoke { device, number } = &operation.call else {
            continue;
        };
        let by = performed.get(number).and_then(|devices| devices.first());
        if by.is_some_and(|by| by != device) {
            violations.push(format!(
                "method {number} is for {device} and not for {by:?}"
            ));
        }
        if let Some(Value::Answer(response)) = operation.value()
            && (response != number || by.is_none())
        {
            violations.push(format!(
                "method {number} was answered {response}, by {by:?}"
            ));
        }
    }
    violations
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::{Open, Outcome};
    use crate::invariant::testing::Fixture;

    fn invoke(fixture: &Fixture, number: u64) -> Open {
        let device = "d".to_owned();
        fixture.begin(Call::Invoke { device, number })
    }

    fn perform(fixture: &Fixture, device: &str, number: u64) {
        let device = device.to_owned();
        fixture.done(Call::Perform { device, number });
    }

    #[test]
    fn a_method_of_unknown_outcome_runs_at_most_once() {
        let fixture = Fixture::new();
        invoke(&fixture, 1).end(Outcome::Unknown);
        invoke(&fixture, 2).end(Outcome::Unknown);
        perform(&fixture, "d", 2);
        assert_eq!(fixture.violations(check), 0);
        perform(&fixture, "d", 2);
        assert_eq!(fixture.violations(check), 1);
    }

    #[test]
    fn a_method_is_performed_by_the_device_that_it_is_for() {
        let fixture = Fixture::new();
        invoke(&fixture, 1).end(Outcome::Unknown);
        perform(&fixture, "e", 1);
        assert_eq!(fixture.violations(check), 1);
    }

    #[test]
    fn the_caller_must_get_the_response_that_the_device_sent() {
        let response = |response| Outcome::Done(Value::Answer(response));
        let fixture = Fixture::new();
        let call = invoke(&fixture, 1);
        perform(&fixture, "d", 1);
        call.end(response(1));
        assert_eq!(fixture.violations(check), 0);
        invoke(&fixture, 2).end(response(2));
        assert_eq!(fixture.violations(check), 1, "nobody has performed it");
        let call = invoke(&fixture, 3);
        perform(&fixture, "d", 3);
        call.end(response(1));
        assert_eq!(
            fixture.violations(check),
            2,
            "it is another call's response"
        );
    }
}
