//! Finds a table file with a damaged block of properties. RocksDB parses that block before it verifies the checksum, and
//! then fails without naming the file.

use std::fs;
use std::path::Path;

use parking_lot::Mutex;
use rocksdb::DB;

use crate::error::EngineError;
use crate::records;

/// The folder of the temporary database, and the lock for it.
const SCRATCH: &str = "scratch";
static SEARCH: Mutex<()> = Mutex::new(());

/// Adds the file's path to a corruption error that has none, if opening a table file of `database` gives the same error.
pub(crate) fn name_file(database: &Path, error: impl Into<EngineError>) -> EngineError {
    match error.into() {
        EngineError::Corruption(message) if !message.contains(".sst") => {
            let _search = SEARCH.lock();
            let named = find(database, &message);
            let _ = fs::remove_dir_all(database.join(SCRATCH));
            EngineError::Corruption(named.map_or(message, Into::into))
        }
        error => error,
    }
}

/// Returns `message` with the path of the table file that causes it.
///
/// RocksDB opens a single file only to ingest it. Each file is therefore ingested into a scratch database, together with a
/// path that does not exist, so that the ingestion fails before it copies anything.
fn find(database: &Path, message: &str) -> Option<String> {
    let scratch = DB::open_default(database.join(SCRATCH)).ok()?;
    let mut files = records::numbered_files(database, "sst").ok()?.into_iter();
    files.find_map(|(_, file)| {
        let ingested = scratch.ingest_external_file(vec![&file, &scratch.path().join("absent")]);
        let error = ingested.err()?.into_string();
        (message.contains(&error)).then(|| format!("{error} in {}", file.display()))
    })
}
