//! Garbage collection of unreferenced content: deleted files, and blocks that were never committed.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::time::Duration;

use roost_model::file::{FileContent, UploadId};
use roost_partition::{PartitionError, Reader};
use tokio::time::Instant;

use super::check::catch_up;
use super::{Replica, folder};

/// Between scans of all folders, wait this multiple of the time that the last scan took.
const SCAN_DELAY_FACTOR: u32 = 30;
/// A scan is repeated after this time even if nothing was released: a slow write may have ended after the last one.
const SCAN_INTERVAL: Duration = Duration::from_secs(3600);
const TRIM_INTERVAL: Duration = Duration::from_secs(2);

#[derive(Default)]
pub(super) struct Collector {
    last_scan: Option<Scan>,
    /// Committed uploads that may still have unused blocks.
    untrimmed: BTreeSet<UploadId>,
    last_trim: Option<Instant>,
    /// Uploads with unreferenced content that a log subscriber may still fetch. Each subscriber's position is stored in
    /// a replication slot.
    deferred: BTreeMap<UploadId, Deferred>,
    /// How often the hub's folder had been adopted before the last scan.
    adoptions: u64,
}

#[derive(Clone, Copy)]
struct Deferred {
    /// The log index that all replication slots must pass before the content is freed.
    index: u64,
    keep: Option<FileContent>,
}

#[derive(Clone, Copy)]
struct Scan {
    /// The partition's release counter when the scan began. It rises whenever content may have become unreferenced.
    releases: u64,
    ended: Instant,
    elapsed: Duration,
}

/// The part of an upload's content that is still referenced.
enum Retention {
    /// The upload is still open, or another one may commit its blocks.
    Everything,
    Only(FileContent),
    Nothing,
}

impl Collector {
    pub(super) async fn step(&mut self, replica: &Replica) -> io::Result<()> {
        if self
            .last_trim
            .is_none_or(|last| last.elapsed() >= TRIM_INTERVAL)
        {
            let untrimmed = Vec::from_iter(self.untrimmed.iter().copied());
            self.trim(replica, untrimmed).await?;
            self.free_deferred(replica).await?;
            self.last_trim = Some(Instant::now());
        }
        let releases = replica
            .handle
            .reader()
            .file_marks()
            .map_err(io::Error::other)?
            .releases;
        let adoptions = replica.context.files.requests.borrow().adoptions;
        if std::mem::replace(&mut self.adoptions, adoptions) != adoptions {
            self.last_scan = None;
            self.deferred.clear();
        }
        let is_due = self.last_scan.is_none_or(|last| {
            if last.releases == releases {
                last.ended.elapsed() >= SCAN_INTERVAL
            } else {
                last.ended.elapsed() >= last.elapsed * SCAN_DELAY_FACTOR
            }
        });
        if is_due && !replica.context.files.is_held() {
            self.scan(replica, releases).await?;
        }
        Ok(())
    }

    /// Frees the unused blocks of the uploads that wrote `contents`, either now or once those uploads are finished.
    pub(super) async fn trim_later(
        &mut self,
        replica: &Replica,
        contents: Vec<FileContent>,
    ) -> io::Result<()> {
        let uploads = Vec::from_iter(contents.iter().map(|content| content.upload));
        self.untrimmed.extend(&uploads);
        self.trim(replica, uploads).await
    }

    /// Frees unused blocks. The replica need not catch up with the leader first: it has applied each upload's commit,
    /// and a finished upload cannot change.
    async fn trim(&mut self, replica: &Replica, uploads: Vec<UploadId>) -> io::Result<()> {
        if uploads.is_empty() || replica.context.files.is_held() {
            return Ok(());
        }
        for (upload, retention) in replica
            .read(move |reader| retention_of(reader, uploads))
            .await?
        {
            match retention {
                Retention::Everything => continue,
                Retention::Only(content) => {
                    self.free_or_defer(replica, upload, Some(content)).await?
                }
                Retention::Nothing => {}
            }
            self.untrimmed.remove(&upload);
        }
        Ok(())
    }

    /// Frees an upload's blocks except those of `keep`, once every replication slot has passed the log entries that
    /// could have committed it.
    async fn free_or_defer(
        &mut self,
        replica: &Replica,
        upload: UploadId,
        keep: Option<FileContent>,
    ) -> io::Result<()> {
        if lowest_slot(replica)? == u64::MAX {
            self.deferred.remove(&upload);
            return free(replica, upload, keep).await;
        }
        let index = replica
            .handle
            .reader()
            .position()
            .map_or(0, |last| last.index);
        self.deferred
            .entry(upload)
            .or_insert(Deferred { index, keep })
            .keep = keep;
        Ok(())
    }

