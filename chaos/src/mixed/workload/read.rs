use std::sync::Arc;

use reqwest::Method;
use tokio::time::Instant;

use crate::mixed::back_end::{BackEnd, twin_path};
use crate::mixed::ledger::Ledger;
use crate::mixed::stage::Ticker;

/// Reads a twin repeatedly, through all nodes.
pub(in crate::mixed) async fn read(ledger: Arc<Ledger>, mut back_end: BackEnd, mut ticker: Ticker) {
    let path = twin_path(&ledger.device);
    while ticker.next().await {
        let started_at = Instant::now();
        let response = back_end
            .send_request(|node| node.authorized(Method::GET, &path))
            .await;
        let versions = response.map(|response| response.twin_versions());
        ledger.reads.record((), started_at, versions);
    }
}
