//! Linearizable reads at a replica that does not form a majority with its leader: one of five voters, or a learner.

use roost_cluster::{HubDefinition, new_cluster_key};
use roost_model::HubId;

use super::*;
use crate::plan;

const PARTITION: PartitionId = PartitionId(0);

fn can_read_locally(world: &mut World, node: u64, hub: HubId) -> bool {
    command(world, node, |cluster| async move {
        let hub = cluster.hub(hub).unwrap();
        let replicas = hub.caught_up_replicas(&[PARTITION], Duration::from_secs(3));
        replicas.await.is_some()
    })
}

#[test]
fn each_of_five_replicas_reads_locally_while_its_leader_has_a_majority() {
    let _in_place = InPlace::enter();
    let mut world = formed_by((1..=5).collect(), 1, "five");
    advance_time(&mut world, 3_000);
    let hub = command(&mut world, 1, |cluster| async move {
        cluster.set_cluster_key(new_cluster_key()).await.unwrap();
        let new_hub = HubDefinition {
            replication: 5,
            ..plan::second_hub(1).unwrap()
        };
        cluster.create_hub(new_hub).await.unwrap()
    });
    advance_time(&mut world, 5_000);
    for node in 1..=5 {
        assert!(can_read_locally(&mut world, node, hub), "node {node}");
    }
    let replicas = meta(&world, 1).replicas(hub, PARTITION).to_vec();
    for node in &replicas[2..] {
        world.crash(*node, Loss::Nothing).unwrap();
    }
    assert!(!can_read_locally(&mut world, replicas[1].get(), hub));
}

#[test]
fn a_learner_reads_locally() {
    let _in_place = InPlace::enter();
    let mut world = formed_by((1..=6).collect(), 1, "learner");
    advance_time(&mut world, 3_000);
    let voters = meta(&world, 1).replicas(FIRST_HUB, PARTITION).to_vec();
    let others = Vec::from_iter((1..=6).map(NodeId).filter(|node| !voters.contains(node)));
    let to = others.iter().copied().collect();
    let begun = command(&mut world, voters[0].get(), |cluster| async move {
        cluster.begin_move(FIRST_HUB, to, 1 << 20).await
    });
    begun.unwrap();
    // The move cannot finish copying while this node is down, so the other new replicas stay learners.
    world.crash(others[2], Loss::Nothing).unwrap();
    advance_time(&mut world, 5_000);
    let learner = others[0].get();
    let status = cluster(&world, learner).first_hub().status();
    assert!(!status.partitions[0].voters.contains(&learner));
    assert!(can_read_locally(&mut world, learner, FIRST_HUB));
}
