use roost_model::SequenceNumber;

use super::*;
use crate::backup::page::placeholder;

impl Fixture {
    async fn range_writer(&self) -> RangeWriter {
        let checked = CheckedBases::default();
        let (output, ranges) = self.writer.create_base(9, &checked).await.unwrap();
        output.close().await.unwrap();
        ranges
    }

    /// Stores a range for a base that is never completed, and finds it as the next base would.
    async fn add_range(&self, start: u64, end: u64) -> EventRange {
        let events = SequenceNumber(start)..SequenceNumber(end);
        let mut ranges = self.range_writer().await;
        let frame = Frame {
            kind: Kind::Events,
            partition: PartitionId(0),
            payload: placeholder(events.clone()),
        };
        ranges.push(frame).await.unwrap();
        ranges.flush().await.unwrap();
        self.range_writer()
            .await
            .take_candidate(PartitionId(0), &events)
            .unwrap()
    }

    /// Like [`Fixture::add_base`], with ranges.
    fn add_base_of(&self, number: u64, ranges: &[EventRange]) {
        let name = key(&self.writer.timeline, BASE, number);
        let created = self.writer.archive.create(&name, |out| {
            let footer = Footer {
                key: name.clone(),
                time: number * 1000,
                encrypted: true,
                is_incremental: true,
                ranges: ranges.to_vec(),
                body_sha256: write_body(out, &[], std::iter::once(Frame::end()), 1)?,
                ..Footer::default()
            };
            footer.write(out).map(drop)
        });
        assert!(created.unwrap());
    }

    fn range_path(&self, range: EventRange) -> PathBuf {
        self.folder.path().join(range.key(&self.writer.timeline))
    }
}

#[tokio::test]
async fn pruning_keeps_the_ranges_of_kept_and_unfinished_bases() {
    let fixture = Fixture::new();
    fixture.ship(0, 4).await;
    let expired = fixture.add_range(0, 10).await;
    let shared = fixture.add_range(10, 20).await;
    fixture.add_base_of(1, &[expired, shared]);
    let abandoned = fixture.add_range(20, 25).await;
    // This footer is longer than the first read of an object's end.
    fixture.add_base_of(3, &vec![shared; 2000]);
    let unfinished = fixture.add_range(25, 30).await;
    let checked = CheckedBases::default();
    fixture
        .writer
        .prune(Timestamp::MAX, &checked)
        .await
        .unwrap();
    let kept =
        [expired, shared, abandoned, unfinished].map(|range| fixture.range_path(range).exists());
    assert_eq!(kept, [false, true, false, true]);
    assert_eq!(fixture.problems().await, "");
}

#[tokio::test]
async fn a_damaged_range_or_one_for_other_recipients_is_not_reused() {
    let mut fixture = Fixture::new();
    fixture.ship(0, 1).await;
    let range = fixture.add_range(0, 10).await;
    fixture.add_base_of(1, &[range]);
    fs::write(fixture.range_path(range), "damaged").unwrap();
    assert!(fixture.problems().await.contains("events-0-0-10"));
    let ranges = fixture.range_writer().await;
    assert_eq!(ranges.fingerprint(range).await.unwrap(), None);

    fixture.add_range(0, 10).await;
    assert_eq!(fixture.problems().await, "");
    assert!(ranges.fingerprint(range).await.unwrap().is_some());
    fixture.writer.recipients.push(new_recipient());
    let ranges = fixture.range_writer().await;
    assert_eq!(ranges.fingerprint(range).await.unwrap(), None);
}

#[tokio::test]
async fn a_base_with_a_range_that_was_found_damaged_is_not_whole() {
    let fixture = Fixture::new();
    fixture.ship(0, 4).await;
    fixture.add_base_of(1, &[]);
    let range = fixture.add_range(0, 10).await;
    fixture.add_base_of(3, &[range]);
    fs::write(fixture.range_path(range), "damaged").unwrap();
    let (writer, checked) = (&fixture.writer, CheckedBases::default());
    let is_whole = async || {
        writer
            .newest_base(&checked)
            .await
            .unwrap()
            .unwrap()
            .is_whole
    };
    assert!(is_whole().await);
    writer.prune(Timestamp::MAX, &checked).await.unwrap();
    assert!(!is_whole().await);
}

#[tokio::test]
async fn a_continued_chain_names_a_removed_base_or_last_segment() {
    let fixture = Fixture::new();
    fixture.ship(0, 1).await;
    fixture.add_base(1, 1);
    let mut log = fixture.writer.resume(&[1]).await.unwrap();
    for index in [2, 3] {
        log.push_page(PartitionId(0), &page(index)).unwrap();
        log.flush().await.unwrap();
    }
    log.mark_end().await.unwrap();
    assert_eq!(fixture.indexes(second(3), None).await.unwrap(), [1, 2, 3]);
    assert_eq!(fixture.problems().await, "");
    for (kind, number) in [(LOG, 3), (BASE, 1)] {
        let name = key(&fixture.writer.timeline, kind, number);
        fs::remove_file(fixture.folder.path().join(&name)).unwrap();
        assert!(fixture.problems().await.contains(&name));
    }
}
