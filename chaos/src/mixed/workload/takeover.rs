use std::sync::Arc;
use std::time::Duration;

use roost_mqtt::client::Client;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::mixed::device::Route;
use crate::mixed::ledger::Ledger;
use crate::mixed::stage::{Stage, Turns};

/// Between two messages of a session.
const SEND: Duration = Duration::from_millis(100);

/// Connects one identity again and again, to one node after the other, while it is still connected. Each
/// connection sends for as long as the hub lets it.
pub(in crate::mixed) async fn contend(
    ledger: Arc<Ledger>,
    routes: Vec<Route>,
    topic: String,
    mut turns: Turns,
    stage: watch::Receiver<Stage>,
) {
    let mut sessions = JoinSet::new();
    let mut ways = routes.iter().cycle();
    while turns.next().await {
        let Some(route) = ways.next() else { break };
        let asked = Instant::now();
        // A node that is down, or stands still: the next one.
        let Ok(client) = Client::connect(route.options.clone()).await else {
            continue;
        };
        let index = ledger.rivals.begin(route.node, asked);
        let ledger = Arc::clone(&ledger);
        let topic = topic.clone();
        let stage = stage.clone();
        let turns = Turns::every(SEND, stage.clone());
        sessions.spawn(async move {
            let rivals = &ledger.rivals;
            rivals.send(index, client, &topic, turns, stage).await;
        });
        while sessions.try_join_next().is_some() {}
    }
    sessions.join_all().await;
}
