use roost_model::codec;

use super::*;
use crate::meta::samples::{nodes, with_spare_nodes};
use crate::meta::{AddressCommand, PlacementCommand, VERSION};

const HUB: HubId = HubId(1);

fn ip(text: &str) -> IpAddr {
    text.parse().unwrap()
}

fn add(hub: HubId, address: &str, holder: u64) -> MetaCommand {
    let holder = NodeId(holder);
    MetaCommand::Address(ip(address), AddressCommand::Add { hub, holder })
}

#[test]
fn an_ipv4_address_is_an_alias_for_as_long_as_the_hub_has_it() {
    let mut state = with_spare_nodes();
    let configuration = Box::new(state.hubs[&HUB].settings.configuration.clone());
    state.try_apply(add(HUB, "10.0.0.61", 1)).unwrap();
    assert_eq!(state.hub_named("10.0.0.61:8883"), Some(HUB));
    let hub = HUB;
    let read = state.hubs[&HUB].settings.etag;
    let dropped = state.try_apply(MetaCommand::Configure {
        hub,
        configuration,
        read,
    });
    assert_eq!(dropped, Err(MetaRejection::AddressIsAlias(ip("10.0.0.61"))));
    let remove = |hub| MetaCommand::Address(ip("10.0.0.61"), AddressCommand::Remove { hub });
    assert_eq!(
        state.try_apply(remove(HubId(0))),
        Err(MetaRejection::UnknownAddress(ip("10.0.0.61")))
    );
    state.try_apply(remove(HUB)).unwrap();
    assert_eq!(state.hub_named("10.0.0.61"), None);
}

#[test]
fn an_invalid_or_taken_address_is_refused_and_changes_nothing() {
    let mut state = with_spare_nodes();
    state.try_apply(add(HubId(0), "fd00::61", 1)).unwrap();
    let before = state.clone();
    let invalid = [
        "0.0.0.0",
        "127.0.0.9",
        "169.254.0.1",
        "224.0.0.1",
        "fe80::1",
        "::ffff:10.0.0.61",
    ];
    let invalid = invalid.map(|address| (address, MetaRejection::InvalidAddress(ip(address))));
    let taken = [
        (
            "fd00::61",
            MetaRejection::AddressTaken(ip("fd00::61"), "hub0.local".into()),
        ),
        (
            "10.0.0.4",
            MetaRejection::AddressOfNode(ip("10.0.0.4"), NodeId(4)),
        ),
    ];
    for (address, rejection) in invalid.into_iter().chain(taken) {
        assert_eq!(
            (state.try_apply(add(HUB, address, 1)), &state),
            (Err(rejection), &before)
        );
    }
}

#[test]
fn a_move_from_a_stale_epoch_is_rejected() {
    let mut state = with_spare_nodes();
    state.try_apply(add(HUB, "10.0.0.61", 1)).unwrap();
    let (address, epoch) = state.addresses_at(NodeId(1)).next().unwrap();
    let to = |to| {
        MetaCommand::Address(
            address,
            AddressCommand::Move {
                epoch,
                to: NodeId(to),
            },
        )
    };
    state.try_apply(to(2)).unwrap();
    assert_eq!(
        state.try_apply(to(3)),
        Err(MetaRejection::AddressHasMoved(address))
    );
    assert_eq!(
        Vec::from_iter(state.addresses_at(NodeId(2))),
        [(address, epoch + 1)]
    );
}

#[test]
fn best_holder_prefers_home_nodes_then_few_addresses_then_the_current_holder() {
    let mut state = with_spare_nodes();
    for (hub, address, holder) in [
        (HUB, "10.0.0.61", 1),
        (HubId(0), "10.0.0.62", 2),
        (HUB, "10.0.0.63", 3),
    ] {
        state.try_apply(add(hub, address, holder)).unwrap();
    }
    let best = |address, eligible| {
        state
            .best_holder(ip(address), HUB, &nodes(eligible))
            .unwrap()
            .get()
    };
    assert_eq!(best("10.0.0.64", &[1, 2, 3, 4]), 2);
    assert_eq!(best("10.0.0.64", &[4, 5]), 4);
    assert_eq!(best("10.0.0.63", &[1, 2, 3]), 3);
}

#[test]
fn homes_moves_and_addresses_are_stored() {
    let mut state = with_spare_nodes();
    state.try_apply(add(HUB, "fd00::61", 1)).unwrap();
    let hub = HUB;
    let to = nodes(&[4, 5, 6]);
    let rate = 7;
    state
        .try_apply(MetaCommand::Placement(PlacementCommand::BeginMove {
            hub,
            to,
            rate,
        }))
        .unwrap();
    let read: MetaState =
        codec::decode_versioned(VERSION, &codec::encode(VERSION, &state)).unwrap();
    assert_eq!(read, state);
}
