//! Measures how the nodes share a hub's rate limit while the load shifts between them, and when one dies.

use std::time::{Duration, Instant};

use anyhow::ensure;
use reqwest::{Method, StatusCode};
use roost_harness::{ServiceClient, Signal};
use tokio::task::JoinSet;

use crate::cluster::{Cluster, device_name};
use crate::options::Shares;

/// The time that the nodes have to adapt to a change.
const ADAPTATION: Duration = Duration::from_secs(2);
const PACE_INTERVAL: Duration = Duration::from_millis(2);
/// The number of devices to read, enough to cover all partitions.
const DEVICES: usize = 16;

/// Each phase's load per node, as fractions of the limit. The third node is killed before the last phase.
const PHASES: [(&str, [f64; 3]); 6] = [
    ("below the limit, uneven", [0.6, 0.15, 0.15]),
    ("below the limit, moved to one node", [0.0, 0.8, 0.0]),
    ("above the limit, even", [0.5, 0.5, 0.5]),
    ("above the limit, moved to one node", [1.5, 0.0, 0.0]),
    ("above the limit, moved to another", [0.15, 0.15, 1.2]),
    ("that node is killed", [0.75, 0.75, 0.0]),
];

/// The outcome counts for the requests that were scheduled in one phase.
#[derive(Debug, Clone, Copy, Default)]
struct Outcomes {
    /// Requests admitted after [`ADAPTATION`].
    admitted: u64,
    /// Requests throttled during the whole phase.
    throttled: u64,
    failed: u64,
}

/// Prints a table with a row for each phase. Removes the limit and starts the killed node again.
///
/// # Errors
/// The cluster does not have three running nodes, or refuses the limit.
pub(crate) async fn run(options: &Shares) -> anyhow::Result<()> {
    let cluster = Cluster::open(&options.data)?;
    ensure!(cluster.nodes().len() == 3, "the cluster must have 3 nodes");
    cluster.import(DEVICES).await?;
    let clients = cluster.nodes().map(|node| cluster.owner_at(node));
    let clients = clients.collect::<anyhow::Result<Vec<_>>>()?;
    set_limit(&cluster, options.limit).await?;

    let mut requests = JoinSet::new();
    for (phase, (_, fractions)) in PHASES.iter().enumerate() {
        if phase == PHASES.len() - 1 {
            cluster.signal(2, Signal::KILL)?;
        }
        let begin = Instant::now();
        let mut sent = [0_usize; 3];
        while begin.elapsed() < ADAPTATION + options.seconds {
            tokio::time::sleep(PACE_INTERVAL).await;
            let elapsed = begin.elapsed().min(ADAPTATION + options.seconds);
            for ((client, fraction), sent) in clients.iter().zip(fractions).zip(&mut sent) {
                let due_by = |time: Duration| {
                    (fraction * f64::from(options.limit) * time.as_secs_f64()) as usize
                };
                let due = due_by(elapsed);
                for number in std::mem::replace(sent, due)..due {
                    let has_adapted = number >= due_by(ADAPTATION);
                    let status = read(client.clone(), number % DEVICES);
                    requests.spawn(async move { (phase, has_adapted, status.await) });
                }
            }
        }
    }
    let mut outcomes = [Outcomes::default(); PHASES.len()];
    for (phase, has_adapted, status) in requests.join_all().await {
        match status {
            Some(StatusCode::OK) => outcomes[phase].admitted += u64::from(has_adapted),
            Some(StatusCode::TOO_MANY_REQUESTS) => outcomes[phase].throttled += 1,
            _ => outcomes[phase].failed += 1,
        }
    }
    print(options, &outcomes);
    set_limit(&cluster, 0).await?;
    cluster.start(2).await?;
    cluster.until_ready(2).await
}

async fn set_limit(cluster: &Cluster, limit: u32) -> anyhow::Result<()> {
    let setting = format!("throttle.registry_per_second={limit}");
    cluster.command(&["hub", "set", &setting]).await.map(drop)
}

async fn read(client: ServiceClient, device: usize) -> Option<StatusCode> {
    let path = format!("/devices/{}", device_name(device));
    let response = client.authorized(Method::GET, &path).send().await.ok()?;
    let status = response.status();
    // Read the body, so that the connection can be reused.
    response.bytes().await.ok().map(|_| status)
}

fn print(options: &Shares, outcomes: &[Outcomes]) {
    let limit = options.limit;
    println!(
        "| limit of {limit} reads a second | offered to the nodes | admitted a second | throttled | failed |"
    );
    println!("| --- | --- | ---: | ---: | ---: |");
    for ((name, fractions), outcomes) in PHASES.iter().zip(outcomes) {
        let offered = fractions
            .map(|fraction| format!("{:.0}", fraction * f64::from(limit)))
            .join(" + ");
        let admitted = outcomes.admitted as f64 / options.seconds.as_secs_f64();
        println!(
            "| {name} | {offered} | {admitted:.0} | {} | {} |",
            outcomes.throttled, outcomes.failed
        );
    }
}
