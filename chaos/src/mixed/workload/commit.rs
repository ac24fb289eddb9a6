//! Commits of Kafka groups. A reset over HTTPS sends the coordinator the same request as OffsetCommit.

use std::collections::BTreeMap;
use std::sync::Arc;

use reqwest::Method;
use serde_json::{Value, json};
use tokio::time::Instant;

use crate::harness::ServiceClient;
use crate::mixed::back_end::BackEnd;
use crate::mixed::journal::{Journal, Outcome};
use crate::mixed::stage::Ticker;

const COMMITS_PER_GROUP: u64 = 20;

/// The path of each commit's group, and the least offset that it has stored for partition 0.
pub(in crate::mixed) type Commits = Journal<String, u64>;

/// Repeatedly commits the end of the stream.
///
/// After any failure it continues with a new group. Otherwise the next commit would hide the loss of the last one before a
/// fault, and one with an unknown outcome could overwrite its successor.
pub(in crate::mixed) async fn write(
    commits: Arc<Commits>,
    mut back_end: BackEnd,
    mut ticker: Ticker,
) {
    let (mut group, mut count) = (0_u64, 0);
    while ticker.next().await {
        let path = format!("/messages/events/kafkaGroups/mixed-{group}");
        let started_at = Instant::now();
        let outcome = commit_end(&mut back_end, &path).await;
        count += 1;
        if count == COMMITS_PER_GROUP || !matches!(outcome, Outcome::Acked(_)) {
            (group, count) = (group + 1, 0);
        }
        commits.record(path, started_at, outcome);
    }
}

async fn commit_end(back_end: &mut BackEnd, group: &str) -> Outcome<u64> {
    let path = "/messages/events/partitions/0?from=latest&max=1&wait=0";
    let page = back_end
        .send_request(|node| node.authorized(Method::GET, path))
        .await;
    let Outcome::Acked(Some(end)) = page.map(|page| page.body["nextSequenceNumber"].as_u64())
    else {
        return Outcome::Refused("the end is unknown".to_owned());
    };
    let (path, body) = (format!("{group}/reset"), json!({"to": "latest"}));
    let reset = back_end
        .send_request(|node| node.authorized(Method::POST, &path).json(&body))
        .await;
    reset.map(|_| end)
}

/// Checks that no group is behind its last acknowledged commit.
pub(in crate::mixed) async fn audit(
    commits: &Commits,
    node: &ServiceClient,
    broken: &mut Vec<String>,
) {
    let latest = BTreeMap::from_iter(
        commits
            .attempts()
            .iter()
            .filter_map(|one| Some((one.request.clone(), *one.acked()?))),
    );
    for (path, least) in latest {
        let group = node.call::<Value>(Method::GET, &path, None).await;
        match group.map(|group| group["partitions"][0]["offset"].as_u64()) {
            Ok(Some(offset)) if offset >= least => {}
            found => broken.push(format!(
                "{path} has committed {least} or more, but has {found:?}"
            )),
        }
    }
}
