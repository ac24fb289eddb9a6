use std::time::Duration;

use anyhow::Context;
use roost_mqtt::client::Client;
use tokio::task::JoinSet;
use tokio::time::{MissedTickBehavior, interval};

use crate::seat::ClientSpec;

#[derive(Debug)]
pub(crate) struct Connection {
    pub(crate) client: Client,
    pub(crate) topic: String,
    /// The index of the connection's [`ClientSpec`].
    pub(crate) number: usize,
}

/// Connects all clients, `rate` per second, with room for `window` unacknowledged messages each.
///
/// # Errors
/// A connection is refused. Continuing with fewer connections would distort the measurement.
pub(crate) async fn connect_all(
    specs: Vec<ClientSpec>,
    rate: u32,
    window: usize,
) -> anyhow::Result<Vec<Connection>> {
    let mut ticks = interval(Duration::from_secs(1) / rate);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Burst);
    let mut pending = JoinSet::new();
    let mut connections = Vec::with_capacity(specs.len());
    for (number, mut spec) in specs.into_iter().enumerate() {
        ticks.tick().await;
        spec.options.window = window;
        pending.spawn(async move {
            let id = spec.options.client_id.clone();
            let client = Client::connect(spec.options).await.with_context(|| id)?;
            Ok::<_, anyhow::Error>(Connection {
                client,
                topic: spec.topic,
                number,
            })
        });
        while let Some(connected) = pending.try_join_next() {
            connections.push(connected??);
        }
    }
    while let Some(connected) = pending.join_next().await {
        connections.push(connected??);
    }
    Ok(connections)
}
