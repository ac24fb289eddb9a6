use super::*;

fn assigned(epoch: i32, indexes: std::ops::Range<u16>) -> Response {
    Ok(GroupResponse::Assigned(epoch, partitions(indexes)))
}

/// Returns a group in which `a` has been asked to release half of the partitions to `b`.
fn revoking() -> Coordinator {
    let mut coordinator = Coordinator::new();
    assert_eq!(
        coordinator.send(consumer_heartbeat("a", 0, None)),
        assigned(1, 0..8)
    );
    assert_eq!(
        coordinator.send(consumer_heartbeat("b", 0, None)),
        assigned(2, 0..0)
    );
    assert_eq!(
        coordinator.send(consumer_heartbeat("a", 1, None)),
        assigned(1, 0..4)
    );
    coordinator
}

#[test]
fn a_partition_moves_once_it_is_released() {
    let mut coordinator = revoking();
    coordinator.fail_over();
    assert_eq!(
        coordinator.send(consumer_heartbeat("b", 2, None)),
        assigned(2, 0..0)
    );
    assert_eq!(
        coordinator.send(commit("a", 1, 7, 1)),
        Ok(GroupResponse::Done)
    );
    assert_eq!(
        coordinator.send(consumer_heartbeat("a", 1, Some(partitions(0..4)))),
        assigned(2, 0..4)
    );
    assert_eq!(
        coordinator.send(consumer_heartbeat("b", 2, None)),
        assigned(2, 4..8)
    );
    assert_eq!(coordinator.group.state(), GroupState::Stable);
}

#[test]
fn the_previous_epoch_is_valid_for_kept_partitions_until_the_member_uses_the_new_one() {
    let mut coordinator = revoking();
    for _ in 0..2 {
        assert_eq!(
            coordinator.send(consumer_heartbeat("a", 1, Some(partitions(0..4)))),
            assigned(2, 0..4)
        );
    }
    assert_eq!(
        coordinator.send(commit("a", 1, 0, 1)),
        Ok(GroupResponse::Done)
    );
    assert_eq!(
        coordinator.send(commit("a", 1, 7, 1)),
        Err(GroupError::StaleEpoch)
    );
    coordinator.send(consumer_heartbeat("a", 2, None)).unwrap();
    assert_eq!(
        coordinator.send(commit("a", 1, 0, 1)),
        Err(GroupError::StaleEpoch)
    );
    assert_eq!(
        coordinator.send(consumer_heartbeat("a", 1, None)),
        Err(GroupError::FencedEpoch)
    );
}

#[test]
fn a_member_that_releases_nothing_is_removed() {
    let mut coordinator = revoking();
    for _ in 0..REBALANCE_SECONDS {
        assert_eq!(
            coordinator.send(consumer_heartbeat("a", 1, None)),
            assigned(1, 0..4)
        );
        assert_eq!(
            coordinator.send(consumer_heartbeat("b", 2, None)),
            assigned(2, 0..0)
        );
        coordinator.wait(1);
    }
    assert_eq!(
        coordinator.send(consumer_heartbeat("b", 2, None)),
        assigned(3, 0..8)
    );
}

#[test]
fn a_static_member_takes_over_its_place_only_after_its_predecessor_has_left() {
    let mut coordinator = Coordinator::new();
    coordinator
        .send(consumer_heartbeat("a/1", 0, None))
        .unwrap();
    assert_eq!(
        coordinator.send(consumer_heartbeat("a/2", 0, None)),
        Err(GroupError::InstanceInUse)
    );
    coordinator
        .send(consumer_heartbeat("a/1", -2, None))
        .unwrap();
    assert_eq!(
        coordinator.send(consumer_heartbeat("a/2", 0, None)),
        assigned(1, 0..8)
    );
    assert_eq!(
        coordinator.send(consumer_heartbeat("a/1", 1, None)),
        Err(GroupError::FencedInstance)
    );
}

#[test]
fn the_protocol_may_change_once_the_group_is_empty() {
    let mut coordinator = revoking();
    assert_eq!(
        coordinator.send(join("c", true)),
        Err(GroupError::NotClassic)
    );
    coordinator.wait(SESSION_SECONDS);
    assert_eq!(
        coordinator.send(join("c", true)),
        Ok(GroupResponse::Pending)
    );
}
