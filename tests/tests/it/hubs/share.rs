//! A hub's share of its cluster: the budget of its settings, the operator's ceilings, and its names.

use rcgen::{BasicConstraints, CertificateParams, CustomExtension, IsCa, KeyPair};
use roost_model::limits::MAX_HUB_SETTINGS_BYTES;

use crate::fixture::TestCluster;

/// Returns a CA certificate with a one-megabyte comment.
fn large_authority() -> Vec<u8> {
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let comment =
        CustomExtension::from_oid_content(&[1, 3, 6, 1, 4, 1, 32473, 1], vec![0; 1_000_000]);
    params.custom_extensions.push(comment);
    params
        .self_signed(&KeyPair::generate().unwrap())
        .unwrap()
        .der()
        .to_vec()
}

#[tokio::test]
async fn hubs_have_budgets_ceilings_and_names_of_their_own() {
    let mut site = TestCluster::dev("hubs-share", 1, [127, 0, 77, 31]);
    site.roost("cluster key");
    site.roost("hub create b.test --partitions 1");
    site.roost("hub create c.test --partitions 1");

    // Together the three hubs store more than the releases before could read.
    std::fs::write(site.folder().join("large.der"), large_authority()).unwrap();
    for hub in ["roost.local", "b.test", "c.test"] {
        for number in 0..8 {
            site.roost(&format!("ca add a{number} large.der --hub {hub}"));
        }
        site.assert_refused(
            &format!("ca add a8 large.der --hub {hub}"),
            &format!("a hub may store {MAX_HUB_SETTINGS_BYTES}"),
        );
    }
    site.roost("hub ceiling b.test retention.age=2h limits.max_identities=1");
    site.restart();
    let authorities = site.roost("ca list --hub b.test");
    assert!(
        authorities.contains("a7") && !authorities.contains("a8 "),
        "{authorities}"
    );
    site.roost("backup b.backup --hub b.test");
    site.roost("backup verify b.backup");
    site.assert_refused("import b.backup", "`roost restore` reads it");

    assert!(
        site.roost("hub show --json --hub b.test")
            .contains("\"2h\"")
    );
    site.assert_refused(
        "hub set retention.age=3h --hub b.test",
        "retention.age must not exceed 2h",
    );
    site.assert_refused(
        "hub set limits.max_identities=default --hub b.test",
        "must not exceed 1,",
    );
    site.assert_refused(
        "hub ceiling b.test limits.max_identitys=1",
        "has no ceiling",
    );
    site.roost("hub set retention.age=3h --hub c.test");
    site.roost("hub ceiling b.test retention.age=none");
    site.roost("hub set retention.age=3h --hub b.test");

    site.roost("hub set aliases=next.test --hub b.test");
    site.assert_refused("hub create next.test", "an alias of b.test");
    site.roost("hub alias remove next.test");
    site.assert_refused("hub alias remove b.test", "the only name");
    site.roost("hub set name=next.test --hub b.test");
    site.roost("hub alias remove next.test");

    // A caller that removes the alias in its own connection string gets recovery instructions.
    site.roost("hub set aliases=old.test --hub c.test");
    let key = site.hub("c.test").key;
    let by_alias = format!(
        "--connection-string {}",
        key.replace("=c.test;", "=old.test;")
    );
    let kept = site.run(&format!("hub set aliases=old.test,new.test {by_alias}"), "");
    assert!(kept.status.success() && kept.stderr.is_empty(), "{kept:?}");
    let removed = site.run(&format!("hub set aliases=new.test {by_alias}"), "");
    let warning = String::from_utf8_lossy(&removed.stderr);
    assert!(removed.status.success(), "{removed:?}");
    for part in ["old.test is no longer an alias", "HostName=c.test"] {
        assert!(warning.contains(part), "{warning}");
    }

    site.roost("hub set mqtt.plaintext=true throttle.telemetry_per_second=900 --hub c.test");
    site.roost("hub ceiling c.test throttle.telemetry_per_second=500");
    let shown = site.roost("hub show --hub c.test");
    let rows = Vec::from_iter(
        shown
            .lines()
            .map(|line| Vec::from_iter(line.split_whitespace())),
    );
    for row in [
        ["mqtt.plaintext", "true", "false"],
        ["throttle.telemetry_per_second", "500", "0"],
    ] {
        assert!(rows.contains(&row.to_vec()), "{shown}");
    }

    // A recreated hub does not reuse sequence numbers.
    let mut ends = Vec::new();
    for _ in 0..2 {
        site.roost("hub create next.test --partitions 1");
        let hub = site.hub("next.test");
        hub.send(&hub.create_device("d").await, "x").await;
        let events = hub.owner.events(0, 0).await.unwrap();
        ends.extend(events.iter().map(|event| event.sequence_number));
        site.roost("hub delete next.test --yes");
    }
    assert!(
        ends.is_sorted_by(|earlier, later| earlier < later) && ends.len() > 1,
        "{ends:?}"
    );
}
