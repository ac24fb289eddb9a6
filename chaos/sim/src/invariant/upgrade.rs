//! An upgrade is not finished while a node runs the previous release.

use roost_model::Level;

use crate::audit::Audit;
use crate::history::{Call, Operation};

pub(super) fn check(operations: &[Operation], _audit: &Audit) -> Vec<String> {
    let old = |operation: &&Operation| matches!(operation.call, Call::Serve { level } if level < Level::NEWEST);
    let old: Vec<&Operation> = operations.iter().filter(old).collect();
    let is_finish = |operation: &&Operation| matches!(operation.call, Call::FinishUpgrade);
    let finished = operations
        .iter()
        .filter(is_finish)
        .filter(|operation| operation.value().is_some());
    let mut violations = Vec::new();
    for finished in finished {
        let end = finished.returned.unwrap_or(u64::MAX);
        let served = old.iter().find(|old| {
            old.invoked < finished.invoked && old.returned.is_none_or(|returned| returned > end)
        });
        if let Some(old) = served {
            violations.push(format!(
                "the upgrade finished at {} while node {} ran the previous release",
                finished.answered_at, old.node
            ));
        }
    }
    violations
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariant::testing::Fixture;

    #[test]
    fn finishing_an_upgrade_while_an_old_node_serves_is_a_violation() {
        let fixture = Fixture::new();
        let old = fixture.begin(Call::Serve {
            level: Level::FLOOR,
        });
        let early = fixture.begin(Call::FinishUpgrade);
        old.end(crate::history::Outcome::Unknown);
        early.end(crate::history::Outcome::Unknown);
        fixture.done(Call::FinishUpgrade);
        assert_eq!(fixture.violations(check), 0);
        let _old = fixture.begin(Call::Serve {
            level: Level::FLOOR,
        });
        fixture.done(Call::FinishUpgrade);
        assert_eq!(fixture.violations(check), 1);
    }
}
