use std::sync::Arc;

use reqwest::Method;
use serde_json::Value;
use tokio::time::Instant;

use crate::harness::ServiceClient;
use crate::mixed::back_end::{BackEnd, if_match};
use crate::mixed::journal::Outcome;
use crate::mixed::ledger::{EntryCall, Ledger};
use crate::mixed::stage::Ticker;

/// Repeatedly increments a counter kept in the `statusReason` of the device's registry entry, with compare-and-set.
pub(in crate::mixed) async fn write(
    ledger: Arc<Ledger>,
    writer: usize,
    mut back_end: BackEnd,
    mut ticker: Ticker,
) {
    let path = format!("/devices/{}", ledger.device);
    let journal = &ledger.entries[writer];
    while ticker.next().await {
        let started_at = Instant::now();
        let read = back_end
            .send_request(|node| node.authorized(Method::GET, &path))
            .await;
        let (mut entry, read) = match read {
            Outcome::Acked(response) => {
                let count = count(&response.body);
                (response.body, Outcome::Acked(count))
            }
            other => (Value::Null, other.map(|_| 0)),
        };
        let known = match &read {
            Outcome::Acked(count) => Some(*count),
            _ => None,
        };
        journal.record(EntryCall::Read, started_at, read);
        let Some(known) = known else { continue };
        entry["statusReason"] = (known + 1).to_string().into();
        let etag = entry["etag"].as_str().unwrap_or_default().to_owned();
        let started_at = Instant::now();
        let request =
            |node: &ServiceClient| if_match(node, Method::PUT, &path, &entry["etag"]).json(&entry);
        let response = back_end.send_request(request).await;
        let written = response.map(|response| count(&response.body));
        journal.record(EntryCall::Write { etag }, started_at, written);
    }
}

/// Returns the counter in an entry's `statusReason`, or 0 for a new entry.
pub(in crate::mixed) fn count(entry: &Value) -> u64 {
    let reason = entry["statusReason"].as_str().unwrap_or_default();
    reason.parse().unwrap_or_default()
}
