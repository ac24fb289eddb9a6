//! Uploads, files and their notifications.

mod resume;

use std::time::Duration;

use roost_model::file::{
    FileCondition, FileContent, FileHeaders, FileName, FileNotification, FileRefusal, FileTotals,
    ObjectRef, StoredFile, UploadId,
};
use roost_model::limits::MAX_FILE_HEADER_BYTES;
use roost_model::{ETag, LockToken, Settlement, Status, Timestamp};

use super::support::{self, Replica};
use crate::{
    CommitFile, DeleteFile, ExpireUploads, FileOperation, FileOutcome, FinishUpload,
    LockFileNotification, MarkFileCopied, NotificationLimits, SettleFileNotification, StartUpload,
    UpdateIdentity,
};

const MINUTE: Duration = Duration::from_secs(60);
const LIMITS: NotificationLimits = NotificationLimits {
    ttl: Duration::from_secs(600),
    max_deliveries: 2,
    max_waiting: 3,
};

fn id(number: u8) -> UploadId {
    UploadId::from_bytes([number; 16])
}

fn name(text: &str) -> FileName {
    FileName::parse(text).unwrap()
}

pub(super) fn commit(upload: u8, size: u64) -> CommitFile {
    CommitFile {
        content: FileContent {
            upload: id(upload),
            manifest: [size as u8; 32],
            size,
        },
        headers: FileHeaders::default(),
        condition: FileCondition::None,
        max_file_bytes: 100,
        max_total_bytes: 150,
        bytes_elsewhere: 0,
        notifications: LIMITS,
    }
}

fn finish(upload: u8) -> FinishUpload {
    FinishUpload {
        upload: id(upload),
        device: support::id("cam").device,
        is_success: true,
        notifications: Some(LIMITS),
        awaits_copy: false,
    }
}

impl Replica {
    fn with_camera() -> Self {
        let mut replica = Self::new();
        replica.create("cam");
        replica
    }

    fn change(&mut self, operation: FileOperation) -> Result<FileOutcome, FileRefusal> {
        match self.execute(operation).unwrap() {
            FileOutcome::Refused(refusal) => Err(refusal),
            outcome => Ok(outcome),
        }
    }

    fn start(&mut self, upload: u8, file: &str) -> Result<(), FileRefusal> {
        let start = StartUpload {
            id: id(upload),
            secret: [upload; 16],
            name: name(file),
            device: Some(support::id("cam").device),
            ttl: MINUTE,
            max_open: 2,
        };
        self.change(FileOperation::Start(start)).map(drop)
    }

    fn commit_file(&mut self, commit: CommitFile) -> Result<StoredFile, FileRefusal> {
        match self.change(FileOperation::Commit(commit))? {
            FileOutcome::Committed(file) => Ok(*file),
            other => panic!("{other:?}"),
        }
    }

    fn finish_upload(&mut self, finish: FinishUpload) -> Result<(), FileRefusal> {
        self.change(FileOperation::Finish(finish)).map(drop)
    }

    fn upload_file(&mut self, upload: u8, file: &str, size: u64, awaits_copy: bool) -> StoredFile {
        self.start(upload, file).unwrap();
        let file = self.commit_file(commit(upload, size)).unwrap();
        let finish = FinishUpload {
            awaits_copy,
            ..finish(upload)
        };
        self.finish_upload(finish).unwrap();
        file
    }

    fn lock_notification(&mut self) -> Option<(LockToken, FileNotification)> {
        let lock = LockFileNotification {
            seed: self.now.0,
            duration: MINUTE,
            max_deliveries: LIMITS.max_deliveries,
        };
        match self.change(FileOperation::LockNotification(lock)).unwrap() {
            FileOutcome::Locked(token, notification) => Some((token, *notification)),
            _ => None,
        }
    }

    fn settle_notification(
        &mut self,
        token: LockToken,
        how: Settlement,
    ) -> Result<(), FileRefusal> {
        self.change(FileOperation::SettleNotification(SettleFileNotification {
            token,
            how,
        }))
        .map(drop)
    }

    fn wait_and_sweep(&mut self, time: Duration) {
        self.now = self.now.saturating_add(time);
        let expire = ExpireUploads {
            uploads: self
                .reader()
                .expired_uploads(Timestamp(0), self.now, 99)
                .unwrap(),
            is_abort: false,
            max_deliveries: LIMITS.max_deliveries,
        };
        self.change(FileOperation::Expire(expire)).unwrap();
    }

