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
use crate::mixed::stage::{Stage, Ticker};

/// The interval between messages from the guest, a device that is alternately disabled and enabled.
const SEND_INTERVAL: Duration = Duration::from_millis(50);

/// Alternately disables and enables a guest. Each write is conditional, so one whose response was lost cannot apply
/// after the next.
pub(in crate::mixed) async fn toggle_status(
    ledger: Arc<Ledger>,
    mut back_end: BackEnd,
    mut ticker: Ticker,
) {
    let path = format!("/devices/{}", ledger.guest());
    while ticker.next().await {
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
        let started_at = Instant::now();
        let request = |node: &ServiceClient| {
            if_match(node, Method::PUT, &path, &wanted["etag"]).json(&wanted)
        };
        let response = back_end.send_request(request).await;
        ledger.access.record(access, started_at, response.map(drop));
    }
}

/// Keeps reconnecting the guest, and sends until the hub closes each session.
pub(in crate::mixed) async fn connect_repeatedly(
    ledger: Arc<Ledger>,
    routes: Vec<Route>,
    topic: String,
    mut ticker: Ticker,
    stage: watch::Receiver<Stage>,
) {
    let mut route_cycle = routes.iter().cycle();
    while ticker.next().await {
        let Some(route) = route_cycle.next() else {
            break;
        };
        let requested_at = Instant::now();
        let Ok(client) = Client::connect(route.options.clone()).await else {
            continue;
        };
        let guest_sessions = &ledger.guest_sessions;
        let index = guest_sessions.begin(route.node, requested_at);
        let sends = Ticker::every(SEND_INTERVAL, stage.clone());
        guest_sessions
            .send(index, client, &topic, sends, stage.clone())
            .await;
    }
}
