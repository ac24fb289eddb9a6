//! Reads the events that a killed `roost backup` has written, so that the next one need not fetch them again.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::BufReader;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use bytes::Bytes;
use roost_model::PartitionId;
use tokio::sync::mpsc;

use super::frames::{Frame, FrameReader, Kind};
use super::page::Fingerprint;
use crate::files::beside;
use crate::output::Bar;

/// The incomplete file has this suffix until a backup succeeds.
const SUFFIX: &str = ".resume";
const READ_AHEAD: usize = 2;

/// The intact beginning of an unencrypted backup.
#[derive(Debug)]
pub struct PartialBackup {
    last_pages: BTreeMap<PartitionId, Bytes>,
    frames: mpsc::Receiver<Frame>,
}

impl PartialBackup {
    /// Opens the longest incomplete backup to `target`, if there is one. Call it before the output is opened. Blocks.
    pub fn open(target: &Path) -> Option<Self> {
        let (part, path) = (beside(target, ".part"), beside(target, SUFFIX));
        let size = |path: &Path| open_own(path).map(|(_, size)| size);
        if size(&part) > size(&path) {
            fs::rename(&part, &path).ok()?;
        }
        let (mut reader, size) = open_own(&path)?;
        let bar = Bar::bytes(Some(size));
        bar.note(&format!("resuming from {}", path.display()));
        let mut last_pages = BTreeMap::new();
        while let Ok(Some(frame)) = reader.next() {
            if frame.kind == Kind::Events {
                last_pages.insert(frame.partition, frame.payload);
            }
            bar.set_position(reader.position());
        }
        let (mut reader, _) = open_own(&path)?;
        let (send, frames) = mpsc::channel(READ_AHEAD);
        tokio::task::spawn_blocking(move || {
            while let Ok(Some(frame)) = reader.next() {
                if frame.kind == Kind::Events && send.blocking_send(frame).is_err() {
                    return;
                }
            }
        });
        Some(Self { last_pages, frames })
    }

    /// Removes the incomplete backup to `target`, if there is one.
    pub fn remove(target: &Path) {
        let path = beside(target, SUFFIX);
        if open_own(&path).is_some() {
            drop(fs::remove_file(path));
        }
    }

    pub fn fingerprint(&self, id: PartitionId) -> Option<Fingerprint> {
        Fingerprint::of(self.last_pages.get(&id)?).ok()
    }

    /// Returns a partition's next page. Partitions must be read in order, and not past their fingerprints.
    pub async fn next_page(&mut self, id: PartitionId) -> Option<Bytes> {
        loop {
            let frame = self.frames.recv().await?;
            if frame.partition == id {
                return Some(frame.payload);
            }
        }
    }
}

/// Opens an unencrypted backup, and returns its size too. Ignores another user's file, whose events could be forged.
fn open_own(path: &Path) -> Option<(FrameReader<BufReader<File>>, u64)> {
    let user = rustix::process::geteuid().as_raw();
    let metadata = fs::symlink_metadata(path)
        .ok()
        .filter(|file| file.is_file() && file.uid() == user)?;
    let reader = FrameReader::new(BufReader::new(File::open(path).ok()?)).ok()?;
    Some((reader, metadata.len()))
}
