use roost_model::{HubConfiguration, HubName, Incarnation, Limits};

use super::*;
use crate::meta::AccessCommand;

mod access;
mod addresses;
mod configuration;
mod hubs;
mod moves;
mod topology;

fn settings() -> HubSettings {
    let name = HubName::parse("hub.local").unwrap();
    HubSettings::new(HubConfiguration::new(name), BTreeMap::new())
}

fn formed(nodes: &[u64]) -> MetaState {
    let mut state = MetaState::default();
    let form = MetaCommand::Form {
        cluster: 7,
        nodes: nodes
            .iter()
            .map(|id| (NodeId(*id), format!("127.0.0.{id}:7600")))
            .collect(),
        definition: Box::new(HubDefinition {
            partitions: 4,
            replication: 3,
            settings: settings(),
        }),
    };
    assert_eq!(state.apply(form), MetaOutcome::Done);
    state
}

fn announce(node: u64, incarnation: u64) -> MetaCommand {
    MetaCommand::Announce {
        node: NodeId(node),
        start: Start {
            incarnation: Incarnation(incarnation),
            ..Start::default()
        },
        address: format!("127.0.0.{node}:7600"),
        at: Timestamp(1),
    }
}

fn rejected(outcome: MetaOutcome) -> MetaRejection {
    match outcome {
        MetaOutcome::Rejected(rejection) => rejection,
        done => panic!("the command was not rejected: {done:?}"),
    }
}

fn remove_node(node: u64, after: u32) -> MetaCommand {
    MetaCommand::Remove {
        node: NodeId(node),
        after,
    }
}

#[test]
fn a_cluster_is_formed_once() {
    let mut state = formed(&[1, 2, 3]);
    let before = state.clone();
    let again = MetaCommand::Form {
        cluster: 8,
        nodes: vec![],
        definition: Box::new(HubDefinition {
            partitions: 1,
            replication: 1,
            settings: settings(),
        }),
    };
    assert_eq!(rejected(state.apply(again)), MetaRejection::AlreadyFormed);
    assert_eq!(state, before);
}

#[test]
fn nothing_can_be_done_before_the_cluster_is_formed() {
    let mut state = MetaState::default();
    assert_eq!(
        rejected(state.apply(announce(1, 1))),
        MetaRejection::NotFormed
    );
}

#[test]
fn a_repeated_incarnation_is_stale() {
    let mut state = formed(&[1, 2, 3]);
    assert_eq!(state.apply(announce(2, 5)), MetaOutcome::Done);
    let stale = rejected(state.apply(announce(2, 5)));
    assert_eq!(stale, MetaRejection::StaleIncarnation(NodeId(2)));
}

#[test]
fn a_stale_copy_of_a_data_folder_is_rejected_even_after_many_restarts() {
    let mut state = formed(&[1, 2, 3]);
    let mut restart = |incarnation, mark, after| {
        let start = Start {
            incarnation: Incarnation(incarnation),
            mark,
            after,
        };
        state.apply(MetaCommand::Announce {
            node: NodeId(2),
            start,
            address: "127.0.0.2:7600".into(),
            at: Timestamp(1),
        })
    };
    assert_eq!(restart(1, 10, 0), MetaOutcome::Done);
    // The node exited before it learned of its admission.
    assert_eq!(restart(2, 10, 0), MetaOutcome::Done);
    assert_eq!(restart(3, 11, 10), MetaOutcome::Done);
    assert_eq!(restart(4, 12, 11), MetaOutcome::Done);
    // A copy taken between the last two starts and restarted repeatedly, then an empty folder.
    for (incarnation, mark, after) in [(4, 13, 11), (5, 13, 11), (50, 13, 11), (50, 14, 0)] {
        let stale = rejected(restart(incarnation, mark, after));
        assert_eq!(stale, MetaRejection::StaleIncarnation(NodeId(2)));
    }
    assert_eq!(restart(5, 15, 12), MetaOutcome::Done);
}

#[test]
fn the_address_of_a_node_that_never_started_can_be_corrected() {
    let mut state = formed(&[1, 2, 3]);
    let join = |port| MetaCommand::Join {
        node: NodeId(4),
        address: format!("127.0.0.4:{port}"),
    };
    assert_eq!(state.apply(join(76)), MetaOutcome::Done);
    assert_eq!(state.apply(join(7600)), MetaOutcome::Done);
    assert_eq!(state.nodes[&NodeId(4)].address, "127.0.0.4:7600");
    assert_eq!(state.apply(announce(4, 1)), MetaOutcome::Done);
    let taken = rejected(state.apply(join(7601)));
    assert_eq!(taken, MetaRejection::NodeIdUsed(NodeId(4)));
}

