use std::sync::Arc;
use std::time::Duration;

use roost_mqtt::client::Client;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::mixed::device::Route;
use crate::mixed::ledger::Ledger;
use crate::mixed::stage::{Stage, Ticker};

/// The interval between messages of a session.
const SEND_INTERVAL: Duration = Duration::from_millis(100);

/// Connects one identity repeatedly, to one node after the other, while it is still connected. Each
/// connection sends for as long as the hub lets it.
pub(in crate::mixed) async fn take_over_repeatedly(
    ledger: Arc<Ledger>,
    routes: Vec<Route>,
    topic: String,
    mut ticker: Ticker,
    stage: watch::Receiver<Stage>,
) {
    let mut sessions = JoinSet::new();
    let mut route_cycle = routes.iter().cycle();
    while ticker.next().await {
        let Some(route) = route_cycle.next() else {
            break;
        };
        let requested_at = Instant::now();
        // If the node is down or paused, try the next one.
        let Ok(client) = Client::connect(route.options.clone()).await else {
            continue;
        };
        let index = ledger.takeover_sessions.begin(route.node, requested_at);
        let ledger = Arc::clone(&ledger);
        let topic = topic.clone();
        let stage = stage.clone();
        let ticker = Ticker::every(SEND_INTERVAL, stage.clone());
        sessions.spawn(async move {
            let takeover_sessions = &ledger.takeover_sessions;
            takeover_sessions
                .send(index, client, &topic, ticker, stage)
                .await;
        });
        while sessions.try_join_next().is_some() {}
    }
    sessions.join_all().await;
}
