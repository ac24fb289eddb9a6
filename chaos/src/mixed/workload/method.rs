use std::sync::Arc;

use reqwest::Method;
use serde_json::json;
use tokio::time::Instant;

use crate::mixed::back_end::{BackEnd, twin_path};
use crate::mixed::ledger::Ledger;
use crate::mixed::stage::Ticker;

/// The method response timeout in seconds, which is the shortest that the hub allows.
const RESPONSE_TIMEOUT: u32 = 5;

/// Calls direct methods, each with a unique id that the device records and returns.
pub(in crate::mixed) async fn call(ledger: Arc<Ledger>, mut back_end: BackEnd, mut ticker: Ticker) {
    let path = format!("{}/methods", twin_path(&ledger.device));
    let mut number = 0;
    while ticker.next().await {
        number += 1;
        let id = format!("{}-{number}", ledger.device);
        let body = json!({
            "methodName": "run",
            "payload": id,
            "responseTimeoutInSeconds": RESPONSE_TIMEOUT,
        });
        let started_at = Instant::now();
        let response = back_end
            .send_request(|node| node.authorized(Method::POST, &path).json(&body))
            .await;
        let payload = response.map(|response| response.body["payload"].clone());
        ledger.methods.record(id, started_at, payload);
    }
}
