//! Paged queries that continue although a leader crashes between two pages.

use super::*;

/// Fetches one page of a query through a node, and returns the rows and the continuation token.
fn page(
    world: &mut World,
    node: NodeId,
    query: &'static str,
    continuation: Option<String>,
) -> (Vec<String>, Option<String>) {
    let hub = world.nodes[&node].services().unwrap().system.hub();
    let page = done(&world.nodes[&node], async move {
        let page = hub.query(query, 3, continuation.as_deref()).await.unwrap();
        let rows = page.rows.into_iter();
        let rows = rows.map(|row| String::from_utf8(row).unwrap()).collect();
        (rows, page.continuation)
    });
    assert!(world.run_until(LIMIT, |_| page.lock().is_some()).unwrap());
    page.lock().take().unwrap()
}

/// Waits until all nodes serve and the first device's partition is led; returns its leader and another node.
fn leader_and_other(world: &mut World) -> (NodeId, NodeId) {
    let partition = partition_of(&device().device, PARTITIONS);
    let is_settled = |world: &mut World| world.is_ready() && is_led(world, partition);
    assert!(world.run_until(LIMIT, is_settled).unwrap());
    leader_and_edge(world)
}

#[test]
fn a_paged_query_continues_at_another_node_after_a_leader_is_killed() {
    let _in_place = InPlace::enter();
    let (mut world, _workload) = world_with_devices(1, "pages");
    let names = (0..8).map(|number| format!("d{number}"));
    let row = |name: String| format!(r#"{{"deviceId":"{name}"}}"#);
    let ascending: Vec<String> = names.clone().map(row).collect();
    let descending: Vec<String> = names.clone().rev().map(row).collect();
    let group = |name: String| format!(r#"{{"deviceId":"{name}","n":1}}"#);
    let groups: Vec<String> = names.map(group).collect();
    for (query, sorted, expected) in [
        ("SELECT deviceId FROM devices", false, &ascending),
        (
            "SELECT deviceId FROM devices ORDER BY deviceId DESC",
            true,
            &descending,
        ),
        (
            "SELECT deviceId, COUNT() AS n FROM devices GROUP BY deviceId",
            true,
            &groups,
        ),
    ] {
        let (_, first) = leader_and_other(&mut world);
        let (mut seen, mut next) = page(&mut world, first, query, None);
        while next.is_some() {
            let (leader, other) = leader_and_other(&mut world);
            world.crash(leader, Loss::Unsynced).unwrap();
            let (rows, more) = page(&mut world, other, query, next);
            seen.extend(rows);
            next = more;
            world.start(leader).unwrap();
        }
        if !sorted {
            // Without `ORDER BY`, the rows arrive in partition order.
            seen.sort_unstable();
        }
        assert_eq!(seen, *expected, "{query}");
    }
}
