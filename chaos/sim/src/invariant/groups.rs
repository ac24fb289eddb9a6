//! Every acknowledged consumer group and checkpoint is stored. The workload deletes none.

use crate::audit::Audit;
use crate::history::{Action, Record};

pub(super) fn check(records: &[Record], audit: &Audit) -> Vec<String> {
    let acknowledged = records.iter().filter(|record| record.value().is_some());
    let violation = |record: &Record| match &record.action {
        Action::CreateGroup { group } if !audit.groups.contains(group) => {
            Some(format!("consumer group {group} is lost"))
        }
        Action::SetCheckpoint { group } if !audit.checkpoints.contains(group) => {
            Some(format!("the checkpoint of {group} is lost"))
        }
        _ => None,
    };
    acknowledged.filter_map(violation).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::{Outcome, Value};
    use crate::invariant::testing::Fixture;

    #[test]
    fn only_acknowledged_groups_and_checkpoints_must_be_stored() {
        let fixture = Fixture::new();
        let group = || "g".to_owned();
        let done = |action: Action| {
            let open = fixture.begin_action(action);
            open.end(Outcome::Done(Value::Nothing));
        };
        drop(fixture.begin_action(Action::CreateGroup { group: group() }));
        assert_eq!(check(&fixture.records(), &Audit::default()).len(), 0);
        done(Action::CreateGroup { group: group() });
        done(Action::SetCheckpoint { group: group() });
        assert_eq!(check(&fixture.records(), &Audit::default()).len(), 2);
        let audit = Audit {
            groups: [group()].into(),
            checkpoints: [group()].into(),
            ..Audit::default()
        };
        assert_eq!(check(&fixture.records(), &audit), [""; 0]);
    }
}
