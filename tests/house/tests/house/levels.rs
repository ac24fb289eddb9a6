//! Only decoders and `apply` know the levels before the floor, because a node never serves at one of them.

use super::source::{SplitSource, names};

/// The names of the levels up to the floor.
const OLD_LEVELS: &str = "FIRST UPGRADES HUBS MOVES ROUTES DOCUMENTS V0_4 V0_5 V0_6 V0_7";

/// The files and folders whose product code may name them.
const ALLOWED: &[&str] = &[
    "cluster/src/backup/record.rs",
    "cluster/src/meta",
    "storage/model/src/level.rs",
    "storage/partition/src/rules.rs",
];

#[test]
fn only_decoders_and_apply_name_old_levels() {
    let mut files = SplitSource::all();
    for module in Vec::from_iter(files.iter().flat_map(SplitSource::test_modules)) {
        files.retain(|file| !file.path.with_extension("").starts_with(&module));
    }
    files.retain(|file| {
        let mut levels = OLD_LEVELS.split(' ');
        levels.any(|level| names(&file.product, &format!("Level::{level}")))
    });
    assert!(!files.is_empty(), "the scan found no level");
    files.retain(|file| !ALLOWED.iter().any(|path| file.path.starts_with(path)));
    let paths = Vec::from_iter(files.iter().map(|file| &file.path));
    assert!(
        paths.is_empty(),
        "a cluster that serves has at least Level::FLOOR; remove the older levels from {paths:#?}"
    );
}
