//! The files that clients have uploaded, and the versions that a hub may return. Both the simulation and the runs on
//! real clusters use this module.

use std::collections::{BTreeMap, BTreeSet};

use parking_lot::Mutex;

/// The possible versions of each file. A version is the number from which its content is generated, and `None` means
/// that the file does not exist. Each file has only one writer.
#[derive(Debug, Default)]
pub struct Uploads(Mutex<BTreeMap<String, Versions>>);

#[derive(Debug, Default)]
struct Versions {
    acknowledged: Option<u64>,
    /// Writes without a response. Each may still take effect.
    unknown: BTreeSet<Option<u64>>,
    acknowledgements: u64,
}

/// Generates the content of a version. Every fifth version is large enough to span several chunks.
pub fn content(number: u64) -> Vec<u8> {
    let words = match number % 5 {
        0 => 35_000,
        _ => 1 + number % 97,
    };
    let word = |index: u64| (number ^ (index << 32)).to_le_bytes();
    Vec::from_iter((0..words).map(word)).into_flattened()
}

impl Uploads {
    /// Records a pending write. Call before the request that commits or deletes.
    pub fn begin(&self, name: &str, version: Option<u64>) {
        let mut names = self.0.lock();
        names
            .entry(name.to_owned())
            .or_default()
            .unknown
            .insert(version);
    }

    pub fn acknowledge(&self, name: &str, version: Option<u64>) {
        let mut names = self.0.lock();
        let versions = names.entry(name.to_owned()).or_default();
        versions.acknowledged = version;
        versions.acknowledgements += 1;
        // Keep `None` among the possible versions, because an earlier deletion may still be in progress.
        if version.is_some() {
            versions.unknown.remove(&version);
        }
    }

    pub fn names(&self) -> Vec<String> {
        self.0.lock().keys().cloned().collect()
    }

    pub fn acknowledgements(&self) -> u64 {
        self.0.lock().values().map(|one| one.acknowledgements).sum()
    }

    /// Returns a violation if a read returned neither the last acknowledged version nor one of unknown outcome.
    pub fn check(&self, name: &str, read: Option<&[u8]>) -> Option<String> {
        let names = self.0.lock();
        let versions = names.get(name)?;
        let mut possible = versions.unknown.iter().chain([&versions.acknowledged]);
        if possible.any(|version| version.map(content).as_deref() == read) {
            return None;
        }
        let size = read.map(<[u8]>::len);
        let first = read.and_then(<[u8]>::first_chunk);
        let number = first.copied().map(u64::from_le_bytes);
        Some(format!(
            "file {name} has {size:?} bytes that begin with {number:?}; expected {versions:?}"
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_stale_and_truncated_files_are_reported() {
        let uploads = Uploads::default();
        for version in [Some(1), Some(5)] {
            uploads.begin("a", version);
            uploads.acknowledge("a", version);
        }
        uploads.begin("a", Some(3));
        let is_valid = |read: Option<&[u8]>| uploads.check("a", read).is_none();
        assert!(is_valid(Some(&content(5))) && is_valid(Some(&content(3))));
        assert!(!is_valid(None));
        assert!(!is_valid(Some(&content(1))));
        assert!(!is_valid(Some(&content(5)[..1000])));
    }
}
