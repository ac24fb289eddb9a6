use roost_model::job::{JobAction, JobId, JobSpec, JobTargets};
use roost_model::query::Source;
use roost_model::{SymmetricKey, Timestamp};

use super::support::Replica;
use crate::{CatalogCommand, JobCommand};

#[test]
fn no_target_is_due_in_a_range_that_ends_before_its_start() {
    let (replica, id) = (Replica::new(), JobId::parse("update").unwrap());
    let set_back = Timestamp(90_000)..=Timestamp(1_000);
    let page = replica.reader().running_targets(&id, set_back, &[], 10);
    assert_eq!(page.unwrap(), (Vec::new(), None));
}

#[test]
fn a_job_without_a_start_time_starts_at_the_time_of_its_entry() {
    let mut replica = Replica::new();
    let mut stored_start = |id: &str, start_at| {
        let id = JobId::parse(id).unwrap();
        let spec = JobSpec {
            targets: JobTargets::Condition("*".into()),
            source: Source::Devices,
            action: JobAction::UpdateTwin {
                tags: None,
                desired: None,
            },
            start_at,
            max_duration: None,
            rollout: None,
            files: Vec::new(),
            link_key: SymmetricKey::from_bytes(vec![1; 32]).unwrap(),
        };
        replica.run(JobCommand::Catalog(CatalogCommand::Create {
            id: id.clone(),
            spec: Box::new(spec),
            partitions: 1,
            max_active: 2,
        }));
        replica.reader().job_spec(&id).unwrap().unwrap().start_at
    };
    assert_eq!(stored_start("later", Timestamp::MAX), Timestamp::MAX);
    assert_eq!(stored_start("now", Timestamp::NEVER), replica.now);
}
