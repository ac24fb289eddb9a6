//! Watches for database files that another program has removed, renamed or emptied.

use std::sync::Arc;
use std::time::Duration;

use roost_engine::{EngineError, MissingFile};
use tokio::time::{Instant, sleep};

use crate::blocking;
use crate::replica::storage::Storage;
use crate::shared::Shared;

const MIN_INTERVAL: Duration = Duration::from_secs(1);
const MAX_INTERVAL: Duration = Duration::from_secs(10);
/// The pause is this many times as long as the check, whose time grows with the number of files.
const PAUSE_FACTOR: u32 = 100;

type Check = fn(&Storage) -> Result<Option<MissingFile>, EngineError>;

pub(crate) fn watch(shared: &Arc<Shared>) {
    shared.spawn(run(
        shared.clone(),
        |storage| storage.log.check_files(),
        MIN_INTERVAL,
    ));
    shared.spawn(run(
        shared.clone(),
        |storage| storage.state.check_files(),
        MAX_INTERVAL,
    ));
}

async fn run(shared: Arc<Shared>, check: Check, max_interval: Duration) {
    loop {
        let started = Instant::now();
        let storage = shared.storage.clone();
        // A failing disk is reported by the probe, or by the next write.
        if let Ok(Ok(Some(missing))) = blocking::run(move || check(&storage)).await {
            shared.disks.note_missing_file(shared.me, missing);
        }
        crate::metrics::disks::missing_file(shared.disks.missing_file().is_some());
        sleep((started.elapsed() * PAUSE_FACTOR).clamp(MIN_INTERVAL, max_interval)).await;
    }
}
