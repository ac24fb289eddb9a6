use super::*;

const DONE: Response = Ok(GroupResponse::Done);
const PENDING: Response = Ok(GroupResponse::Pending);

fn joined(response: Response) -> Joined {
    match response {
        Ok(GroupResponse::Joined(joined)) => joined,
        other => panic!("{other:?}"),
    }
}

/// Returns a group in generation 1, which the first of `ids` leads.
fn stable(ids: &[&str]) -> Coordinator {
    let mut coordinator = Coordinator::new();
    for id in ids {
        assert_eq!(coordinator.send(join(id, true)), PENDING);
    }
    coordinator.wait(3);
    let generation = joined(coordinator.send(join(ids[0], false)));
    assert_eq!(generation.members.len(), ids.len());
    coordinator.send(sync(ids[0], &generation)).unwrap();
    coordinator
}

#[test]
fn a_member_commits_until_the_next_generation_begins() {
    let mut coordinator = stable(&["a"]);
    assert_eq!(coordinator.send(join("b", true)), PENDING);
    assert_eq!(
        coordinator.send(heartbeat("a", 1)),
        Err(GroupError::Rebalancing)
    );
    coordinator.fail_over();
    assert_eq!(coordinator.send(commit("a", 1, 0, 5)), DONE);
    assert_eq!(coordinator.send(join("a", false)), PENDING);
    let follower = joined(coordinator.send(join("b", false)));
    assert_eq!(coordinator.send(sync("b", &follower)), PENDING);
    assert_eq!(
        coordinator.send(commit("a", 1, 0, 6)),
        Err(GroupError::IllegalGeneration)
    );
    assert_eq!(
        coordinator.send(commit("a", 2, 0, 6)),
        Err(GroupError::Rebalancing)
    );
}

#[test]
fn only_the_leader_or_a_new_subscription_rebalances_by_joining_again() {
    assert_eq!(
        joined(stable(&["a", "b"]).send(join("b", false))).generation,
        1
    );
    assert_eq!(stable(&["a", "b"]).send(join("a", false)), PENDING);
    assert_eq!(
        stable(&["a", "b"]).send(join_with("b", |join| join.assignors[0].1.push(2))),
        PENDING
    );
}

#[test]
fn a_restarted_static_member_keeps_its_partitions_and_fences_its_predecessor() {
    let mut coordinator = stable(&["a/1", "b"]);
    let generation = joined(coordinator.send(join("a/2", true)));
    assert_eq!(
        coordinator.send(sync("a/2", &generation)),
        Ok(GroupResponse::Synced(vec![0, 2, 4, 6]))
    );
    assert_eq!(coordinator.send(heartbeat("b", 1)), DONE);
    for request in [
        heartbeat("a/1", 1),
        join("a/1", false),
        commit("a/1", 1, 0, 1),
    ] {
        assert_eq!(coordinator.send(request), Err(GroupError::FencedInstance));
    }
    let by_instance = Client {
        member_id: String::new(),
        ..client("a/")
    };
    assert_eq!(coordinator.send(GroupRequest::Leave(by_instance)), DONE);
    assert_eq!(joined(coordinator.send(join("b", false))).leader, "b");
}

#[test]
fn a_member_that_only_sends_heartbeats_cannot_block_a_rebalance() {
    let mut coordinator = stable(&["a"]);
    for _ in 0..REBALANCE_SECONDS {
        assert_eq!(coordinator.send(join("b", true)), PENDING);
        assert_eq!(
            coordinator.send(heartbeat("a", 1)),
            Err(GroupError::Rebalancing)
        );
        coordinator.wait(1);
    }
    assert_eq!(
        coordinator.send(heartbeat("a", 1)),
        Err(GroupError::UnknownMember)
    );
    // The new leader never sends assignments.
    for _ in 0..REBALANCE_SECONDS {
        assert_eq!(coordinator.send(heartbeat("b", 2)), DONE);
        coordinator.wait(1);
    }
    assert!(!coordinator.group.exists());
}

#[test]
fn a_refused_member_changes_nothing() {
    let mut coordinator = stable(&["a"]);
    let before = coordinator.group.clone();
    for (request, error) in [
        (join("b", false), GroupError::UnknownMember),
        (
            join_with("b", |join| join.session_timeout = Duration::from_secs(5)),
            GroupError::InvalidSessionTimeout,
        ),
        (
            join_with("b", |join| join.assignors[0].0.push('2')),
            GroupError::NoCommonAssignor,
        ),
        (
            join_with("b", |join| join.protocol_type.clear()),
            GroupError::NoCommonAssignor,
        ),
        (consumer_heartbeat("b", 0, None), GroupError::NotConsumer),
        (commit("", -1, 0, 1), GroupError::UnknownMember),
        (GroupRequest::Delete, GroupError::NotEmpty),
    ] {
        assert_eq!(coordinator.send(request), Err(error));
    }
    coordinator.environment.max_members = 1;
    assert_eq!(
        coordinator.send(join("b", true)),
        Err(GroupError::TooManyMembers(1))
    );
    assert_eq!(coordinator.group, before);
}

#[test]
fn a_rebalance_ends_at_its_timeout_and_keeps_only_a_static_member_that_is_missing() {
    let quick = |id| join_with(id, |join| join.rebalance_timeout = Duration::from_secs(15));
    for (missing, members) in [("a/1", 2), ("a", 1)] {
        let mut coordinator = Coordinator::new();
        coordinator.send(quick(missing)).unwrap();
        coordinator.wait(3);
        for _ in 0..15 {
            assert_eq!(coordinator.send(quick("b")), PENDING);
            coordinator.wait(1);
        }
        let generation = joined(coordinator.send(quick("b")));
        assert_eq!(
            (generation.leader.as_str(), generation.members.len()),
            ("b", members)
        );
        coordinator.send(sync("b", &generation)).unwrap();
        coordinator.wait(SESSION_SECONDS - 15);
        assert_eq!(coordinator.group.member_count(), 1);
    }
}
