mod identity;
mod pruning;
mod ranges;

use std::fs;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use roost_model::{PartitionId, Timestamp};
use roost_partition::{LogEntry, LogPage, Position};
use tempfile::TempDir;

use super::object::{BASE, Footer, LOG, hash_recipients, key, write_body};
use super::*;
use crate::backup::{Frame, Kind, Recipient, generate_key};

/// An archive of one partition. After entry N, the log is restorable up to N seconds after the epoch.
struct Fixture {
    folder: TempDir,
    writer: TimelineWriter,
}

fn page(index: u64) -> LogPage {
    let at = Some(Timestamp::from_secs(index));
    let mut page = LogPage::default();
    page.entries.push(LogEntry::new(
        Position { index, term: 1 },
        at,
        Bytes::from_static(b"command"),
    ));
    page.replicated_at = at;
    page
}

fn second(second: u64) -> RestoreTime {
    RestoreTime::At(Timestamp::from_secs(second))
}

fn new_recipient() -> Recipient {
    let (_, public) = generate_key();
    Recipient::parse(&public).unwrap()
}

impl Fixture {
    fn new() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let writer = TimelineWriter {
            archive: Archive::open(folder.path(), &StoreArgs::default()).unwrap(),
            timeline: "a".repeat(32),
            hub: "hub".to_owned(),
            lineage: None,
            site_epoch: 0,
            recipients: Vec::new(),
        };
        Self { folder, writer }
    }

    async fn newest_base(&self) -> Option<Base> {
        self.writer
            .newest_base(&CheckedBases::default())
            .await
            .unwrap()
    }

    /// Starts a writer whose slot is at `slot`, and stores one segment for each entry up to `last`.
    async fn ship(&self, slot: u64, last: u64) {
        let mut log = self.writer.resume(&[slot]).await.unwrap();
        for index in log.positions()[0] + 1..=last {
            log.push_page(PartitionId(0), &page(index)).unwrap();
            log.flush().await.unwrap();
        }
    }

    /// Stores a base without contents. It is marked as encrypted, so that only its checksum is verified.
    fn add_base(&self, number: u64, ended: u64) {
        let name = key(&self.writer.timeline, BASE, number);
        let end = Frame {
            kind: Kind::End,
            partition: PartitionId(0),
            payload: Bytes::new(),
        };
        let created = self.writer.archive.create(&name, |out| {
            let footer = Footer {
                key: name.clone(),
                time: ended * 1000,
                encrypted: true,
                recipients_sha256: hash_recipients(&self.writer.recipients),
                body_sha256: write_body(out, &[], std::iter::once(end), 1)?,
                ..Footer::default()
            };
            footer.write(out).map(drop)
        });
        assert!(created.unwrap());
    }

    fn segment(&self, number: u64) -> PathBuf {
        self.folder
            .path()
            .join(key(&self.writer.timeline, LOG, number))
    }

    async fn indexes(&self, at: RestoreTime, key: Option<&Path>) -> anyhow::Result<Vec<u64>> {
        let mut indexes = Vec::new();
        self.writer.archive.resolve(at, None).await?.read_log(
            key,
            |_| {},
            |item| {
                if let LogItem::Page(_, page) = item {
                    indexes.extend(page.entries.iter().map(|entry| entry.position.index));
                }
                Ok(())
            },
        )?;
        Ok(indexes)
    }

    async fn restore_error(&self, at: RestoreTime) -> String {
        format!("{:#}", self.indexes(at, None).await.unwrap_err())
    }

    async fn problems(&self) -> String {
        let timelines = self.writer.archive.timelines().await.unwrap();
        self.writer
            .archive
            .verify(timelines, None)
            .await
            .unwrap()
            .problems
            .concat()
    }
}

#[tokio::test]
async fn a_writer_resumes_an_encrypted_archive_without_the_secret_key() {
    let mut fixture = Fixture::new();
    let (secret, public) = generate_key();
    fixture
        .writer
        .recipients
        .push(Recipient::parse(&public).unwrap());
    fixture.ship(0, 3).await;
    fixture.add_base(1, 2);
    fixture.ship(1, 5).await;
    assert_eq!(fixture.problems().await, "");
    assert!(fixture.restore_error(second(4)).await.contains("--key"));
    let key = fixture.folder.path().join("key");
    fs::write(&key, secret).unwrap();
    assert_eq!(
        fixture.indexes(second(4), Some(&key)).await.unwrap(),
        [1, 2, 3, 4]
    );
}

#[tokio::test]
async fn encryption_can_be_turned_on_but_not_off() {
    let mut fixture = Fixture::new();
    fixture.ship(0, 1).await;
    fixture.writer.recipients.push(new_recipient());
    fixture.writer.check_target(None).await.unwrap();
    fixture.ship(1, 2).await;
    fixture.writer.recipients.clear();
    for id in ["a", "b"] {
        fixture.writer.timeline = id.repeat(32);
        let error = fixture.writer.check_target(None).await.unwrap_err();
        assert!(error.to_string().contains("--encrypt-to"), "{error}");
    }
}

#[tokio::test]
async fn a_change_of_keys_is_detected_regardless_of_their_order() {
    let mut fixture = Fixture::new();
    fixture.writer.recipients = vec![new_recipient(), new_recipient()];
    fixture.ship(0, 1).await;
    fixture.add_base(1, 1);
    fixture.writer.recipients.reverse();
    let base = fixture.newest_base().await.unwrap();
    assert!(base.has_current_keys);
    fixture.writer.recipients[0] = new_recipient();
    let base = fixture.newest_base().await.unwrap();
    assert!(!base.has_current_keys);
}

