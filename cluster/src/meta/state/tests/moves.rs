use super::*;
use crate::meta::samples::{nodes, with_spare_nodes};
use crate::meta::{MovePhase, PlacementCommand};

const HUB: HubId = HubId(1);

fn begin(hub: HubId, to: &[u64]) -> MetaCommand {
    let to = nodes(to);
    let rate = 1;
    MetaCommand::Placement(PlacementCommand::BeginMove { hub, to, rate })
}

fn end_phase(state: &MetaState) -> MetaCommand {
    let Move { id, phase, .. } = state.moving.clone().unwrap();
    MetaCommand::Placement(PlacementCommand::EndPhase { id, phase })
}

fn abort() -> MetaCommand {
    MetaCommand::Placement(PlacementCommand::AbortMove(HUB))
}

/// The voters of the hub's first partition, and all that get its log.
fn first_partition(state: &MetaState) -> [BTreeSet<NodeId>; 2] {
    let voters = state.replicas(HUB, PartitionId(0)).to_vec();
    [voters, state.members(HUB, PartitionId(0))].map(BTreeSet::from_iter)
}

#[test]
fn a_move_copies_then_switches_placement_then_drops_the_old_replicas() {
    let mut state = with_spare_nodes();
    let old = nodes(&[1, 2, 3]);
    let new = nodes(&[4, 5, 6]);
    let all = nodes(&[1, 2, 3, 4, 5, 6]);
    let neighbour = state.hubs[&HubId(0)].clone();
    state.try_apply(begin(HUB, &[4, 5, 6])).unwrap();
    assert_eq!(first_partition(&state), [old, all.clone()]);
    for phase in [MovePhase::Switching, MovePhase::Addresses] {
        state.try_apply(end_phase(&state)).unwrap();
        assert_eq!(state.move_of(HUB).unwrap().phase, phase);
        assert_eq!(first_partition(&state), [new.clone(), all.clone()]);
        assert_eq!(
            state.try_apply(abort()),
            Err(MetaRejection::MoveHasSwitched)
        );
    }
    state.try_apply(end_phase(&state)).unwrap();
    assert_eq!(
        (first_partition(&state), &state.moving),
        ([new.clone(), new], &None)
    );
    assert_eq!(state.hubs[&HubId(0)], neighbour);
}

#[test]
fn an_aborted_move_changes_nothing_and_its_commands_are_fenced() {
    let mut state = with_spare_nodes();
    let before = state.clone();
    state.try_apply(begin(HUB, &[3, 4, 5])).unwrap();
    let late = end_phase(&state);
    state.try_apply(abort()).unwrap();
    assert_eq!(
        (&state.hubs, &state.homes, &state.moving),
        (&before.hubs, &before.homes, &None)
    );
    state.try_apply(begin(HUB, &[4, 5, 6])).unwrap();
    assert_eq!(state.try_apply(late), Err(MetaRejection::NotMoving));
    assert_eq!(state.move_of(HUB).unwrap().phase, MovePhase::Copying);
}

#[test]
fn an_invalid_move_is_refused_and_changes_nothing() {
    let mut state = with_spare_nodes();
    let before = state.clone();
    for (command, rejection) in [
        (begin(HUB, &[1, 2, 3]), MetaRejection::AlreadyThere),
        (
            begin(HUB, &[4, 5]),
            MetaRejection::TooFewNodes {
                copies: 3,
                nodes: 2,
            },
        ),
        (
            begin(HUB, &[4, 5, 9]),
            MetaRejection::UnknownNode(NodeId(9)),
        ),
        (begin(HubId(7), &[4, 5, 6]), MetaRejection::UnknownHub),
        (abort(), MetaRejection::NotMoving),
    ] {
        assert_eq!(
            (state.try_apply(command), &state),
            (Err(rejection), &before)
        );
    }
    state.try_apply(begin(HUB, &[])).unwrap();
    let second = state.try_apply(begin(HubId(0), &[4, 5, 6]));
    assert_eq!(second, Err(MetaRejection::AnotherMove("hub1.local".into())));
}

#[test]
fn a_target_node_that_is_removed_during_the_copy_is_replaced() {
    let mut state = with_spare_nodes();
    state.try_apply(begin(HUB, &[4, 5, 6])).unwrap();
    let node = NodeId(6);
    let after = 0;
    let early = end_phase(&state);
    state
        .try_apply(MetaCommand::Remove { node, after })
        .unwrap();
    assert_eq!(state.try_apply(early), Err(MetaRejection::NotMoving));
    state.try_apply(end_phase(&state)).unwrap();
    assert_eq!(state.nodes_of(HUB), nodes(&[1, 4, 5]));
}

#[test]
fn deleting_a_hub_cancels_its_move() {
    let mut state = with_spare_nodes();
    state.try_apply(begin(HUB, &[4, 5, 6])).unwrap();
    state.try_apply(MetaCommand::DeleteHub(HUB)).unwrap();
    assert_eq!((state.moving, state.homes.get(&HUB)), (None, None));
}
