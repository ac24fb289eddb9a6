use super::*;

const WEEK_SECONDS: u64 = 7 * 24 * 60 * 60;

#[test]
fn an_unchanged_commit_changes_nothing_but_still_postpones_the_expiry() {
    let mut coordinator = Coordinator::new();
    coordinator.send(commit("", -1, 0, 5)).unwrap();
    let before = coordinator.group.clone();
    coordinator.wait(60);
    coordinator.send(commit("", -1, 0, 5)).unwrap();
    assert_eq!(coordinator.group, before);
    coordinator.wait(WEEK_SECONDS / 2);
    coordinator.send(commit("", -1, 0, 5)).unwrap();
    coordinator.wait(WEEK_SECONDS - 1);
    assert_eq!(
        coordinator.group.commits.partitions,
        before.commits.partitions
    );
}

#[test]
fn commits_expire_a_week_after_the_last_member_if_the_clock_is_trusted() {
    let mut coordinator = Coordinator::new();
    coordinator.send(consumer_heartbeat("a", 0, None)).unwrap();
    coordinator.send(commit("a", 1, 0, 5)).unwrap();
    // The member is removed at the end of this time.
    coordinator.wait(2 * WEEK_SECONDS);
    coordinator.wait(WEEK_SECONDS - 1);
    coordinator.environment.may_expire = false;
    coordinator.wait(1);
    assert!(coordinator.group.exists());
    coordinator.environment.may_expire = true;
    assert_eq!(
        coordinator.send(GroupRequest::Describe),
        Err(GroupError::NotFound)
    );
}

#[test]
fn commits_are_kept_for_as_long_as_events() {
    let mut coordinator = Coordinator::new();
    coordinator.environment.event_retention = Duration::from_secs(4 * WEEK_SECONDS);
    coordinator.send(commit("", -1, 0, 5)).unwrap();
    coordinator.wait(4 * WEEK_SECONDS - 1);
    assert!(coordinator.group.exists());
    coordinator.wait(1);
    assert!(!coordinator.group.exists());
}
