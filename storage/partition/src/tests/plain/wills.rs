use std::time::Duration;

use roost_model::kv::Transaction;
use roost_model::plain::{self, Login, Publish, PublishRules};
use roost_model::{Level, Precondition, Timestamp, codec};

use super::{connect, record, retained, retained_row};
use crate::operation::{CommitEntries, PublishDueWills};
use crate::tests::backups::restored;
use crate::tests::support::{Replica, id};
use crate::{DeleteIdentity, DetachReason, SetLogin};

const DELAY: Duration = Duration::from_secs(120);
const LIFETIME: Duration = Duration::from_secs(5);

fn replica() -> Replica {
    let mut replica = Replica::new();
    replica.level = Level::V0_4;
    replica.create("dev");
    set_profile(&mut replica, "first");
    replica
}

fn set_profile(replica: &mut Replica, profile: &str) {
    let login = Login {
        profile: Some(profile.into()),
        primary: None,
        secondary: None,
    };
    replica.run(SetLogin {
        device: id("dev").device,
        precondition: Precondition::None,
        login,
    });
}

/// Connects with the will `Offline`, and retains `Online`.
fn go_online(replica: &mut Replica, name: &str, delay: Duration) {
    let will = retained("lwt", "Offline").into_timed_will(delay, Some(LIFETIME));
    let epoch = connect(replica, name, |it| it.will = Some(will.into()));
    replica.append(&[record(name, epoch, 1, retained("lwt", "Online"))]);
}

fn is_due(replica: &Replica, at: Timestamp) -> bool {
    replica.reader().has_due_will(Timestamp::NEVER, at).unwrap()
}

fn advance(replica: &mut Replica, time: Duration) {
    replica.now = replica.now.saturating_add(time);
    replica.run(PublishDueWills);
}

#[test]
fn a_will_waits_for_its_delay_and_expires_from_its_publication() {
    let mut replica = replica();
    go_online(&mut replica, "dev/a", DELAY);
    replica.detach("dev/a", DetachReason::NodeLost);
    advance(&mut replica, DELAY / 2);
    assert_eq!(replica.bodies(), ["Online"]);
    assert!(!is_due(&replica, replica.now));
    assert!(is_due(&replica, Timestamp::MAX));

    advance(&mut replica, DELAY / 2);
    let expected = Publish {
        expires_at: Some(replica.now.saturating_add(LIFETIME)),
        ..retained("lwt", "Offline")
    };
    assert_eq!(
        Publish::of(&retained_row(&replica, "lwt").record),
        Some(expected)
    );
    assert!(!is_due(&replica, Timestamp::MAX));
    replica.assert_invariants();
}

#[test]
fn a_resumed_session_cancels_its_pending_will_and_a_clean_start_publishes_it() {
    for (clean, expected) in [(false, &["Online"][..]), (true, &["Online", "Offline"])] {
        let mut replica = replica();
        go_online(&mut replica, "dev", DELAY);
        replica.detach("dev", DetachReason::Lost);
        connect(&mut replica, "dev", |it| it.clean = clean);
        assert_eq!(replica.bodies(), expected);
        advance(&mut replica, DELAY);
        assert_eq!(replica.bodies(), expected);
    }
}

#[test]
fn a_late_will_does_not_replace_a_newer_retained_message() {
    for reason in [DetachReason::NodeLost, DetachReason::Lost] {
        let mut replica = replica();
        go_online(&mut replica, "dev/old", Duration::ZERO);
        go_online(&mut replica, "dev/new", Duration::ZERO);
        replica.detach("dev/old", reason);
        assert_eq!(replica.bodies(), ["Online", "Online"]);
        replica.detach("dev/new", reason);
        assert_eq!(replica.bodies(), ["Online", "Online", "Offline"]);
    }
}

#[test]
fn below_level_7_a_will_is_neither_delayed_nor_dropped_nor_given_an_expiry() {
    let mut replica = replica();
    replica.level = Level::DOCUMENTS;
    go_online(&mut replica, "dev/old", DELAY);
    go_online(&mut replica, "dev/new", DELAY);
    replica.detach("dev/old", DetachReason::NodeLost);
    assert_eq!(
        Publish::of(&retained_row(&replica, "lwt").record),
        Some(retained("lwt", "Offline"))
    );
}

#[test]
fn a_will_replaces_a_message_retained_by_a_concurrent_client() {
    let mut replica = replica();
    go_online(&mut replica, "dev/a", Duration::ZERO);
    let epoch = connect(&mut replica, "dev/b", |_| {});
    replica.append(&[record("dev/b", epoch, 1, retained("lwt", "Busy"))]);
    replica.detach("dev/a", DetachReason::Lost);
    assert_eq!(replica.bodies(), ["Online", "Busy", "Offline"]);
}

#[test]
fn no_pending_will_outlives_its_profile_or_its_device() {
    let mut replica = replica();
    go_online(&mut replica, "dev/a", DELAY);
    replica.detach("dev/a", DetachReason::Lost);
    set_profile(&mut replica, "second");
    assert_eq!(replica.bodies(), ["Online", "Offline"]);

    go_online(&mut replica, "dev/a", DELAY);
    replica.detach("dev/a", DetachReason::Lost);
    replica.run(DeleteIdentity {
        identity: id("dev"),
        precondition: Precondition::None,
    });
    assert!(!is_due(&replica, Timestamp::MAX));
    assert_eq!(
        Publish::of(&retained_row(&replica, "lwt").record),
        Some(retained("lwt", ""))
    );
}

#[test]
fn a_restore_publishes_the_wills_of_open_and_of_lost_connections() {
    for is_lost in [false, true] {
        let mut source = replica();
        go_online(&mut source, "dev/a", DELAY);
        if is_lost {
            source.detach("dev/a", DetachReason::Lost);
        }
        let mut target = restored(&mut source, |_, _| {});
        advance(&mut target, DELAY);
        assert_eq!(target.bodies(), ["Online", "Offline"]);
    }
}

#[test]
fn a_will_is_published_only_if_the_current_profile_allows_its_topic() {
    for (allowed, expected) in [
        ("lwt", &["Online", "Offline"][..]),
        ("{device}/#", &["Online"]),
    ] {
        // The profile `first` is edited, and `second` replaces it.
        for (profile, is_pending) in [("first", true), ("second", true), ("second", false)] {
            let mut replica = replica();
            go_online(&mut replica, "dev", DELAY);
            if is_pending {
                replica.detach("dev", DetachReason::Lost);
            }
            let rules = codec::encode(
                plain::VERSION,
                &PublishRules::new(vec![allowed.into()], Vec::new()),
            );
            replica.run(CommitEntries(
                Transaction::default().put(PublishRules::key(profile), rules),
            ));
            set_profile(&mut replica, profile);
            advance(&mut replica, DELAY);
            assert_eq!(replica.bodies(), expected, "{profile} {is_pending}");
        }
    }
}