    fn totals(&self) -> FileTotals {
        self.reader().file_totals().unwrap()
    }
}

#[test]
fn repeated_operations_give_one_file_and_one_notification() {
    let mut replica = Replica::with_camera();
    for _ in 0..2 {
        replica.start(1, "cam/a").unwrap();
    }
    let once = CommitFile {
        condition: FileCondition::Absent,
        ..commit(1, 10)
    };
    let file = replica.commit_file(once.clone()).unwrap();
    assert_eq!(replica.commit_file(once), Ok(file.clone()));
    for _ in 0..2 {
        replica.finish_upload(finish(1)).unwrap();
    }
    assert_eq!(
        replica.commit_file(commit(1, 11)),
        Err(FileRefusal::Finished)
    );
    let expected = FileTotals {
        files: 1,
        local_bytes: 10,
        uncopied_files: 1,
        notifications: 1,
        ..FileTotals::default()
    };
    assert_eq!(replica.totals(), expected);
    assert_eq!(replica.reader().local_file(id(1)).unwrap(), Some(file));
    let mut other = Replica::new();
    other.adopt(&replica.export());
    assert_eq!(other.totals(), expected);
}

#[test]
fn only_open_uploads_count_against_the_device_limit() {
    let mut replica = Replica::with_camera();
    replica.start(1, "cam/a").unwrap();
    replica.start(2, "cam/a").unwrap();
    assert_eq!(
        replica.start(3, "cam/a"),
        Err(FileRefusal::TooManyUploads(2))
    );
    assert_eq!(
        replica.finish_upload(finish(1)),
        Err(FileRefusal::NothingWritten)
    );
    let foreign = FinishUpload {
        device: support::id("other").device,
        ..finish(1)
    };
    assert_eq!(
        replica.finish_upload(foreign),
        Err(FileRefusal::UnknownUpload)
    );
    replica
        .finish_upload(FinishUpload {
            is_success: false,
            ..finish(1)
        })
        .unwrap();
    replica.start(3, "cam/a").unwrap();

    replica.now = replica.now.saturating_add(MINUTE);
    assert_eq!(replica.commit_file(commit(2, 1)), Err(FileRefusal::Expired));
    replica.start(4, "cam/a").unwrap();
    let before = replica.reader().file_marks().unwrap().releases;
    replica.wait_and_sweep(Duration::ZERO);
    assert_eq!(replica.reader().file_marks().unwrap().releases, before + 2);
    assert_eq!(
        replica.totals(),
        FileTotals {
            open_uploads: 1,
            ..FileTotals::default()
        }
    );

    let record = replica
        .reader()
        .identity(&support::id("cam"))
        .unwrap()
        .unwrap();
    replica.update(UpdateIdentity {
        status: Status::Disabled,
        ..support::update(&record)
    });
    assert_eq!(
        replica.commit_file(commit(4, 1)),
        Err(FileRefusal::DeviceDisabled)
    );
}

