//! Reads cloud-to-device feedback, and completes every batch that was read.

use std::collections::BTreeSet;
use std::sync::Arc;

use parking_lot::Mutex;
use reqwest::Method;
use serde_json::Value;

use crate::mixed::back_end::BackEnd;
use crate::mixed::journal::Outcome;
use crate::mixed::stage::{Stage, Ticker};

const PATH: &str = "/messages/serviceBound/feedback";
/// The maximum number of attempts to complete a batch, so that a dead node is not asked forever.
const MAX_ATTEMPTS: usize = 20;

/// A batch that was received.
#[derive(Debug, Clone)]
pub(in crate::mixed) struct Batch {
    pub(in crate::mixed) records: Vec<Record>,
    /// The hub has acknowledged the batch's completion, so it must not be redelivered.
    pub(in crate::mixed) completed: bool,
}

/// The outcome of one message.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::mixed) struct Record {
    pub(in crate::mixed) device: String,
    pub(in crate::mixed) message: String,
    pub(in crate::mixed) status: String,
    /// The time of the outcome, which distinguishes a second outcome from a redelivery.
    pub(in crate::mixed) at: String,
}

/// The batches that were received, in order, and the messages that they cover.
#[derive(Debug, Default)]
pub(in crate::mixed) struct Feedback {
    batches: Mutex<(Vec<Batch>, BTreeSet<String>)>,
}

impl Feedback {
    pub(in crate::mixed) fn has_record(&self, message: &str) -> bool {
        self.batches.lock().1.contains(message)
    }

    pub(in crate::mixed) fn batches(&self) -> Vec<Batch> {
        self.batches.lock().0.clone()
    }

    fn record(&self, batch: Batch) {
        let mut batches = self.batches.lock();
        let messages = batch.records.iter().map(|record| record.message.clone());
        batches.1.extend(messages);
        batches.0.push(batch);
    }
}

/// Reads and completes feedback batches until the workload has drained.
pub(in crate::mixed) async fn read(
    feedback: Arc<Feedback>,
    mut back_end: BackEnd,
    mut ticker: Ticker,
) {
    while ticker.next_until(Stage::Drain).await {
        let received = back_end
            .send_request(|node| node.authorized(Method::GET, PATH))
            .await;
        let Outcome::Acked(response) = received else {
            continue;
        };
        if response.status != 200 {
            continue;
        }
        let completed = complete(&mut back_end, &response.etag, &mut ticker).await;
        let records = response
            .body
            .as_array()
            .map(Vec::as_slice)
            .unwrap_or_default();
        feedback.record(Batch {
            records: records.iter().map(Record::read).collect(),
            completed,
        });
    }
}

/// Completes a batch. Returns whether the hub has acknowledged it.
async fn complete(back_end: &mut BackEnd, lock: &str, ticker: &mut Ticker) -> bool {
    let path = format!("{PATH}/{lock}");
    for _ in 0..MAX_ATTEMPTS {
        let response = back_end
            .send_request(|node| node.authorized(Method::DELETE, &path))
            .await;
        match response {
            Outcome::Acked(_) => return true,
            // An earlier attempt succeeded but its response was lost, or the lock has expired.
            Outcome::Refused(why) if why.starts_with("412") => return false,
            Outcome::Refused(_) | Outcome::Unknown(_) => {}
        }
        if !ticker.next_until(Stage::Drain).await {
            break;
        }
    }
    false
}

impl Record {
    fn read(record: &Value) -> Self {
        let text = |name: &str| record[name].as_str().unwrap_or_default().to_owned();
        Self {
            device: text("deviceId"),
            message: text("originalMessageId"),
            status: text("statusCode"),
            at: text("enqueuedTimeUtc"),
        }
    }
}
