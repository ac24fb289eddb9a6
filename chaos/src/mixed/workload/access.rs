use std::sync::Arc;
use std::time::Duration;

use reqwest::Method;
use roost_mqtt::client::Client;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::harness::ServiceClient;
use crate::mixed::back_end::{BackEnd, if_match};
use crate::mixed::device::Route;
use crate::mixed::journal::Outcome;
use crate::mixed::ledger::{Access, Ledger};
use crate::mixed::stage::{Stage, Turns};

/// Between two messages of a guest.
const SEND: Duration = Duration::from_millis(50);

/// Alternately disables and enables a guest. Each write is conditional, so one whose response was lost cannot apply
/// after the next.
pub(in crate::mixed) async fn admit(ledger: Arc<Ledger>, mut back_end: BackEnd, mut turns: Turns) {
    let path = format!("/devices/{}", ledger.guest());
    while turns.next().await {
        let read = back_end
            .send_request(|node| node.authorized(Method::GET, &path))
            .await;
        let Outcome::Acked(entry) = read else {
            continue;
        };
        let (access, status) = match entry.body["status"].as_str() {
            Some("enabled") => (Access::Disabled, "disabled"),
            _ => (Access::Granted, "enabled"),
        };
        let mut wanted = entry.body;
        wanted["status"] = status.into();
        let begun = Instant::now();
        let request = |node: &ServiceClient| {
            if_match(node, Method::PUT, &path, &wanted["etag"]).json(&wanted)
        };
        let answer = back_end.send_request(request).await;
        ledger.access.note(access, begun, answer.map(drop));
    }
}

/// The guest, who connects whenever it is not, and sends for as long as the hub lets it.
pub(in crate::mixed) async fn visit(
    ledger: Arc<Ledger>,
    routes: Vec<Route>,
    topic: String,
    mut turns: Turns,
    stage: watch::Receiver<Stage>,
) {
    let mut ways = routes.iter().cycle();
    while turns.next().await {
        let Some(route) = ways.next() else { break };
        let asked = Instant::now();
        let Ok(client) = Client::connect(route.options.clone()).await else {
            continue;
        };
        let visits = &ledger.visits;
        let index = visits.begin(route.node, asked);
        let sends = Turns::every(SEND, stage.clone());
        visits
            .send(index, client, &topic, sends, stage.clone())
            .await;
    }
}
