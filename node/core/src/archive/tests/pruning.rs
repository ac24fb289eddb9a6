use roost_model::HubId;
use roost_model::lineage::{GlobalHubId, HubLineage};

use super::*;

fn hub(cluster: u128) -> GlobalHubId {
    let hub = HubId(1);
    GlobalHubId { cluster, hub }
}

impl Fixture {
    /// Stores segments 1 to 5, and the bases 1 and 3.
    async fn add_two_bases(&self) {
        self.ship(0, 5).await;
        self.add_base(1, 2);
        self.add_base(3, 4);
    }

    fn base(&self, number: u64) -> PathBuf {
        let name = key(&self.writer.timeline, BASE, number);
        self.folder.path().join(name)
    }

    async fn prune(&self, second: u64, checked: &CheckedBases) -> Pruned {
        let cutoff = Timestamp::from_secs(second);
        self.writer.prune(cutoff, checked).await.unwrap()
    }
}

fn flip_a_bit(path: &Path) {
    let mut bytes = fs::read(path).unwrap();
    bytes[20] ^= 1;
    fs::write(path, bytes).unwrap();
}

#[tokio::test]
async fn pruning_keeps_the_predecessor_of_a_damaged_base_and_reports_it_once() {
    for is_segment in [false, true] {
        let fixture = Fixture::new();
        fixture.add_two_bases().await;
        flip_a_bit(&if is_segment {
            fixture.segment(4)
        } else {
            fixture.base(3)
        });
        let checked = CheckedBases::default();
        for problems in [1, 0] {
            let pruned = fixture.prune(9, &checked).await;
            assert_eq!((pruned.objects, pruned.problems.len()), (0, problems));
        }
        fixture.add_base(5, 5);
        assert_eq!(fixture.prune(9, &checked).await.objects, 6);
    }
}

#[tokio::test]
async fn an_earlier_timeline_is_deleted_only_if_a_restorable_hub_descends_from_it() {
    let first = HubLineage::root(hub(1));
    for (lineage, is_deleted) in [
        (Some(first.child(hub(2))), true),
        (Some(HubLineage::root(hub(2))), false),
        (Some(HubLineage::with_unknown_parent(hub(2))), false),
        (None, false),
    ] {
        let mut fixture = Fixture::new();
        fixture.writer.lineage = Some(first.clone());
        fixture.add_two_bases().await;
        let (oldest, newest) = (fixture.base(1), fixture.base(3));
        fixture.writer.timeline = "b".repeat(32);
        fixture.writer.lineage = lineage;
        fixture.ship(5, 9).await;
        let checked = CheckedBases::default();

        // The current timeline has no base yet, so the earlier one only loses its oldest.
        assert_eq!(fixture.prune(3, &checked).await.objects, 0);
        assert_eq!(fixture.prune(9, &checked).await.objects, 3);
        assert!(!oldest.exists() && newest.exists());
        fixture.add_base(1, 7);
        flip_a_bit(&fixture.base(1));
        assert_eq!(fixture.prune(9, &CheckedBases::default()).await.objects, 0);

        flip_a_bit(&fixture.base(1));
        assert_eq!(fixture.prune(4, &checked).await.objects, 0);
        let pruned = fixture.prune(9, &checked).await;
        assert_eq!(pruned.timelines.len(), usize::from(is_deleted));
        assert_eq!(newest.parent().unwrap().exists(), !is_deleted);
        assert_eq!(fixture.problems().await, "");
    }
}

#[tokio::test]
async fn a_damaged_retention_object_is_succeeded_by_a_new_one() {
    let fixture = Fixture::new();
    let request = RetentionRequest::default();
    for number in 1..=2 {
        let stored = fixture.writer.update_retention(request, Timestamp(0)).await;
        let read = fixture.writer.archive.retention().await.unwrap();
        assert_eq!(read, Some(stored.unwrap()));
        assert_eq!(read.unwrap().to_string(), "7d");
        let path = fixture
            .folder
            .path()
            .join(format!("retention-{number:010}"));
        assert!(path.exists());
        fs::write(path, "{").unwrap();
    }
}
