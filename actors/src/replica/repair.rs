//! Fetches the files that a replica lacks because it was offline, is new, or has corrupt data.

use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

use futures::StreamExt as _;
use roost_model::ETag;
use roost_model::file::FileContent;
use tokio::time::{Instant, sleep};

use super::collect::Collector;
use super::{PAGE_FILES, Replica};
use crate::node::files::{RepairProgress, RepairRequests};
use crate::wire::files::MissingFiles;

/// The maximum number of a partition's lost files that are listed by name.
const MAX_LOST_LISTED: usize = 1000;
/// A health check rechecks all files of a partition only if there are at most this many.
const MAX_FILES_PER_CHECK: u64 = 1000;
/// How many files are rechecked between two looks for new files.
const RECHECK_PAGE_FILES: usize = 32;
const CONCURRENT_FETCHES: usize = 4;
const RETRY_INTERVAL: Duration = Duration::from_secs(2);
/// Between retries, wait at least this multiple of the time that the last retry took.
const RETRY_DELAY_FACTOR: u32 = 10;
/// How often a replica rechecks that it has all its files.
const RECHECK_INTERVAL: Duration = Duration::from_secs(3600);
const SCRUB_BYTES_PER_SECOND: u64 = 4 << 20;
/// A scrub is a rate-limited pass that verifies all files. Each file counts as at least this many bytes.
const SCRUB_MIN_BYTES: u64 = 128 << 10;
/// Delay before the first scrub.
const SCRUB_DELAY: Duration = Duration::from_secs(600);
/// Delay between scrubs.
const SCRUB_INTERVAL: Duration = Duration::from_secs(24 * 3600);

/// Checks files in commit order, starting from the first after every restart.
#[derive(Default)]
pub(super) struct Repair {
    /// The newest commit whose content has been checked.
    checked: ETag,
    /// The commits that remain to be checked again: those after the first, up to and including the second.
    recheck: Option<(ETag, ETag)>,
    /// The values of the request counters when the last finished repair pass began.
    served: RepairRequests,
    /// The missing file contents, each with whether a reachable node has it.
    missing: BTreeMap<FileContent, bool>,
    next_retry: Option<Instant>,
    next_recheck: Option<Instant>,
}

impl Repair {
    pub(super) async fn step(
        &mut self,
        replica: &Replica,
        collector: &mut Collector,
    ) -> io::Result<()> {
        let requests = replica.context.files.requests.borrow().clone();
        let is_new_folder =
            self.has_lost_folder(replica).await? || requests.adoptions != self.served.adoptions;
        if is_new_folder {
            self.checked = ETag(0);
            self.publish(replica);
        }
        let partition = replica.handle.id();
        if is_new_folder
            || requests.verifications.get(&partition) != self.served.verifications.get(&partition)
            || self.next_recheck.is_none_or(|due| due <= Instant::now())
            || (requests.checks != self.served.checks && self.is_recheck_cheap(replica))
        {
            self.recheck = Some((ETag(0), self.checked));
            self.next_recheck = Some(Instant::now() + RECHECK_INTERVAL);
        }
        self.repair_failed_reads(replica).await?;
        self.check_new_files(replica, collector).await?;
        while let Some((after, last)) = self.recheck.filter(|(after, last)| after < last) {
            let reached = self
                .check_page(replica, collector, after, RECHECK_PAGE_FILES)
                .await?;
            self.recheck = reached.map(|reached| (reached, last));
            // A recheck can take long, and must not make the replica fall behind.
            self.check_new_files(replica, collector).await?;
        }
        if requests.checks != self.served.checks {
            self.prune_deleted(replica).await?;
        }
        self.served = requests;
        self.publish(replica);
        if !self.missing.is_empty() && self.next_retry.is_none_or(|due| due <= Instant::now()) {
            let started_at = Instant::now();
            self.prune_deleted(replica).await?;
            self.fetch(replica, &Vec::from_iter(self.missing.keys().copied()))
                .await;
            let backoff = RETRY_INTERVAL.max(started_at.elapsed() * RETRY_DELAY_FACTOR);
            self.next_retry = Some(Instant::now() + backoff);
        }
        self.publish(replica);
        Ok(())
    }

    /// Checks the files that were committed before the call and have not been checked yet.
    async fn check_new_files(
        &mut self,
        replica: &Replica,
        collector: &mut Collector,
    ) -> io::Result<()> {
        let marks = replica.handle.reader().file_marks();
        let newest = marks.map_err(io::Error::other)?.last_etag;
        while self.checked < newest {
            let reached = self
                .check_page(replica, collector, self.checked, PAGE_FILES)
                .await?;
            self.checked = reached.unwrap_or(newest);
            self.publish(replica);
        }
        Ok(())
    }

    /// Fetches what is missing of up to `count` files that were committed after `after`. Returns the last one's ETag.
    async fn check_page(
        &mut self,
        replica: &Replica,
        collector: &mut Collector,
        after: ETag,
        count: usize,
    ) -> io::Result<Option<ETag>> {
        let page = replica
            .read(move |reader| reader.files_after(after, count))
            .await?;
        let local = page.iter().filter(|file| file.object.is_none());
        let contents = Vec::from_iter(local.map(|file| file.content));
        let was_missing = self.missing.len();
        self.fetch(replica, &contents).await;
        if self.missing.len() != was_missing {
            self.publish(replica);
        }
        collector.trim_later(replica, contents).await?;
        Ok(page.last().map(|file| file.etag))
    }

