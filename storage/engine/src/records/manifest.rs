//! Removes a table file from a closed database, which RocksDB offers no call for.

use std::fs::{self, File};
use std::io::Write as _;
use std::path::Path;

use rocksdb::LiveFile;

use super::contents;
use super::fragment::{self, BLOCK, Fragment};
use crate::error::EngineError;

/// Appends the edit that a compaction without output would write. RocksDB deletes the file when it is next opened.
pub(crate) fn remove_file(database: &Path, file: &LiveFile) -> Result<(), EngineError> {
    let _lock = super::lock(database)?;
    let unknown = || EngineError::refused(format!("the manifest does not list {}", file.name));
    let manifest = super::current_manifest(database)?.ok_or_else(unknown)?;
    let bytes = fs::read(&manifest)?;
    let family = family_id(&bytes, &file.column_family_name).ok_or_else(unknown)?;
    let number = file.name.trim_matches(|c: char| !c.is_ascii_digit());
    let number = number.parse().map_err(|_| unknown())?;
    let edit = contents::deleted_file(family, file.level as u64, number);
    let mut manifest = File::options().append(true).open(manifest)?;
    manifest.write_all(&fragment::encode_record(bytes.len(), &edit))?;
    Ok(manifest.sync_all()?)
}

/// Returns the id of the last column family that was created with a name.
fn family_id(manifest: &[u8], name: &str) -> Option<u64> {
    let (mut record, mut id) = (Vec::new(), None);
    for mut block in manifest.chunks(BLOCK) {
        while let Some(fragment) = Fragment::read(block) {
            record.extend_from_slice(fragment.body);
            if fragment.is_end() {
                id = contents::added_family(&record, name).or(id);
                record.clear();
            }
            block = &block[fragment.len()..];
        }
    }
    id
}
