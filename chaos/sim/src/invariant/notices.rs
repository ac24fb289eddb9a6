//! A session is notified of the versions of its desired properties in rising order, none twice.

use std::collections::BTreeMap;

use crate::audit::Audit;
use crate::history::{Call, Operation};

pub(super) fn check(operations: &[Operation], _audit: &Audit) -> Vec<String> {
    let mut violations = Vec::new();
    let mut received = BTreeMap::new();
    for operation in operations {
        let Call::Notice {
            device,
            epoch,
            version,
        } = &operation.call
        else {
            continue;
        };
        if let Some(before) = received.insert((device, epoch), *version)
            && before >= *version
        {
            violations.push(format!(
                "{device} received version {version} after version {before} in epoch {epoch}"
            ));
        }
    }
    violations
}

#[cfg(test)]
mod tests {
    use roost_model::ConnectionEpoch;

    use super::*;
    use crate::invariant::testing::Fixture;

    #[test]
    fn a_session_is_notified_of_each_version_once_and_in_order() {
        let fixture = Fixture::new();
        let notice = |device: &str, epoch, version| {
            fixture.done(Call::Notice {
                device: device.to_owned(),
                epoch: ConnectionEpoch(epoch),
                version,
            });
        };
        notice("d", 1, 3);
        notice("d", 1, 5);
        // Versions are tracked separately for each session and each device.
        notice("d", 2, 5);
        notice("e", 1, 1);
        assert_eq!(fixture.violations(check), 0);
        notice("d", 2, 5);
        assert_eq!(fixture.violations(check), 1, "repeated version");
        notice("d", 1, 4);
        assert_eq!(fixture.violations(check), 2, "older version");
    }
}
