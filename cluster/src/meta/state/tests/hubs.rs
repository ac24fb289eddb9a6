use roost_model::{ETag, codec};

use super::*;
use crate::ids::LAST_HUB;
use crate::meta::VERSION;
use crate::meta::samples::{new_hub, with_hubs};

fn create(name: &str, partitions: u16) -> MetaCommand {
    MetaCommand::CreateHub(new_hub(name, partitions))
}

#[track_caller]
fn assert_refused(state: &MetaState, command: MetaCommand, expected: MetaRejection) {
    let mut after = state.clone();
    assert_eq!(rejected(after.apply(command)), expected);
    assert_eq!(after, *state);
}

#[test]
fn a_second_hub_needs_the_cluster_key() {
    assert_refused(
        &formed(&[1]),
        create("b.local", 4),
        MetaRejection::NoClusterKey,
    );
}

#[test]
fn a_name_or_alias_belongs_to_one_hub() {
    let state = with_hubs(&[1, 1]);
    assert_eq!(state.hub_named("HUB1.local:8883"), Some(HubId(1)));
    assert_eq!(state.hub_named("hub1"), None);
    let taken = || MetaRejection::NameTaken("hub1.local".to_owned());
    assert_refused(&state, create("Hub1.Local", 4), taken());

    let mut hub = new_hub("other.local", 4);
    hub.settings
        .configuration
        .aliases
        .extend(HubName::parse("hub1.local"));
    let configure = |id| MetaCommand::Configure {
        hub: HubId(id),
        configuration: Box::new(hub.settings.configuration.clone()),
        read: ETag::default(),
    };
    assert_refused(&state, configure(0), taken());
    assert_eq!(state.clone().apply(configure(1)), MetaOutcome::Revised(1));
    assert_refused(&state, MetaCommand::CreateHub(hub), taken());
}

#[test]
fn a_creation_that_is_proposed_twice_makes_one_hub() {
    let mut state = with_hubs(&[1]);
    let command = create("b.local", 4);
    assert_eq!(state.apply(command.clone()), state.apply(command));
    assert_eq!(state.hubs.len(), 2);
}

#[test]
fn a_deleted_hub_frees_its_name_but_not_its_id() {
    let mut state = with_hubs(&[1, 1]);
    state.try_apply(MetaCommand::DeleteHub(HubId(1))).unwrap();
    state.try_apply(create("hub1.local", 4)).unwrap();
    assert_eq!(state.hub_named("hub1.local"), Some(HubId(2)));
    let deleted = [0, 1, 2, 3].map(|id| state.is_deleted(HubId(id)));
    assert_eq!(deleted, [false, true, false, false]);
    assert!(!MetaState::default().is_deleted(FIRST_HUB));
    assert_refused(
        &state,
        MetaCommand::DeleteHub(FIRST_HUB),
        MetaRejection::FirstHub,
    );
    assert_refused(
        &state,
        MetaCommand::DeleteHub(HubId(3)),
        MetaRejection::UnknownHub,
    );
}

#[test]
fn hub_count_partition_count_and_hub_ids_have_limits() {
    let one = || create("b.local", 1);
    assert_refused(
        &with_hubs(&[1; 100]),
        one(),
        MetaRejection::TooManyHubs(100),
    );
    assert_refused(
        &with_hubs(&[128; 8]),
        one(),
        MetaRejection::TooManyPartitions(1024),
    );
    let mut state = with_hubs(&[1]);
    for partitions in [0, 129] {
        assert_refused(
            &state,
            create("b.local", partitions),
            MetaRejection::InvalidShape,
        );
    }
    state.last_hub = HubId(LAST_HUB.0 - 1);
    state.try_apply(create("last.local", 1)).unwrap();
    assert_refused(&state, one(), MetaRejection::HubIdsUsedUp);
}

#[test]
fn small_hubs_are_spread_over_all_nodes() {
    let mut state = with_hubs(&[1; 12]);
    let count = |state: &MetaState, node, first: usize| {
        let holds = |(_, _, nodes): &(_, _, &[NodeId])| nodes[..first].contains(&NodeId(node));
        state.placements().filter(holds).count()
    };
    assert_eq!([1, 2, 3].map(|node| count(&state, node, 1)), [4; 3]);
    let node = NodeId(4);
    let address = "node4:7600".to_owned();
    state
        .try_apply(MetaCommand::Join { node, address })
        .unwrap();
    assert_eq!([1, 2, 3, 4].map(|node| count(&state, node, 3)), [9; 4]);
}

#[test]
fn hubs_are_stored_at_their_level_and_proposed_at_no_lower_one() {
    let mut state = with_hubs(&[2, 3]);
    let certificate = HubCertificate {
        chain_pem: "chain".into(),
        key_pem: "secret".into(),
    };
    let command = MetaCommand::SetCertificate(HubId(1), Some(certificate));
    assert!(!format!("{command:?}").contains("secret"));
    state.try_apply(command).unwrap();
    let read: MetaState =
        codec::decode_versioned(VERSION, &codec::encode(VERSION, &state)).unwrap();
    assert_eq!(read, state);
    state.try_apply(MetaCommand::DeleteHub(HubId(1))).unwrap();
    assert!(state.certificates.is_empty());
}

#[test]
fn a_hub_is_created_only_where_each_partition_has_a_majority() {
    let state = with_hubs(&[1]);
    let mut hub = new_hub("b.local", 4);
    let is_up = |node| node != NodeId(2);
    assert_eq!(
        state.check_majorities(&hub, &BTreeSet::new(), is_up),
        Ok(())
    );
    hub.replication = 2;
    assert_eq!(
        state.check_majorities(&hub, &BTreeSet::new(), is_up),
        Err(MetaRejection::NodeIsDown(NodeId(2)))
    );
}
