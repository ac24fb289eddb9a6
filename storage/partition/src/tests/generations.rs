use roost_model::twin::TwinLimits;
use roost_model::{DetachReason, Generation, IdentityRecord, Level, Limits, Precondition};

use super::support::{Replica, attach, create, edge, id, patch, record, update};
use crate::operation::IdentityPut;
use crate::{
    DeleteIdentity, DeployModules, JobOperation, PutIdentity, PutMode, RegistryLimits, Rejection,
    RestoreIdentity,
};

const AGENT: &str = "gate/$edgeAgent";

fn replica() -> Replica {
    let mut replica = Replica::new();
    replica.level = Level::V0_5;
    replica
}

fn restore(name: &str, generation: u64) -> RestoreIdentity {
    let operation = create(name);
    let put = PutIdentity {
        draft: operation.draft,
        replace_authentication: true,
        mode: PutMode::CreateOrUpdate,
        precondition: Precondition::None,
        twin: None,
        limits: operation.limits,
    };
    RestoreIdentity {
        put,
        generation: Some(Generation(generation)),
    }
}

fn restore_gateway() -> RestoreIdentity {
    let mut operation = restore("gate", 10);
    operation.put.draft.edge = Some(edge());
    operation
}

fn stored(replica: &Replica, name: &str) -> IdentityRecord {
    replica.reader().identity(&id(name)).unwrap().unwrap()
}

fn delete(replica: &mut Replica, name: &str) {
    let outcome = replica.execute(DeleteIdentity {
        identity: id(name),
        precondition: Precondition::None,
    });
    assert!(outcome.is_ok());
}

fn assert_agent_keeps_its_generation(replica: &mut Replica) {
    let before = stored(replica, AGENT).generation;
    assert!(matches!(
        replica.execute(restore(AGENT, 77)),
        Ok(IdentityPut::Updated(_))
    ));
    assert_eq!(stored(replica, AGENT).generation, before);
    replica.assert_invariants();
}

#[test]
fn only_a_new_identity_takes_the_imported_generation() {
    let mut replica = replica();
    assert!(matches!(
        replica.execute(restore("dev", 5)),
        Ok(IdentityPut::Created(_))
    ));
    assert!(matches!(
        replica.execute(restore("dev", 6)),
        Ok(IdentityPut::Updated(_))
    ));
    assert_eq!(stored(&replica, "dev").generation, Generation(5));
    replica.assert_invariants();
}

#[test]
fn an_imported_generation_is_never_allocated() {
    let mut replica = replica();
    let ahead_of_the_clock = replica.now.as_millis() + 4;
    replica.run(restore("dev", ahead_of_the_clock));
    for _ in 0..4 {
        delete(&mut replica, "dev");
        assert!(replica.create("dev").generation.get() > ahead_of_the_clock);
    }
    replica.assert_invariants();
}

#[test]
fn a_refused_line_reserves_no_generation() {
    let mut replica = replica();
    assert_eq!(
        replica.reject(restore("dev/mod", 1 << 60)),
        Rejection::DeviceNotFound
    );
    assert_eq!(
        replica.create("dev").generation.get(),
        replica.now.as_millis()
    );
}

#[test]
fn the_connections_of_the_deleted_identity_stay_ended() {
    let mut replica = replica();
    let deleted = replica.create("dev");
    let epoch = replica.attach("dev").epoch;
    let authenticated = attach(&stored(&replica, "dev"));
    delete(&mut replica, "dev");
    replica.run(restore("dev", deleted.generation.get()));

    assert_eq!(replica.reject(authenticated), Rejection::IdentityChanged);
    let late = record("dev", epoch, 1, "late");
    assert_eq!(replica.append(&[late]).exceptions.len(), 1);
    assert!(replica.bodies().is_empty());
    assert!(replica.attach("dev").epoch > epoch);
    replica.assert_invariants();
}

#[test]
fn a_runtime_module_takes_the_generation_of_its_first_line() {
    let mut replica = replica();
    replica.run(restore_gateway());
    // A resumed import repeats lines.
    replica.run(restore_gateway());
    replica.run(restore(AGENT, 11));
    assert_eq!(stored(&replica, AGENT).generation, Generation(11));
    assert_agent_keeps_its_generation(&mut replica);
}

#[test]
fn a_deployed_module_takes_its_generation_only_while_its_device_is_being_restored() {
    let mut replica = replica();
    replica.run(restore_gateway());
    let deploy_and_restore = |replica: &mut Replica, module: &str| {
        replica.run(JobOperation::Deploy(DeployModules {
            device: id("gate").device,
            generation: Generation(10),
            modules: vec![(module.parse().unwrap(), patch(r#"{"a":1}"#))],
            limits: (
                RegistryLimits::default(),
                TwinLimits::from(&Limits::default()),
            ),
        }));
        let name = format!("gate/{module}");
        assert!(matches!(
            replica.execute(restore(&name, 12)),
            Ok(IdentityPut::Updated(_))
        ));
        stored(replica, &name).generation
    };
    assert_eq!(deploy_and_restore(&mut replica, "early"), Generation(12));
    // The last step of a restore updates the device.
    replica.run(restore_gateway());
    assert_ne!(deploy_and_restore(&mut replica, "late"), Generation(12));
    replica.assert_invariants();
}

#[test]
fn a_runtime_module_that_the_import_did_not_create_keeps_its_generation() {
    let mut replica = replica();
    replica.run(restore_gateway());
    delete(&mut replica, "gate");
    replica.run(restore_gateway().put);
    replica.run(restore_gateway());
    assert_agent_keeps_its_generation(&mut replica);
}

#[test]
fn a_runtime_module_that_was_updated_or_has_connected_keeps_its_generation() {
    let uses: [fn(&mut Replica); 3] = [
        |replica| drop(replica.update(update(&stored(replica, AGENT)))),
        |replica| drop(replica.attach(AGENT)),
        |replica| {
            replica.attach(AGENT);
            replica.detach(AGENT, DetachReason::Clean);
        },
    ];
    for use_agent in uses {
        let mut replica = replica();
        replica.run(restore_gateway());
        use_agent(&mut replica);
        assert_agent_keeps_its_generation(&mut replica);
    }
}
