//! Which hub and slot may write to an archive, and which timeline `latest` selects.

use roost_model::lineage::{GlobalHubId, HubLineage};
use roost_model::{HubId, PartitionId};

use super::{Fixture, page};
use crate::archive::{RestoreTime, Subscriber, WrongArchive};

fn id(cluster: u128) -> GlobalHubId {
    GlobalHubId {
        cluster,
        hub: HubId(0),
    }
}

fn timeline(number: u64) -> String {
    format!("{number:032}")
}

/// Returns an archive that was created for `hub`, with a timeline for each name, lineage and number of devices.
async fn archive_of(hubs: &[(&str, Option<&HubLineage>, u64)]) -> Fixture {
    let mut fixture = Fixture::new();
    fixture.writer.archive.lock("hub").await.unwrap();
    for (number, (name, lineage, devices)) in (1..).zip(hubs) {
        fixture.writer.timeline = timeline(number);
        fixture.writer.lineage = lineage.cloned();
        let mut log = fixture.writer.resume(&[number - 1]).await.unwrap();
        log.set_hub_name((*name).to_owned());
        log.set_devices(*devices);
        log.push_page(PartitionId(0), &page(number)).unwrap();
        log.flush().await.unwrap();
        fixture.add_base(1, number);
    }
    fixture
}

#[tokio::test]
async fn latest_demands_a_timeline_only_for_a_smaller_hub_that_does_not_descend() {
    let lost = HubLineage::root(id(1));
    let new = HubLineage::root(id(2));
    let [restored, restored_again] = [3, 4].map(|cluster| lost.child(id(cluster)));
    let unrecorded = HubLineage::with_unknown_parent(id(5));
    let [lost, new, restored, restored_again, unrecorded] =
        [&lost, &new, &restored, &restored_again, &unrecorded].map(Some);
    for (timelines, is_refused) in [
        (vec![(lost, 9), (new, 0)], true),
        (vec![(unrecorded, 9), (new, 8)], true),
        (vec![(lost, 9), (new, 0), (new, 0)], true),
        (vec![(restored, 9), (lost, 8)], true),
        (vec![(None, 9), (new, 0)], true),
        (vec![(None, 9), (restored, 0)], false),
        (vec![(lost, 9), (new, 9)], false),
        (vec![(lost, 9), (lost, 0)], false),
        (vec![(lost, 9), (new, 0), (restored, 8)], false),
        (vec![(lost, 9), (restored, 9), (restored_again, 8)], false),
        (vec![(lost, 9), (unrecorded, 0)], false),
        (vec![(None, 9), (None, 0)], false),
    ] {
        let hubs = timelines.iter().map(|&(hub, count)| ("hub", hub, count));
        let fixture = archive_of(&Vec::from_iter(hubs)).await;
        let archive = &fixture.writer.archive;
        let newest = timeline(timelines.len() as u64);
        match archive.resolve(RestoreTime::Latest, None).await {
            Ok(plan) => assert!(!is_refused && plan.timeline == newest, "{timelines:?}"),
            Err(error) => assert!(
                is_refused && error.to_string().contains("fewer devices"),
                "{timelines:?}: {error}"
            ),
        }
        let chosen = archive.resolve(RestoreTime::Latest, Some(&newest)).await;
        assert_eq!(chosen.unwrap().timeline, newest);
    }
}

