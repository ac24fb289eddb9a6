//! Every acknowledged consumer group and checkpoint is stored. The workload deletes none.

use crate::sim::audit::Audit;
use crate::sim::history::{Call, Operation};

pub(super) fn check(operations: &[Operation], audit: &Audit) -> Vec<String> {
    let acknowledged = operations
        .iter()
        .filter(|operation| operation.value().is_some());
    let violation = |operation: &Operation| match &operation.call {
        Call::CreateGroup { group } if !audit.groups.contains(group) => {
            Some(format!("consumer group {group} is lost"))
        }
        Call::SetCheckpoint { group } if !audit.checkpoints.contains(group) => {
            Some(format!("the checkpoint of {group} is lost"))
        }
        _ => None,
    };
    acknowledged.filter_map(violation).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sim::invariant::testing::Fixture;

    #[test]
    fn only_acknowledged_groups_and_checkpoints_must_be_stored() {
        let fixture = Fixture::new();
        let group = || "g".to_owned();
        drop(fixture.begin(Call::CreateGroup { group: group() }));
        assert_eq!(fixture.violations(check), 0);
        fixture.done(Call::CreateGroup { group: group() });
        fixture.done(Call::SetCheckpoint { group: group() });
        assert_eq!(fixture.violations(check), 2);
        let audit = Audit {
            groups: [group()].into(),
            checkpoints: [group()].into(),
            ..Audit::default()
        };
        assert_eq!(check(&fixture.operations(), &audit), [""; 0]);
    }
}
