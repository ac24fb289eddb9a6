//! Connection attempts by devices whose registration has not reached the node yet.

use super::leadership::leader_among;
use super::*;

#[test]
fn an_isolated_node_refuses_unknown_devices_with_a_transient_error() {
    let _in_place = InPlace::enter();
    let (mut world, workload) = world_with_devices(1, "refusals");
    let (deposed, edge) = leader_and_edge(&world);
    let partition = partition_of(&device().device, PARTITIONS);
    let mut others: Vec<NodeId> = world.nodes.keys().copied().collect();
    others.retain(|node| *node != deposed);
    for other in &others {
        world.network.block(deposed, *other, true);
        world.network.block(*other, deposed, true);
    }
    let is_led = |world: &mut World| leader_among(world, &others, partition).is_some();
    assert!(world.run_until(LIMIT, is_led).unwrap());

    let mut names = (0..).map(|number| format!("late-{number}"));
    let is_in_partition = |name: &String| {
        let id = DeviceId::parse(name).unwrap();
        partition_of(&id, PARTITIONS) == partition
    };
    let name = names.find(is_in_partition).unwrap();
    let late = Identity::device(DeviceId::parse(&name).unwrap());
    let number = workload.devices();
    let node = &world.nodes[&edge];
    workload.register(node, node.services().unwrap(), vec![name]);
    let is_registered = |_: &mut World| workload.devices() > number;
    assert!(world.run_until(LIMIT, is_registered).unwrap());

    let connect = |world: &mut World| {
        let node = &world.nodes[&deposed];
        let devices = node.services().unwrap().system.devices();
        let options = options(late.clone(), workload.credential(number));
        let response = done(node, async move { devices.attach(options).await });
        assert!(
            world
                .run_until(LIMIT, |_| response.lock().is_some())
                .unwrap()
        );
        response.lock().take().unwrap()
    };
    let leads = leader_among(&world, &[deposed], partition);
    assert!(leads.is_some(), "the isolated leader stepped down");
    let refused = connect(&mut world).unwrap_err();
    assert!(refused.is_transient(), "{refused}");
    world.network.heal();
    let is_back = |world: &mut World| connect(world).is_ok();
    assert!(world.run_until(LIMIT, is_back).unwrap());
}
