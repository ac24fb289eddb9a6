//! A client that saves the hub's routing now and then, and an endpoint whose behaviour changes.

use super::Client;
use crate::endpoint::{Behaviour, SimEndpoint, save_routing};

/// The longest time between two changes by one client, in milliseconds.
const LONGEST_INTERVAL: u64 = 4_000;
/// The percentage of behaviour changes that also save the existing routing again.
const SAVE_AGAIN_PERCENT: u64 = 10;

pub(super) async fn run(mut client: Client, endpoint: SimEndpoint) {
    let hub = client.services.system.hub();
    while !client.is_stopping() {
        if hub.routing().routed_endpoints(hub.level()).next().is_none()
            || client.random.chance(SAVE_AGAIN_PERCENT)
        {
            // Saving may fail during a fault. The final audit saves the routing if no client could.
            tokio::select! {
                biased;
                () = client.stopped() => break,
                _ = save_routing(&hub) => {}
            }
        }
        let behaviour = match client.random.between(0, 99) {
            0..40 => Behaviour::Works,
            40..60 => Behaviour::Throttles,
            60..75 => Behaviour::RefusesAll,
            75..86 => Behaviour::Down,
            86..97 => Behaviour::LosesResponses,
            _ => Behaviour::Silent,
        };
        let history = &client.history;
        history.note(format_args!("endpoint: {behaviour:?}"));
        endpoint.behave(behaviour);
        client.idle(LONGEST_INTERVAL).await;
    }
    endpoint.behave(Behaviour::Works);
}
