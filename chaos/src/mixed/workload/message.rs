use std::sync::Arc;

use reqwest::Method;
use tokio::time::Instant;

use crate::harness::ServiceClient;
use crate::mixed::back_end::BackEnd;
use crate::mixed::ledger::Ledger;
use crate::mixed::stage::Ticker;

/// Sends messages that request full feedback, with the default time to live of one hour.
pub(in crate::mixed) async fn send(ledger: Arc<Ledger>, mut back_end: BackEnd, mut ticker: Ticker) {
    let path = format!("/devices/{}/messages/devicebound", ledger.device);
    let mut number = 0;
    while ticker.next().await {
        number += 1;
        let id = format!("{}-{number}", ledger.device);
        let request = |node: &ServiceClient| {
            let request = node.authorized(Method::POST, &path).body(id.clone());
            let request = request.header("iothub-messageid", &id);
            request.header("iothub-ack", "full")
        };
        let started_at = Instant::now();
        let response = back_end.send_request(request).await;
        let sequence =
            response.map(|response| response.body["sequenceNumber"].as_u64().unwrap_or_default());
        ledger.messages.record(id, started_at, sequence);
    }
}
