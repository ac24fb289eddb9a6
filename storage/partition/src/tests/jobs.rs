use std::time::Duration;

use roost_model::job::{JobAction, JobCounts, JobId, JobSpec, JobTargets};
use roost_model::query::Source;
use roost_model::{SymmetricKey, Timestamp};

use super::support::{GROUP, Replica};
use crate::{CatalogOperation, JobOperation, JobRequest, suspend_jobs};

pub(super) fn spec_starting_at(start_at: Timestamp) -> JobSpec {
    JobSpec {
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
    }
}

#[test]
fn no_target_is_due_in_a_range_that_ends_before_its_start() {
    let replica = Replica::new();
    let id = JobId::parse("update").unwrap();
    let set_back = Timestamp(90_000)..=Timestamp(1_000);
    let page = replica.reader().running_targets(&id, set_back, &[], 10);
    assert_eq!(page.unwrap(), (Vec::new(), None));
}

#[test]
fn a_job_without_a_start_time_starts_at_the_time_of_its_entry() {
    let mut replica = Replica::new();
    let mut stored_start = |id: &str, start_at| {
        let id = JobId::parse(id).unwrap();
        let spec = spec_starting_at(start_at);
        replica.run(JobOperation::Catalog(CatalogOperation::Create {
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

#[test]
fn a_job_restored_twice_resumes_with_its_remaining_time() {
    let at = Timestamp::from_secs;
    let mut replica = Replica::new();
    let id = JobId::parse("update").unwrap();
    let mut spec = spec_starting_at(at(2000));
    spec.max_duration = Some(Duration::from_secs(60));
    replica.run(JobOperation::Catalog(CatalogOperation::Create {
        id: id.clone(),
        spec: Box::new(spec),
        partitions: 1,
        max_active: 1,
    }));
    suspend_jobs(&replica.store, GROUP, &(at(2020)..at(3000))).unwrap();
    suspend_jobs(&replica.store, GROUP, &(at(4000)..at(5000))).unwrap();

    replica.now = at(9000);
    let resume = JobRequest::Resume(JobCounts::default());
    replica.run(JobOperation::Catalog(CatalogOperation::Control(
        id.clone(),
        resume,
    )));
    let spec = replica.reader().job_spec(&id).unwrap().unwrap();
    assert_eq!(spec.end_at().since(replica.now).as_secs(), 40);
    assert!(!replica.reader().is_job_suspended(&id).unwrap());
}