    /// Whether the partition's folder was removed while the node was running.
    async fn has_lost_folder(&self, replica: &Replica) -> io::Result<bool> {
        let totals = replica
            .handle
            .reader()
            .file_totals()
            .map_err(io::Error::other)?;
        if totals.local_bytes == 0 || !self.missing.is_empty() {
            return Ok(false);
        }
        Ok(!replica
            .store
            .partitions()
            .await?
            .contains(&replica.handle.id()))
    }

    /// Returns whether a health check can afford to look for all files again.
    fn is_recheck_cheap(&self, replica: &Replica) -> bool {
        let totals = replica.handle.reader().file_totals();
        self.missing.is_empty() && totals.is_ok_and(|totals| totals.files <= MAX_FILES_PER_CHECK)
    }

    /// Fetches the files that a read has found damaged or absent, so that they count as missing at once if that fails.
    async fn repair_failed_reads(&mut self, replica: &Replica) -> io::Result<()> {
        let uploads = replica.store.take_failed_reads(replica.handle.id());
        if uploads.is_empty() {
            return Ok(());
        }
        let mut contents: Vec<FileContent> = replica
            .read(move |reader| {
                let files = uploads
                    .iter()
                    .filter_map(|id| reader.local_file(*id).transpose());
                files.map(|file| Ok(file?.content)).collect()
            })
            .await?;
        // A fetch causes failed reads at the peers, so a lost file would otherwise be fetched in an endless cycle.
        contents.retain(|content| !self.missing.contains_key(content));
        self.fetch(replica, &contents).await;
        Ok(())
    }

    /// Stops tracking missing content whose file was deleted or replaced.
    async fn prune_deleted(&mut self, replica: &Replica) -> io::Result<()> {
        if self.missing.is_empty() {
            return Ok(());
        }
        let missing = Vec::from_iter(self.missing.keys().copied());
        let required = replica.read(move |reader| {
            let mut required = Vec::new();
            for content in missing {
                let file = reader.local_file(content.upload)?;
                required.extend(
                    file.map(|file| file.content)
                        .filter(|current| *current == content),
                );
            }
            Ok(required)
        });
        let required = required.await?;
        self.missing
            .retain(|content, _| required.binary_search(content).is_ok());
        Ok(())
    }

    async fn fetch(&mut self, replica: &Replica, contents: &[FileContent]) {
        let fetches = contents
            .iter()
            .map(|content| Box::pin(fetch_one(replica, *content)));
        let mut results =
            futures::stream::iter(Vec::from_iter(fetches)).buffered(CONCURRENT_FETCHES);
        while let Some((content, result)) = results.next().await {
            let Err((error, is_repairable)) = result else {
                self.missing.remove(&content);
                continue;
            };
            if self.missing.is_empty() {
                let hub = replica.context.hub.label();
                let partition = replica.handle.id();
                tracing::warn!(%hub, %partition, upload = %content.upload, %error, "this replica lacks a file, and cannot fetch it yet");
            }
            self.missing.insert(content, is_repairable);
        }
    }

    fn publish(&self, replica: &Replica) {
        let repairable = self
            .missing
            .values()
            .filter(|is_repairable| **is_repairable)
            .count() as u64;
        let missing = MissingFiles {
            repairable,
            unavailable: self.missing.len() as u64 - repairable,
        };
        let lost = self
            .missing
            .iter()
            .filter(|(_, is_repairable)| !**is_repairable);
        let progress = RepairProgress {
            checked: self.checked,
            missing,
            lost: lost
                .map(|(content, _)| content.upload)
                .take(MAX_LOST_LISTED)
                .collect(),
            served_checks: self.served.checks,
        };
        let all = &replica.context.files.progress;
        let has_changed = all.send_if_modified(|all| {
            all.insert(replica.handle.id(), progress.clone()) != Some(progress)
        });
        if has_changed && self.checked != ETag(0) {
            replica.metrics().set_missing(missing);
        }
    }
}

/// Fetches a file's content if it is missing. The error includes whether a reachable node has it.
async fn fetch_one(
    replica: &Replica,
    content: FileContent,
) -> (FileContent, Result<(), (roost_files::ReadError, bool)>) {
    let store = &replica.store;
    let partition = replica.handle.id();
    match store.ensure(partition, content).await {
        Ok(_) => (content, Ok(())),
        Err(error) => {
            let holders = store.holders(partition, content).await;
            (content, Err((error, !holders.is_empty())))
        }
    }
}

/// Verifies all files at a limited rate, so that corruption is repaired while other replicas are intact. Never returns.
pub(super) async fn scrub(replica: &Replica) {
    sleep(SCRUB_DELAY).await;
    let store = &replica.store;
    let partition = replica.handle.id();
    let mut cursor = ETag(0);
    loop {
        let next = replica
            .read(move |reader| reader.files_after(cursor, 1))
            .await;
        let Some(file) = next.ok().and_then(|mut page| page.pop()) else {
            cursor = ETag(0);
            sleep(SCRUB_INTERVAL).await;
            continue;
        };
        cursor = file.etag;
        let mut bytes = SCRUB_MIN_BYTES;
        if file.object.is_none() {
            bytes = bytes.max(file.content.size);
            let verified = store.verify(partition, file.content).await;
            let repaired = store.ensure(partition, file.content).await;
            if let Err(error) = verified.and(repaired.map_err(io::Error::from)) {
                let hub = replica.context.hub.label();
                tracing::warn!(%hub, name = %file.name, %error, "cannot verify this replica's copy of a file");
            }
        }
        sleep(Duration::from_secs_f64(
            bytes as f64 / SCRUB_BYTES_PER_SECOND as f64,
        ))
        .await;
    }
}