    async fn free_deferred(&mut self, replica: &Replica) -> io::Result<()> {
        if self.deferred.is_empty() {
            return Ok(());
        }
        let lowest = lowest_slot(replica)?;
        let mut due = Vec::new();
        for (upload, deferred) in &self.deferred {
            if deferred.index < lowest {
                due.push((*upload, deferred.keep));
            }
        }
        for (upload, keep) in due {
            if replica.context.files.is_held() {
                break;
            }
            free(replica, upload, keep).await?;
            self.deferred.remove(&upload);
        }
        Ok(())
    }

    /// Removes unreferenced uploads. Folders are listed before the replica catches up with the leader. An upload's
    /// start commits before its first block is written, so the tables then contain every listed upload that is still
    /// needed.
    async fn scan(&mut self, replica: &Replica, releases: u64) -> io::Result<()> {
        let partition = replica.handle.id();
        let started_at = Instant::now();
        let uploads = replica.store.uploads(partition).await?;
        let mut elapsed = started_at.elapsed();
        if !uploads.is_empty() {
            let uploads = Vec::from_iter(uploads.into_iter().map(|(upload, _)| upload));
            if self.last_scan.is_none() {
                // Before catching up, the rows may still reference files that were deleted while this node was down.
                classify(replica, uploads.clone()).await?;
            }
            if catch_up(&replica.context, &replica.handle).await.is_none() {
                return Ok(());
            }
            let started_at = Instant::now();
            let (unneeded, inherited) = classify(replica, uploads).await?;
            elapsed += started_at.elapsed();
            if let Some(folder) = &replica.context.files.folder
                && inherited > 0
                && self.last_scan.is_none()
            {
                let list = folder.inherited_list(partition);
                tracing::warn!(uploads = inherited, list = %list.display(),
"keeping uploads that were already in the folder and are not recorded in this hub; delete the list to free them");
            }
            for upload in unneeded {
                if replica.context.files.is_held() {
                    return Ok(());
                }
                self.free_or_defer(replica, upload, None).await?;
            }
        }
        let ended = Instant::now();
        self.last_scan = Some(Scan {
            releases,
            ended,
            elapsed,
        });
        Ok(())
    }
}

/// Returns the last entry that all subscribers have stored, or `u64::MAX` if there are none.
fn lowest_slot(replica: &Replica) -> io::Result<u64> {
    let slots = replica.handle.reader().slots().map_err(io::Error::other)?;
    Ok(slots.lowest_index().unwrap_or(u64::MAX))
}

async fn free(replica: &Replica, upload: UploadId, keep: Option<FileContent>) -> io::Result<()> {
    let partition = replica.handle.id();
    match keep {
        Some(content) => {
            replica
                .store
                .trim_upload(partition, upload, &[content])
                .await
        }
        None => replica.store.remove_upload(partition, upload).await,
    }
}

/// Takes ownership of the uploads that a row references. Returns the unreferenced uploads that may be freed, and the
/// number that are kept because they were in the folder before this node adopted it.
async fn classify(replica: &Replica, uploads: Vec<UploadId>) -> io::Result<(Vec<UploadId>, usize)> {
    let mut referenced = Vec::new();
    let mut unreferenced = Vec::new();
    for (upload, retention) in replica
        .read(move |reader| retention_of(reader, uploads))
        .await?
    {
        match retention {
            Retention::Nothing => unreferenced.push(upload),
            Retention::Everything | Retention::Only(_) => referenced.push(upload),
        }
    }
    let inherited = folder::inherited(&replica.context, replica.handle.id(), referenced).await?;
    let kept = unreferenced
        .extract_if(.., |upload| inherited.contains(upload))
        .count();
    Ok((unreferenced, kept))
}

/// Returns what to keep of each upload. Reads the upload before its file, as only an open upload can become a file.
fn retention_of(
    reader: &Reader,
    uploads: Vec<UploadId>,
) -> Result<Vec<(UploadId, Retention)>, PartitionError> {
    let retention = |id| {
        if reader.needs_all_blocks(id)? {
            return Ok((id, Retention::Everything));
        }
        let file = reader
            .local_file(id)?
            .filter(|file| file.content.upload == id);
        Ok((
            id,
            file.map_or(Retention::Nothing, |file| Retention::Only(file.content)),
        ))
    };
    uploads.into_iter().map(retention).collect()
}
