//! Zones and self-healing, also in a cluster of 100 nodes.

use std::collections::{BTreeMap, BTreeSet};

use roost_model::{HubId, NodeId, codec};

use crate::meta::samples::{evacuate, in_zones, new_hub, nodes, set_zone};
use crate::meta::state::Head;
use crate::meta::{MetaCommand, MetaState, PlacementCommand, TopologyCommand, VERSION};

const SIX_NODE_ZONES: [&str; 6] = ["a", "a", "b", "b", "c", "c"];

fn replicas(state: &MetaState) -> BTreeSet<(HubId, u16, NodeId)> {
    let all = state.placements();
    all.flat_map(|(hub, id, nodes)| nodes.iter().map(move |node| (hub, id.get(), *node)))
        .collect()
}

fn replica_count(state: &MetaState, node: u64) -> usize {
    let all = state.placements();
    all.filter(|(.., nodes)| nodes.contains(&NodeId(node)))
        .count()
}

/// Applies a command, and counts the replicas that have to be copied for it.
fn count_copies(state: &mut MetaState, command: MetaCommand) -> usize {
    let before = replicas(state);
    state.try_apply(command).unwrap();
    replicas(state).difference(&before).count()
}

fn is_spread(state: &MetaState) -> bool {
    state.placements().all(|(.., nodes)| {
        let zones = BTreeSet::from_iter(nodes.iter().map(|node| &state.topology.zones[node]));
        (nodes.len(), zones.len()) == (3, 3)
    })
}

fn join(node: u64) -> MetaCommand {
    MetaCommand::Join {
        node: NodeId(node),
        address: format!("10.0.0.{node}:7600"),
    }
}

fn readmit(ids: &[u64]) -> MetaCommand {
    MetaCommand::Topology(TopologyCommand::Readmit(nodes(ids)))
}

#[test]
fn replicas_move_once_when_the_last_node_names_its_zone() {
    let mut state = in_zones(&[""; 6], 16);
    for (node, zone) in (1..=5).zip(SIX_NODE_ZONES) {
        assert_eq!(count_copies(&mut state, set_zone(node, zone)), 0);
    }
    assert!(count_copies(&mut state, set_zone(6, "c")) > 0);
    assert!(is_spread(&state));
    assert_eq!(
        [1, 2, 3, 4, 5, 6].map(|node| replica_count(&state, node)),
        [8; 6]
    );
    let before = state.clone();
    state.place();
    assert_eq!(state, before);
}

#[test]
fn a_joining_node_gets_replicas_when_its_zone_is_known_and_a_removal_keeps_the_spread() {
    let mut state = in_zones(&SIX_NODE_ZONES, 12);
    assert_eq!(count_copies(&mut state, join(7)), 0);
    assert_eq!(count_copies(&mut state, set_zone(7, "a")), 4);
    assert!(is_spread(&state));
    let node = NodeId(3);
    let copied = count_copies(&mut state, MetaCommand::Remove { node, after: 0 });
    assert_eq!((copied, replica_count(&state, 4)), (6, 12));
    assert!(is_spread(&state) && !state.topology.zones.contains_key(&node));
}

#[test]
fn a_move_spreads_over_the_zones_of_its_target() {
    let mut state = in_zones(&SIX_NODE_ZONES, 8);
    let hub = HubId(0);
    let to = nodes(&[1, 2, 3, 5]);
    let rate = 1;
    let begin = MetaCommand::Placement(PlacementCommand::BeginMove { hub, to, rate });
    state.try_apply(begin).unwrap();
    let learners = |state: &MetaState| state.moving.clone().unwrap().learners;
    let has = |members: &Vec<NodeId>, id| members.contains(&NodeId(id));
    assert!(
        learners(&state)
            .iter()
            .all(|members| has(members, 3) && has(members, 5))
    );
    state.try_apply(evacuate(&[1])).unwrap();
    assert!(learners(&state).iter().all(|members| has(members, 2)));
}

#[test]
fn only_the_replicas_of_an_evacuated_node_move_and_they_stay_in_its_zone() {
    let mut state = in_zones(&SIX_NODE_ZONES, 16);
    assert_eq!(count_copies(&mut state, evacuate(&[6])), 8);
    assert_eq!(
        (replica_count(&state, 5), replica_count(&state, 6)),
        (16, 0)
    );
    assert_eq!(count_copies(&mut state, evacuate(&[6])), 0);
    state.place();
    assert_eq!(replica_count(&state, 6), 0);
    assert_eq!(count_copies(&mut state, readmit(&[6])), 8);
    assert!(is_spread(&state));
}

#[test]
fn a_lost_zone_is_healed_in_the_others_and_used_again_when_it_is_back() {
    let mut state = in_zones(&SIX_NODE_ZONES, 16);
    assert_eq!(count_copies(&mut state, evacuate(&[5, 6])), 16);
    assert!((1..=4).all(|node| replica_count(&state, node).abs_diff(12) <= 1));
    assert_eq!(count_copies(&mut state, readmit(&[5, 6])), 16);
    assert!(is_spread(&state));
}

