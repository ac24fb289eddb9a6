//! Staged blocks, extended uploads, and reports without data.

use roost_model::file::BlockRecord;

use super::*;

const RETENTION: Duration = Duration::from_secs(600);

fn stage(replica: &mut Replica, upload: u8) -> Result<FileOutcome, FileRefusal> {
    replica.change(FileOperation::Stage {
        upload: id(upload),
        block: BlockRecord::new(7, upload.into(), 0),
        size: 5000,
        retention: RETENTION,
    })
}

/// Starts an upload, stages a block and reports a failure.
fn interrupt(replica: &mut Replica, upload: u8, file: &str) {
    replica.start(upload, file).unwrap();
    stage(replica, upload).unwrap();
    replica
        .finish_upload(FinishUpload {
            is_success: false,
            ..finish(upload)
        })
        .unwrap();
}

fn is_kept(replica: &Replica, upload: u8) -> bool {
    replica.reader().needs_all_blocks(id(upload)).unwrap()
}

#[test]
fn staged_blocks_outlive_their_upload_until_their_name_is_committed() {
    let mut replica = Replica::with_camera();
    interrupt(&mut replica, 1, "cam/a");
    interrupt(&mut replica, 2, "cam/b");
    replica.wait_and_sweep(MINUTE * 2);
    replica.start(3, "cam/a").unwrap();
    let staged = replica.reader().staged_uploads(id(3)).unwrap();
    assert_eq!(staged.uploads(), [id(1)]);
    assert!(staged.allows_other(BlockRecord::new(7, 1, 0)));
    assert!(!staged.allows_other(BlockRecord::new(7, 0, 9)));
    assert!(is_kept(&replica, 1));

    let releases = replica.reader().file_marks().unwrap().releases;
    replica.commit_file(commit(3, 5)).unwrap();
    assert!(!is_kept(&replica, 1) && is_kept(&replica, 2));
    assert!(replica.reader().file_marks().unwrap().releases > releases);
    replica.finish_upload(finish(3)).unwrap();
    assert_eq!(stage(&mut replica, 3), Err(FileRefusal::Finished));
}

#[test]
fn open_and_interrupted_uploads_need_their_blocks() {
    let mut replica = Replica::with_camera();
    interrupt(&mut replica, 1, "cam/a");
    for upload in 2..=3 {
        replica.start(upload, "cam/b").unwrap();
        stage(&mut replica, upload).unwrap();
    }
    // This discards the records of upload 2, which can still commit its own blocks.
    replica.commit_file(commit(3, 5)).unwrap();
    replica.finish_upload(finish(3)).unwrap();
    let uploads = replica.reader().uploads_needing_blocks().unwrap();
    assert_eq!(uploads, [id(1), id(2)]);
}

#[test]
fn staged_blocks_expire_after_the_last_upload_of_their_name() {
    let mut replica = Replica::with_camera();
    for upload in 1..=2 {
        interrupt(&mut replica, upload, "cam/a");
        replica.wait_and_sweep(RETENTION);
        assert!(is_kept(&replica, 1));
    }
    replica.wait_and_sweep(MINUTE);
    assert!(!is_kept(&replica, 1) && !is_kept(&replica, 2));
    let left = replica
        .reader()
        .expired_uploads(Timestamp(0), Timestamp(u64::MAX), 9);
    assert!(left.unwrap().is_empty());
}

#[test]
fn a_device_with_too_many_interrupted_uploads_loses_the_oldest() {
    let mut replica = Replica::with_camera();
    for upload in (1..=65).rev() {
        interrupt(&mut replica, upload, "cam/a");
        replica.wait_and_sweep(Duration::from_secs(1));
    }
    assert!(!is_kept(&replica, 65));
    assert!((1..65).all(|upload| is_kept(&replica, upload)));
}

#[test]
fn an_extended_upload_is_committed_and_reported_after_its_url_has_expired() {
    let mut replica = Replica::with_camera();
    replica.start(1, "cam/a").unwrap();
    let started = replica.reader().upload(id(1)).unwrap().unwrap();
    for _ in 0..4 {
        replica.wait_and_sweep(MINUTE / 2);
        replica
            .change(FileOperation::Extend {
                upload: id(1),
                ttl: MINUTE,
                retention: RETENTION,
            })
            .unwrap();
    }
    let extended = replica.reader().upload(id(1)).unwrap().unwrap();
    assert_eq!(
        replica.reader().upload_url_expiry(&extended).unwrap(),
        started.expires_at
    );
    replica.commit_file(commit(1, 5)).unwrap();
    replica.change(FileOperation::Report(finish(1))).unwrap();
    assert_eq!(replica.totals().notifications, 1);
}

#[test]
fn a_report_without_data_ends_the_upload_and_succeeds_if_the_file_exists() {
    let mut replica = Replica::with_camera();
    let file = replica.upload_file(1, "cam/log", 5, false);
    replica.start(2, "cam/log").unwrap();
    replica.start(3, "cam/absent").unwrap();
    for _ in 0..2 {
        assert_eq!(
            replica.change(FileOperation::Report(finish(2))),
            Ok(FileOutcome::Done)
        );
        assert_eq!(
            replica.change(FileOperation::Report(finish(3))),
            Err(FileRefusal::NothingWritten)
        );
    }
    assert_eq!(replica.totals().open_uploads, 0);
    assert_eq!(replica.totals().notifications, 2);
    assert_eq!(replica.reader().local_file(id(1)).unwrap(), Some(file));
}

#[test]
fn blocks_are_charged_once_and_until_they_are_evicted_or_their_device_is_deleted() {
    let mut replica = Replica::with_camera();
    replica.level = roost_model::Level::V0_4;
    let overhead = |replica: &Replica| replica.reader().file_overhead().unwrap();
    interrupt(&mut replica, 1, "cam/a");
    replica.start(2, "cam/b").unwrap();
    for _ in 0..2 {
        stage(&mut replica, 2).unwrap();
        assert_eq!(overhead(&replica).block_bytes, 10_000);
    }
    replica
        .change(FileOperation::EvictStaged { bytes: u64::MAX })
        .unwrap();
    assert!(!is_kept(&replica, 1) && is_kept(&replica, 2));
    assert_eq!(overhead(&replica).block_bytes, 5000);

    replica.run(crate::DeleteIdentity {
        identity: support::id("cam"),
        precondition: roost_model::Precondition::None,
    });
    assert!(!is_kept(&replica, 2));
    replica.wait_and_sweep(MINUTE * 2);
    assert_eq!(overhead(&replica).total(), 0);
}

#[test]
fn the_headers_of_an_empty_file_are_charged_until_it_is_deleted() {
    let mut replica = Replica::with_camera();
    replica.level = roost_model::Level::V0_4;
    replica.start(1, "cam/a").unwrap();
    let mut empty = commit(1, 0);
    empty.headers.content_type = Some("x".repeat(8000));
    replica.commit_file(empty).unwrap();
    replica.wait_and_sweep(MINUTE * 2);
    assert!(replica.reader().file_overhead().unwrap().total() > 8000);
    let delete = DeleteFile {
        name: name("cam/a"),
        condition: FileCondition::None,
    };
    replica.change(FileOperation::Delete(delete)).unwrap();
    assert_eq!(replica.reader().file_overhead().unwrap().total(), 0);
}