#[test]
fn a_commit_enforces_its_condition_and_the_limits() {
    let mut replica = Replica::with_camera();
    let first = replica.upload_file(1, "cam/a", 100, false);
    replica.start(2, "cam/a").unwrap();
    replica.start(3, "cam/b").unwrap();
    let typed = |bytes| FileHeaders {
        content_type: Some("x".repeat(bytes)),
        ..FileHeaders::default()
    };
    let refused = [
        (
            CommitFile {
                condition: FileCondition::Absent,
                ..commit(2, 1)
            },
            FileRefusal::AlreadyExists,
        ),
        (
            CommitFile {
                condition: FileCondition::Matches(ETag(0)),
                ..commit(2, 1)
            },
            FileRefusal::ConditionNotMet,
        ),
        (commit(2, 101), FileRefusal::TooLarge(100)),
        (commit(3, 51), FileRefusal::QuotaExceeded(150)),
        (
            CommitFile {
                bytes_elsewhere: 1,
                ..commit(3, 50)
            },
            FileRefusal::QuotaExceeded(150),
        ),
        (
            CommitFile {
                headers: typed(MAX_FILE_HEADER_BYTES + 1),
                ..commit(3, 1)
            },
            FileRefusal::HeadersTooLarge,
        ),
    ];
    for (commit, refusal) in refused {
        assert_eq!(replica.commit_file(commit), Err(refusal));
    }
    replica
        .commit_file(CommitFile {
            headers: typed(MAX_FILE_HEADER_BYTES),
            ..commit(3, 50)
        })
        .unwrap();
    let condition = FileCondition::Matches(first.etag);
    replica
        .commit_file(CommitFile {
            condition,
            ..commit(2, 99)
        })
        .unwrap();
    assert_eq!(replica.reader().local_file(id(1)).unwrap(), None);
    assert_eq!(
        (replica.totals().files, replica.totals().local_bytes),
        (2, 149)
    );

    let names =
        |files: Vec<StoredFile>| Vec::from_iter(files.iter().map(|file| file.name.to_string()));
    let reader = replica.reader();
    assert_eq!(
        names(reader.files_after(ETag(0), 9).unwrap()),
        ["cam/b", "cam/a"]
    );
    assert_eq!(
        names(reader.files("cam/", Some(&name("cam/a")), 9).unwrap()),
        ["cam/b"]
    );
    assert!(reader.files("ca/", Some(&name("z")), 9).unwrap().is_empty());
    let delete = |condition| {
        FileOperation::Delete(DeleteFile {
            name: name("cam/a"),
            condition,
        })
    };
    assert_eq!(
        replica.change(delete(condition)),
        Err(FileRefusal::ConditionNotMet)
    );
    replica.change(delete(FileCondition::None)).unwrap();
    assert_eq!(
        replica.change(delete(FileCondition::None)),
        Err(FileRefusal::NotFound)
    );
}

#[test]
fn a_notification_is_locked_redelivered_and_dropped() {
    let mut replica = Replica::with_camera();
    for upload in 1..=4 {
        replica.upload_file(upload, &format!("cam/{upload}"), 1, false);
    }
    let (token, oldest) = replica.lock_notification().unwrap();
    assert_eq!(oldest.name, name("cam/2"), "the queue holds three");
    replica
        .settle_notification(token, Settlement::Abandon)
        .unwrap();
    assert_eq!(
        replica.settle_notification(token, Settlement::Complete),
        Err(FileRefusal::LockLost)
    );
    let (token, again) = replica.lock_notification().unwrap();
    assert_eq!((again.name, again.delivery_count), (name("cam/2"), 2));
    let (third, _) = replica.lock_notification().unwrap();
    replica
        .settle_notification(third, Settlement::Complete)
        .unwrap();

    replica.wait_and_sweep(MINUTE);
    assert_eq!(
        replica.settle_notification(token, Settlement::Complete),
        Err(FileRefusal::LockLost)
    );
    assert_eq!(replica.totals().notifications, 1);
    replica.wait_and_sweep(LIMITS.ttl);
    assert_eq!(
        (replica.lock_notification(), replica.totals().notifications),
        (None, 0)
    );
}

#[test]
fn a_notification_waits_for_the_object_store_and_names_the_object() {
    let mut replica = Replica::with_camera();
    let replaced = replica.upload_file(1, "cam/a.txt", 5, true);
    assert_eq!(replica.lock_notification(), None);
    let file = replica.upload_file(2, "cam/a.txt", 7, true);
    assert_eq!(
        replica.lock_notification().unwrap().1.size,
        5,
        "the replaced upload must have a notification"
    );
    let (plain, unique) = file.object_keys();
    assert_eq!(plain.as_deref(), Some("cam/a.txt"));
    assert_eq!(unique, format!("cam/a-{}07070707.txt", id(2)));

    let object = ObjectRef {
        endpoint: "store".into(),
        key: unique,
        url: "https://store/a".into(),
    };
    for etag in [replaced.etag, file.etag, file.etag] {
        let name = file.name.clone();
        let object = Some(object.clone());
        replica
            .change(FileOperation::MarkCopied(MarkFileCopied {
                name,
                etag,
                object,
                notifications: LIMITS,
            }))
            .unwrap();
    }
    assert_eq!(replica.lock_notification().unwrap().1.object, Some(object));
    let expected = FileTotals {
        files: 1,
        object_bytes: 7,
        notifications: 2,
        ..FileTotals::default()
    };
    assert_eq!(replica.totals(), expected);
    assert_eq!(replica.reader().local_file(id(2)).unwrap(), None);
    assert!(
        replica
            .reader()
            .uncopied_files_after(ETag(0), 9)
            .unwrap()
            .is_empty()
    );
}