#[tokio::test]
async fn latest_demands_a_timeline_if_the_newest_is_of_a_superseded_site() {
    let hub = HubLineage::root(id(1));
    let [forced, sibling] = [2, 3].map(|cluster| hub.child(id(cluster)));
    for (older, newest, is_refused) in [
        ((2, &forced), (0, &hub), true),
        ((4, &forced), (2, &sibling), true),
        ((0, &hub), (2, &forced), false),
        // Planned failovers.
        ((2, &hub), (0, &hub), false),
        // Restores.
        ((2, &forced), (0, &sibling), false),
        ((0, &sibling), (0, &hub), false),
    ] {
        let mut fixture = Fixture::new();
        fixture.writer.archive.lock("hub").await.unwrap();
        for (number, (epoch, lineage)) in [(1, older), (2, newest)] {
            fixture.writer.timeline = timeline(number);
            fixture.writer.lineage = Some(lineage.clone());
            fixture.writer.site_epoch = epoch;
            let mut log = fixture.writer.resume(&[number - 1]).await.unwrap();
            log.push_page(PartitionId(0), &page(number)).unwrap();
            log.flush().await.unwrap();
            fixture.add_base(1, number);
        }
        let archive = &fixture.writer.archive;
        match archive.resolve(RestoreTime::Latest, None).await {
            Ok(plan) => assert!(!is_refused && plan.timeline == timeline(2), "{newest:?}"),
            Err(error) => assert!(
                is_refused && error.to_string().contains("failed over"),
                "{error}"
            ),
        }
        for id in [1, 2].map(timeline) {
            let chosen = archive.resolve(RestoreTime::Latest, Some(&id)).await;
            assert_eq!(chosen.unwrap().timeline, id);
        }
    }
}

#[tokio::test]
async fn latest_warns_of_a_hub_that_descends_from_no_earlier_one() {
    let [lost, new] = [1, 2].map(|cluster| HubLineage::root(id(cluster)));
    let restored = lost.child(id(3));
    for (hubs, has_warning) in [
        (vec![Some(&lost), Some(&new)], true),
        (vec![None, Some(&new)], true),
        (vec![Some(&lost), Some(&new), Some(&restored)], false),
        (vec![Some(&lost), Some(&lost)], false),
    ] {
        let timelines = Vec::from_iter(hubs.iter().map(|hub| ("hub", *hub, 9)));
        let fixture = archive_of(&timelines).await;
        let archive = &fixture.writer.archive;
        let plan = archive.resolve(RestoreTime::Latest, None).await.unwrap();
        assert_eq!(plan.warning.is_some(), has_warning, "{hubs:?}");
    }
}

#[tokio::test]
async fn an_archive_accepts_its_hub_under_any_name_and_another_only_under_its_own() {
    let original = HubLineage::root(id(1));
    let restored = original.child(id(2));
    let other = HubLineage::root(id(3));
    let fixture = archive_of(&[("renamed", Some(&original), 0)]).await;
    // `None` stands for a refusal, and `true` for a warning.
    for (name, lineage, expected) in [
        ("renamed again", &original, Some(false)),
        ("renamed", &restored, Some(false)),
        ("hub", &restored, Some(false)),
        ("trial", &restored, None),
        ("renamed", &other, Some(true)),
        ("hub", &other, None),
    ] {
        let subscriber = Subscriber {
            hub: name.to_owned(),
            lineage: Some(lineage.clone()),
            ..Subscriber::default()
        };
        let checked = fixture.writer.archive.check_owner(&subscriber).await;
        let found = checked.ok().map(|admission| admission.warning.is_some());
        assert_eq!(found, expected, "{subscriber:?}");
    }
}

#[tokio::test]
async fn an_archive_of_an_earlier_release_knows_its_hub_by_the_timeline() {
    let fixture = archive_of(&[("hub", None, 0)]).await;
    for (name, number, is_accepted) in [("renamed", 1, true), ("hub", 2, true), ("other", 2, false)]
    {
        let subscriber = Subscriber {
            hub: name.to_owned(),
            timeline: Some(timeline(number)),
            ..Subscriber::default()
        };
        let checked = fixture.writer.archive.check_owner(&subscriber).await;
        assert_eq!(checked.is_ok(), is_accepted, "{subscriber:?}");
    }
}

#[tokio::test]
async fn the_first_recorded_slot_stays() {
    let fixture = Fixture::new();
    let archive = &fixture.writer.archive;
    archive.record_slot("first").await.unwrap();
    let error = archive.record_slot("second").await.unwrap_err();
    assert!(error.is::<WrongArchive>(), "{error:#}");
    archive.record_slot("first").await.unwrap();
}