#[tokio::test]
async fn an_empty_folder_is_refused_if_the_slot_has_an_archive() {
    let fixture = Fixture::new();
    fixture.writer.check_target(None).await.unwrap();
    let error = fixture.writer.check_target(Some("a")).await.unwrap_err();
    assert!(error.to_string().contains("mounted"), "{error}");
    fixture.ship(0, 1).await;
    fixture.writer.check_target(Some("a")).await.unwrap();
}

#[tokio::test]
async fn the_error_for_an_unrestorable_time_lists_the_restorable_ranges() {
    let fixture = Fixture::new();
    fixture.ship(0, 3).await;
    fixture.add_base(1, 2);
    fixture.ship(4, 7).await;
    fixture.add_base(4, 6);
    for time in [1, 4, 5, 8] {
        let restore_error = fixture.restore_error(second(time)).await;
        for part in [
            "02.000Z to 1970-01-01T00:00:03",
            "06.000Z to 1970-01-01T00:00:07",
            "gap after",
        ] {
            assert!(restore_error.contains(part), "{restore_error}");
        }
    }
    assert_eq!(
        fixture.indexes(RestoreTime::Latest, None).await.unwrap(),
        [5, 6, 7]
    );
}

#[tokio::test]
async fn the_error_for_a_missing_or_bad_segment_names_it_and_the_last_restorable_time() {
    let mut other = Fixture::new();
    other.writer.hub = "other".to_owned();
    other.ship(0, 4).await;
    for number in [3, 4] {
        let fixture = Fixture::new();
        fixture.ship(0, 4).await;
        fixture.add_base(1, 1);
        let path = fixture.segment(number);
        let intact = fs::read(&path).unwrap();
        let mut changed = intact.clone();
        changed[20] ^= 1;
        let truncated = intact[..intact.len() - 1].to_vec();
        let foreign = fs::read(other.segment(number)).unwrap();
        let renamed = fs::read(fixture.segment(2)).unwrap();
        for bytes in [changed, truncated, foreign, renamed, Vec::new()] {
            fs::write(&path, bytes).unwrap();
            let name = key(&fixture.writer.timeline, LOG, number);
            let time = format!("time is {}", format_time(Timestamp::from_secs(number - 1)));
            let restore_error = fixture.restore_error(RestoreTime::Latest).await;
            assert!(
                restore_error.contains(&name) && restore_error.contains(&time),
                "{restore_error}"
            );
            assert!(fixture.problems().await.contains(&name));
            assert_eq!(fixture.indexes(second(2), None).await.unwrap(), [1, 2]);
        }
        fs::remove_file(fixture.segment(2)).unwrap();
        assert!(
            fixture
                .restore_error(RestoreTime::Latest)
                .await
                .contains("2 is missing")
        );
        assert_eq!(fixture.newest_base().await, None);
    }
}

#[tokio::test]
async fn a_restore_time_in_two_timelines_requires_the_timeline_option() {
    let mut fixture = Fixture::new();
    for id in ["a", "b"] {
        fixture.writer.timeline = id.repeat(32);
        fixture.ship(0, 2).await;
        fixture.add_base(1, 1);
    }
    assert!(
        fixture
            .restore_error(second(2))
            .await
            .contains("--timeline")
    );
    let id = fixture.writer.timeline.as_str();
    assert_eq!(
        fixture
            .writer
            .archive
            .resolve(second(2), Some(id))
            .await
            .unwrap()
            .timeline,
        id
    );
}

#[tokio::test]
async fn pruning_keeps_the_newest_restorable_base_before_the_cutoff() {
    let fixture = Fixture::new();
    fixture.ship(0, 5).await;
    for number in [1, 3, 5] {
        fixture.add_base(number, number + 1);
    }
    let checked = CheckedBases::default();
    for (cutoff, objects) in [(Timestamp::from_secs(3), 0), (Timestamp::MAX, 3)] {
        let pruned = fixture.writer.prune(cutoff, &checked).await.unwrap();
        assert_eq!(pruned.objects, objects);
    }
    assert_eq!(fixture.problems().await, "");
    assert_eq!(fixture.indexes(second(5), None).await.unwrap(), [3, 4, 5]);
}

#[tokio::test]
async fn a_second_writer_another_hub_and_a_hole_in_the_log_are_refused() {
    let fixture = Fixture::new();
    let _lock = fixture.writer.archive.lock("hub").await.unwrap();
    for (hub, reason) in [("hub", "in use"), ("other", "another hub")] {
        let error = fixture.writer.archive.lock(hub).await.unwrap_err();
        assert!(format!("{error:#}").contains(reason), "{error:#}");
    }
    let mut second_writer = fixture.writer.resume(&[0]).await.unwrap();
    fixture.ship(0, 1).await;
    assert!(second_writer.push_page(PartitionId(0), &page(2)).is_err());
    assert!(
        second_writer
            .flush()
            .await
            .unwrap_err()
            .is::<SecondWriter>()
    );
}

#[tokio::test]
async fn an_abandoned_base_leaves_nothing_behind() {
    let fixture = Fixture::new();
    let checked = CheckedBases::default();
    let (output, _) = fixture.writer.create_base(1, &checked).await.unwrap();
    output.close().await.unwrap();
    assert_eq!(fs::read_dir(fixture.folder.path()).unwrap().count(), 0);
}

#[test]
fn a_restore_time_without_a_time_zone_is_rejected() {
    assert_eq!(
        "1970-01-01T01:00:09+01:00".parse::<RestoreTime>(),
        Ok(second(9))
    );
    for text in ["2026-03-01T08:15:00", "2026-03-01", "yesterday"] {
        assert!(text.parse::<RestoreTime>().unwrap_err().contains("zone"));
    }
}
