//! The functions and types of release 0.1 that have other names now are still there.

#![expect(deprecated, reason = "these are the deprecated names")]

use std::any::{type_name, type_name_of_val};

use roost_actors::{ActorSystem, DeviceClient, HubClient, ReaderSeat, SessionSlot};
use roost_cluster::Cluster;
use roost_edge::Edge;
use roost_partition::{KeptLetter, Reader};

#[test]
fn former_names_compile_and_belong_to_the_crates() {
    let names = [
        type_name::<SessionSlot>(),
        type_name::<KeptLetter>(),
        type_name_of_val(&ActorSystem::start),
        type_name_of_val(&DeviceClient::turn_to_leave),
        type_name_of_val(&DeviceClient::longest_turn),
        type_name_of_val(&HubClient::take_seat),
        type_name_of_val(&ReaderSeat::displaced),
        type_name_of_val(&Cluster::partition),
        type_name_of_val(&Cluster::partitions),
        type_name_of_val(&Cluster::hosting),
        type_name_of_val(&Cluster::call),
        type_name_of_val(&Cluster::open),
        type_name_of_val(&Cluster::serve),
        type_name_of_val(&Cluster::route),
        type_name_of_val(&Cluster::misrouted),
        type_name_of_val(&Cluster::reading_replica),
        type_name_of_val(&Cluster::other_replicas),
        type_name_of_val(&Cluster::replicas_abreast),
        type_name_of_val(&Cluster::compare_replicas),
        type_name_of_val(&Cluster::status),
        type_name_of_val(&Edge::turn_to_come),
        type_name_of_val(&Edge::turn_to_leave),
        type_name_of_val(&Edge::longest_turn),
        type_name_of_val(&Edge::uphold),
        type_name_of_val(&Edge::uphold_token),
        type_name_of_val(&Reader::owes_room),
        type_name_of_val(&roost_model::query::Value::Array),
    ];
    for name in names {
        assert!(name.starts_with("roost_"), "{name}");
    }
}
