use roost_model::{ETag, Permissions, Precondition, SharedAccessPolicy, SymmetricKey};

use super::*;

fn hub(state: &MetaState) -> &HubSettings {
    &state.hubs[&HubId(0)].settings
}

fn configure(state: &mut MetaState, depth: usize, read: ETag) -> MetaOutcome {
    let mut configuration = hub(state).configuration.clone();
    configuration.limits.max_twin_depth = depth;
    state.apply(MetaCommand::Configure {
        hub: HubId(0),
        configuration: Box::new(configuration),
        read,
    })
}

#[test]
fn a_hub_begins_with_the_configuration_that_it_was_formed_with() {
    let state = formed(&[1, 2, 3]);
    assert_eq!(hub(&state).configuration, settings().configuration);
    assert_eq!(hub(&state).configuration.limits, Limits::default());
}

#[test]
fn a_change_based_on_a_stale_version_is_rejected() {
    let mut state = formed(&[1]);
    let read = hub(&state).etag;
    assert_eq!(configure(&mut state, 12, read), MetaOutcome::Revised(1));
    let before = state.clone();
    assert_eq!(
        rejected(configure(&mut state, 13, read)),
        MetaRejection::PreconditionFailed
    );
    // Retry the first change, as after a lost response.
    assert_eq!(configure(&mut state, 12, read), MetaOutcome::Revised(1));
    assert_eq!(state, before);
    let read = hub(&state).etag;
    assert_eq!(configure(&mut state, 13, read), MetaOutcome::Revised(2));
    assert_eq!(hub(&state).configuration.limits.max_twin_depth, 13);
}

#[test]
fn a_policy_change_keeps_the_configuration_etag() {
    let mut state = formed(&[1]);
    let read = hub(&state).etag;
    let policy = SharedAccessPolicy {
        name: "owner".into(),
        primary: SymmetricKey::from_bytes(vec![1; 32]).unwrap(),
        secondary: SymmetricKey::from_bytes(vec![2; 32]).unwrap(),
        permissions: Permissions::ALL,
    };
    let change = AccessCommand::PutPolicy {
        policy,
        precondition: Precondition::None,
        limit: 16,
    };
    let put = state.apply(MetaCommand::Access {
        hub: HubId(0),
        change,
    });
    assert_eq!(put, MetaOutcome::Revised(1));
    assert_eq!(hub(&state).etag, read);
    assert_eq!(configure(&mut state, 12, read), MetaOutcome::Revised(2));
}

#[test]
fn an_unknown_hub_cannot_be_configured() {
    let mut state = formed(&[1]);
    let configuration = Box::new(hub(&state).configuration.clone());
    let change = |hub_id| MetaCommand::Configure {
        hub: HubId(hub_id),
        configuration: configuration.clone(),
        read: ETag::default(),
    };
    assert_eq!(rejected(state.apply(change(1))), MetaRejection::UnknownHub);
    let unformed = MetaState::default().apply(change(0));
    assert_eq!(rejected(unformed), MetaRejection::NotFormed);
}
