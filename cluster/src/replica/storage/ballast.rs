//! A file that holds disk space for emergencies, so that a node can start and delete events on a disk that others have
//! filled. Its space lies past its end, so copies of the data folder do not grow.

use std::fs::File;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use rustix::fs::{FallocateFlags, fallocate};

use crate::disk::FreeSpace;

const FILE: &str = "roost.ballast";
const MAX_BYTES: u64 = 128 << 20;

/// Allocates the ballast in `folder`, if that leaves more than `keep_free` bytes.
pub(crate) fn allocate(folder: &Path, space: FreeSpace, keep_free: u64) {
    let bytes = MAX_BYTES.min(space.size / 16);
    let path = folder.join(FILE);
    if space.free.saturating_sub(bytes) > keep_free
        && !path.metadata().is_ok_and(|file| file.blocks() > 0)
        && let Ok(file) = File::options().append(true).create(true).open(path)
    {
        // Some file systems, such as ZFS, cannot hold space in this way.
        let _ = fallocate(&file, FallocateFlags::KEEP_SIZE, 0, bytes);
    }
}

/// Frees the ballast's space, if there is one.
pub(crate) fn release(folder: &Path) {
    if std::fs::remove_file(folder.join(FILE)).is_ok() {
        // A journal can hold freed space until it is committed.
        let _ = File::open(folder).and_then(|folder| folder.sync_all());
        tracing::warn!(folder = %folder.display(), "the disk is full; using the space of {FILE}");
    }
}

/// Frees the ballast if opening the databases may need its space.
pub(super) fn release_for_start(folder: &Path) {
    if FreeSpace::of(folder).is_ok_and(|space| space.free < (2 * MAX_BYTES).min(space.size / 4)) {
        release(folder);
    }
}