#[test]
fn evacuation_needs_a_spare_node_disk_space_a_quorum_and_healing_enabled() {
    assert_eq!(count_copies(&mut in_zones(&[""; 3], 4), evacuate(&[3])), 0);
    assert_eq!(
        count_copies(&mut in_zones(&SIX_NODE_ZONES, 4), evacuate(&[1, 2, 3, 4])),
        0
    );

    let mut state = in_zones(&[""; 4], 4);
    let full = MetaCommand::Topology(TopologyCommand::Evacuate {
        overdue: nodes(&[4]),
        down: nodes(&[4]),
        no_room: nodes(&[1, 2, 3]),
    });
    assert_eq!(count_copies(&mut state, full), 0);
    assert_eq!(count_copies(&mut state, evacuate(&[4])), 3);

    let mut state = in_zones(&SIX_NODE_ZONES, 4);
    state.homes.insert(HubId(0), nodes(&[1, 3, 5]));
    state.place();
    assert_eq!(count_copies(&mut state, evacuate(&[5])), 0);
    state.topology.healing = None;
    assert!(state.try_apply(evacuate(&[1])).is_err());
}

#[test]
fn initializing_healing_keeps_a_setting_made_by_the_operator() {
    let mut state = in_zones(&[""; 3], 1);
    for change in [
        TopologyCommand::SetHealing {
            enabled: Some(false),
            after_seconds: None,
        },
        TopologyCommand::InitializeHealing,
    ] {
        let command = MetaCommand::Topology(change);
        state.try_apply(command).unwrap();
    }
    assert!(!state.topology.healing().enabled);
}

#[test]
fn no_zone_has_a_majority_of_the_meta_voters_and_an_evacuated_voter_is_replaced() {
    let voters = |state: &MetaState, present: &[u64]| {
        let present = Vec::from_iter(nodes(present));
        BTreeSet::from_iter(state.meta_voters(NodeId(1), &present))
    };
    let nine_nodes = in_zones(&["a", "a", "a", "b", "b", "b", "c", "c", "c"], 1);
    assert_eq!(
        voters(&nine_nodes, &[1, 2, 3, 4, 5]),
        nodes(&[1, 2, 4, 5, 7])
    );
    let uneven = in_zones(&["a", "a", "a", "b", "c"], 1);
    assert_eq!(voters(&uneven, &[1, 2, 3, 4, 5]), nodes(&[1, 4, 5]));
    let mut four = in_zones(&[""; 4], 1);
    assert_eq!(voters(&four, &[1, 3, 4]), nodes(&[1, 3, 4]));
    four.try_apply(evacuate(&[3])).unwrap();
    assert_eq!(voters(&four, &[1, 3, 4]), nodes(&[1, 2, 4]));
}

/// Returns the minimum and maximum number of occurrences of any node in `counted`.
fn range(state: &MetaState, counted: impl Iterator<Item = NodeId>) -> (usize, usize) {
    let mut counts = BTreeMap::from_iter(state.nodes.keys().map(|node| (*node, 0)));
    counted.for_each(|node| *counts.get_mut(&node).unwrap() += 1);
    let counts = BTreeSet::from_iter(counts.into_values());
    (*counts.first().unwrap(), *counts.last().unwrap())
}

/// The sizing page quotes this test's output under `--nocapture`.
#[test]
fn a_hundred_nodes_share_the_most_partitions_that_a_cluster_may_have() {
    let zones = Vec::from_iter(["a", "b", "c", "d", "e"].into_iter().cycle().take(100));
    let mut state = in_zones(&zones, 128);
    for hub in 1..8 {
        let created = new_hub(&format!("hub{hub}.local"), 128);
        state.try_apply(MetaCommand::CreateHub(created)).unwrap();
    }
    assert!(is_spread(&state));
    let holders = range(&state, replicas(&state).into_iter().map(|(.., node)| node));
    let leaders = range(&state, state.placements().map(|(.., nodes)| nodes[0]));
    let snapshot = codec::encode(VERSION, &state).len();
    let head = codec::encode(VERSION, &Head(&state)).len();
    println!("replicas {holders:?}, leaders {leaders:?}, snapshot {snapshot} B, head {head} B");
    assert!(holders.1 - holders.0 <= 2 && leaders.1 <= 16);
    assert!(snapshot < 64 << 10 && head < 8 << 10);
    let voters = state.meta_voters(NodeId(1), &[]);
    assert!(voters.len() == 5 && !state.topology.depends_on_one_zone(&voters));

    let lost = replica_count(&state, 17);
    assert_eq!(count_copies(&mut state, evacuate(&[17])), lost);
    let returned = count_copies(&mut state, readmit(&[17]));
    let joined = count_copies(&mut state, join(101)) + count_copies(&mut state, set_zone(101, "a"));
    let zone = Vec::from_iter((1..=101).step_by(5));
    let zone_lost = count_copies(&mut state, evacuate(&zone));
    println!("copies: node lost {lost}, back {returned}, join {joined}, zone lost {zone_lost}");
    assert!(is_spread(&state) && zone.iter().all(|node| replica_count(&state, *node) == 0));
    assert!(returned.max(joined) < 3072 / 10);
}
