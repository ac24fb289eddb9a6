use std::sync::Arc;

use reqwest::Method;
use serde_json::{Value, json};
use tokio::time::Instant;

use crate::mixed::back_end::{BackEnd, twin_path};
use crate::mixed::ledger::{Ledger, WriteId};
use crate::mixed::stage::Ticker;

/// The number of properties that each writer alternately sets and removes.
const TRANSIENT_PROPERTIES: u64 = 3;

/// Writes desired properties unconditionally.
pub(in crate::mixed) async fn write(
    ledger: Arc<Ledger>,
    writer: usize,
    mut back_end: BackEnd,
    mut ticker: Ticker,
) {
    let key = format!("count{writer}");
    let path = twin_path(&ledger.device);
    let mut number = 0;
    while ticker.next().await {
        number += 1;
        let body = json!({"properties": {"desired": patch(writer, &key, number)}});
        let write_id = WriteId {
            key: key.clone(),
            number,
        };
        let started_at = Instant::now();
        let response = back_end
            .send_request(|node| node.authorized(Method::PATCH, &path).json(&body))
            .await;
        let versions = response.map(|response| response.twin_versions());
        ledger.desired[writer].record(write_id, started_at, versions);
    }
}

/// Sets the writer's own property to `number`, and sets or removes a transient property.
fn patch(writer: usize, key: &str, number: u64) -> Value {
    let transient = format!("passing{writer}x{}", number % TRANSIENT_PROPERTIES);
    let stays = (number / TRANSIENT_PROPERTIES).is_multiple_of(2);
    let value = if stays { json!(number) } else { Value::Null };
    json!({ key: number, transient: value })
}
