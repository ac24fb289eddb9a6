use std::sync::Arc;

use reqwest::Method;
use serde_json::json;
use tokio::time::Instant;

use crate::mixed::back_end::{BackEnd, twin_path};
use crate::mixed::journal::Outcome;
use crate::mixed::ledger::{Ledger, Swap, WriteId};
use crate::mixed::stage::Ticker;

/// The counter that all conditional writers increment.
pub(in crate::mixed) const SHARED_COUNTER: &str = "shared";

/// Increments the twin's shared property with compare-and-set.
pub(in crate::mixed) async fn write(
    ledger: Arc<Ledger>,
    writer: usize,
    mut back_end: BackEnd,
    mut ticker: Ticker,
) {
    let key = format!("swap{writer}");
    let path = twin_path(&ledger.device);
    let mut number = 0;
    while ticker.next().await {
        let read = back_end
            .send_request(|node| node.authorized(Method::GET, &path))
            .await;
        let Outcome::Acked(twin) = read else {
            continue;
        };
        number += 1;
        let shared = twin.body["properties"]["desired"][SHARED_COUNTER]
            .as_u64()
            .unwrap_or_default();
        let patch = json!({"properties": {"desired": {SHARED_COUNTER: shared + 1, &key: number}}});
        let swap = Swap {
            write_id: WriteId {
                key: key.clone(),
                number,
            },
            etag: twin.etag,
        };
        let started_at = Instant::now();
        let tag = format!("\"{}\"", swap.etag);
        let request = |node: &crate::harness::ServiceClient| {
            let request = node.authorized(Method::PATCH, &path);
            request.header("If-Match", tag).json(&patch)
        };
        let response = back_end.send_request(request).await;
        let versions = response.map(|response| response.twin_versions());
        ledger.swaps[writer].record(swap, started_at, versions);
    }
}
