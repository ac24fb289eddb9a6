//! Serves the latest values of a partition's devices, and frees their cache when nobody reads it.

use std::time::Duration;

use roost_partition::FleetTable;
use tokio::sync::{Mutex, Notify};
use tokio::time::{Instant, timeout};

use super::{Leadership, ServeAtLeader};
use crate::wire::fleet::ReadFleet;
use crate::wire::request::Answer;

/// How long one request reads messages. The next one continues.
const READ_TIME: Duration = Duration::from_millis(600);
const IDLE_TIMEOUT: Duration = Duration::from_secs(15 * 60);

#[derive(Debug, Default)]
pub(super) struct FleetCache {
    table: Mutex<FleetTable>,
    used: Notify,
}

/// Leader task: empties the cache after a time without requests.
pub(super) async fn expire_cache(leadership: Leadership) {
    let cache = &leadership.state.fleet;
    loop {
        cache.used.notified().await;
        while timeout(IDLE_TIMEOUT, cache.used.notified()).await.is_ok() {}
        let table = std::mem::take(&mut *cache.table.lock().await);
        // Freeing a large table takes too long for this thread.
        let _ = leadership
            .read(move |_| {
                drop(table);
                Ok(())
            })
            .await;
    }
}

impl ServeAtLeader for ReadFleet {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        let deadline = Instant::now() + READ_TIME;
        leadership.barrier().await?;
        let cache = &leadership.state.fleet;
        cache.used.notify_one();
        let mut cached = cache.table.lock().await;
        let (mut table, now) = (std::mem::take(&mut *cached), leadership.now());
        let page;
        (page, *cached) = leadership
            .read(move |reader| {
                Ok((
                    table.query(reader, &self.0, now, &|| Instant::now() < deadline)?,
                    table,
                ))
            })
            .await?;
        Ok(page)
    }
}
