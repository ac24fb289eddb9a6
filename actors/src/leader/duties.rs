//! Duties: the background tasks that a leader runs for the length of its term.

use std::time::Duration;

use futures::future::BoxFuture;
use tokio::time::sleep;

use super::{
    Leadership, alarms, configurations, events, files, fleet, gateway, jobs, kafka, login, oidc,
    partition, query, queue, readers, relays, revocation, routing, site, summaries, value_alarms,
};

/// Creates a duty's future. Called before the term's first request is served, so that it can subscribe to events
/// without a gap. The future is cancelled when the term ends.
type Duty = fn(Leadership) -> BoxFuture<'static, ()>;

const CLOCK_CHECK_INTERVAL: Duration = Duration::from_secs(1);

const DUTIES: &[Duty] = &[
    |leader| Box::pin(partition::tick_actor(leader)),
    |leader| Box::pin(partition::watch_edges(leader)),
    |leader| Box::pin(revocation::revalidate_on_change(leader)),
    |leader| Box::pin(gateway::revalidate_children(leader)),
    |leader| Box::pin(relays::report_relays(leader)),
    |leader| Box::pin(readers::collect_leases(leader)),
    |leader| Box::pin(queue::resume::wake_receivers(leader)),
    |leader| Box::pin(queue::sweep::sweep_expired(leader)),
    |leader| Box::pin(events::retention::enforce_retention(leader)),
    |leader| Box::pin(query::indexing::build_indexes(leader)),
    |leader| Box::pin(routing::run_route_workers(leader)),
    |leader| Box::pin(routing::save_route_workers(leader)),
    |leader| Box::pin(files::sweep::sweep_files(leader)),
    |leader| Box::pin(files::copy::copy_files(leader)),
    |leader| Box::pin(jobs::coordinator::coordinate_jobs(leader)),
    |leader| Box::pin(jobs::runner::run_shares(leader)),
    |leader| Box::pin(oidc::refresh_key_sets(leader)),
    |leader| Box::pin(configurations::reconcile_configurations(leader)),
    |leader| Box::pin(login::wills::publish_wills(leader)),
    |leader| Box::pin(restart_with_clock(leader, alarms::monitor_devices)),
    |leader| {
        Box::pin(restart_with_clock(
            leader,
            value_alarms::evaluate_plain_rules,
        ))
    },
    |leader| Box::pin(restart_with_clock(leader, value_alarms::evaluate_windows)),
    |leader| Box::pin(fleet::expire_cache(leader)),
    |leader| Box::pin(summaries::summarize_readings(leader)),
    |leader| Box::pin(summaries::expire_summaries(leader)),
    |leader| Box::pin(kafka::expire_groups(leader)),
    |leader| Box::pin(site::coordinator::coordinate_site(leader)),
];

/// The duties of one term, not yet running.
pub(super) fn prepare_duties(leadership: &Leadership) -> Vec<BoxFuture<'static, ()>> {
    DUTIES.iter().map(|duty| duty(leadership.clone())).collect()
}

/// Runs a duty that keeps deadlines in memory, and starts it again whenever the clock is set back.
async fn restart_with_clock<F: Future<Output = ()>>(
    leadership: Leadership,
    duty: fn(Leadership) -> F,
) {
    let set_back = async || {
        loop {
            let before = leadership.now();
            sleep(CLOCK_CHECK_INTERVAL).await;
            if before.is_ahead_of(leadership.now()) {
                return;
            }
        }
    };
    loop {
        tokio::select! {
            biased;
            () = set_back() => {}
            () = duty(leadership.clone()) => return,
        }
    }
}