#[test]
fn a_removed_node_is_replaced_and_its_id_never_used_again() {
    let mut state = formed(&[1, 2, 3]);
    assert_eq!(state.apply(remove_node(3, 0)), MetaOutcome::Done);
    assert!(
        state.hubs[&HubId(0)]
            .placement
            .iter()
            .flatten()
            .all(|node| *node != NodeId(3))
    );
    let rejoin = MetaCommand::Join {
        node: NodeId(3),
        address: "127.0.0.9:7600".into(),
    };
    assert_eq!(
        rejected(state.apply(rejoin)),
        MetaRejection::NodeIdUsed(NodeId(3))
    );
    let fresh = MetaCommand::Join {
        node: NodeId(4),
        address: "127.0.0.4:7600".into(),
    };
    assert_eq!(state.apply(fresh), MetaOutcome::Done);
    assert!(
        state.hubs[&HubId(0)]
            .placement
            .iter()
            .all(|replicas| replicas.len() == 3)
    );
    // Only the first placement may ever initialize a group.
    assert!(
        state.hubs[&HubId(0)]
            .initial
            .iter()
            .flatten()
            .all(|node| *node != NodeId(4))
    );
}

#[test]
fn a_concurrent_removal_is_rejected() {
    let mut state = formed(&[1, 2, 3, 4]);
    assert_eq!(state.apply(remove_node(1, 0)), MetaOutcome::Done);
    let before = state.clone();
    assert_eq!(
        rejected(state.apply(remove_node(2, 0))),
        MetaRejection::AnotherRemoval
    );
    assert_eq!(
        rejected(state.apply(remove_node(1, 1))),
        MetaRejection::UnknownNode(NodeId(1))
    );
    assert_eq!(state, before);
    assert_eq!(state.apply(remove_node(2, 1)), MetaOutcome::Done);
}

#[test]
fn joining_with_the_same_address_is_idempotent() {
    let mut state = formed(&[1, 2, 3]);
    let join = MetaCommand::Join {
        node: NodeId(4),
        address: "127.0.0.4:7600".into(),
    };
    assert_eq!(state.apply(join.clone()), MetaOutcome::Done);
    let before = state.clone();
    assert_eq!(state.apply(join), MetaOutcome::Done);
    assert_eq!(state, before);
}

#[test]
fn the_last_node_cannot_leave() {
    let mut state = formed(&[1]);
    assert_eq!(
        rejected(state.apply(remove_node(1, 0))),
        MetaRejection::LastNode(NodeId(1))
    );
}

#[test]
fn the_default_consumer_group_ignores_case_and_cannot_be_deleted() {
    let mut state = formed(&[1]);
    let hub = HubId(0);
    assert_eq!(
        state.hubs[&hub].settings.consumer_group("$default"),
        Some("$Default")
    );
    let create = MetaCommand::CreateConsumerGroup {
        hub,
        name: "$DEFAULT".into(),
        limit: 20,
    };
    assert_eq!(
        rejected(state.apply(create)),
        MetaRejection::ConsumerGroupExists
    );
    let delete = MetaCommand::DeleteConsumerGroup {
        hub,
        name: "$default".into(),
    };
    assert_eq!(
        rejected(state.apply(delete)),
        MetaRejection::DefaultConsumerGroup
    );
}

#[test]
fn the_consumer_group_limit_includes_the_default_group() {
    let mut state = formed(&[1]);
    let limit = Limits::default().max_consumer_groups;
    let create = |name: String| MetaCommand::CreateConsumerGroup {
        hub: HubId(0),
        name,
        limit,
    };
    for number in 1..limit {
        let created = state.apply(create(format!("group{number}")));
        assert_eq!(created, MetaOutcome::Revised(u64::from(number)));
    }
    let one_more = rejected(state.apply(create("one-more".into())));
    assert_eq!(one_more, MetaRejection::TooManyConsumerGroups(limit));
    // Names are compared case-insensitively, so this group exists.
    let again = rejected(state.apply(create("GROUP1".into())));
    assert_eq!(again, MetaRejection::ConsumerGroupExists);
}

#[test]
fn the_level_rises_only_after_all_nodes_were_checked_and_never_falls() {
    let mut state = formed(&[1, 2, 3]);
    assert_eq!(state.level, Level::FIRST);
    let raise = |level, asked: &[u64]| MetaCommand::Raise {
        level: Level(level),
        asked: asked.iter().copied().map(NodeId).collect(),
    };
    let refused = rejected(state.apply(raise(2, &[1, 2])));
    assert_eq!(refused, MetaRejection::AnotherNode);
    assert_eq!(state.apply(raise(2, &[1, 2, 3, 4])), MetaOutcome::Done);
    assert_eq!(state.apply(raise(1, &[1, 2, 3])), MetaOutcome::Done);
    assert_eq!(state.level, Level(2));
}
