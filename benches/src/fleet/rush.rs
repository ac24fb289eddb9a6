//! Overload scenarios, which offer the hub three times its peak throughput.

use std::time::Duration;

use anyhow::ensure;
use tokio::time::sleep;

use super::goals::Goals;
use super::options::Scenario;
use super::protocol::{Assignment, Counts, Load, Role};
use super::stage::{Fixture, VISITORS, print_reasons};
use super::workers::Workers;

/// The offered load during the overload, as a multiple of the peak throughput.
const OVERLOAD: f64 = 3.0;
/// The fraction of its peak throughput that the hub should sustain under overload.
const COMPLETION_GOAL: f64 = 0.8;
/// The numbers of messages and connects in flight while measuring the peak.
const PEAK_MESSAGES: usize = 8_000;
const PEAK_CONNECTS: usize = 200;
const WARM_UP: Duration = Duration::from_secs(1);
/// The time after which the hub should have recovered.
const RECOVERY: Duration = Duration::from_secs(10);

/// Measures the peak, offers three times as much, and checks the goals. `baseline` holds the counts at the baseline
/// rate.
pub(super) async fn run(
    fixture: &Fixture<'_>,
    baseline: &Counts,
    goals: &mut Goals,
) -> anyhow::Result<()> {
    let before = fixture.cluster.leadership().await?;
    if fixture.options.scenario == Scenario::ConnectRush {
        let first = fixture.options.devices;
        let assignment = Assignment {
            role: Role::Visitors,
            devices: first..first + VISITORS,
            ..fixture.assignment.clone()
        };
        let visitors = Workers::start(&assignment, 1).await?;
        let rate = measure_peak(fixture, &visitors, "connects", PEAK_CONNECTS).await?;
        fixture.fleet.take_recent();
        overload(fixture, &visitors, "connects", rate, goals).await?;
        println!(
            "latency of the attached devices during the rush: {}",
            fixture.fleet.take_recent().describe_latencies()
        );
        visitors.set_load(Load::None).await?;
        sleep(RECOVERY).await;
        print_reasons(&visitors.total());
    } else {
        let rate = measure_peak(fixture, &fixture.fleet, "messages", PEAK_MESSAGES).await?;
        overload(fixture, &fixture.fleet, "messages", rate, goals).await?;
        fixture.fleet.set_load(fixture.baseline_rate()).await?;
        sleep(RECOVERY).await;
    }
    check_recovery(fixture, baseline, goals).await;
    fixture.drain().await?;

    let after = fixture.cluster.leadership().await?;
    let elections = after.1.saturating_sub(before.1) + u64::from(after.0 != before.0);
    goals.check(elections == 0, &format!("{elections} elections"), "none");
    Ok(())
}

/// Measures operations per second at a fixed concurrency.
async fn measure_peak(
    fixture: &Fixture<'_>,
    workers: &Workers,
    unit: &str,
    in_flight: usize,
) -> anyhow::Result<f64> {
    workers.set_load(Load::InFlight(in_flight)).await?;
    sleep(WARM_UP).await;
    let duration = fixture.options.phase(10, 3);
    let cpu = fixture.cluster.cpu_times();
    let counts = workers.count_for(duration).await;
    ensure!(
        counts.acknowledged > 0,
        "the hub completed no {unit}: {:#?}",
        counts.reasons
    );
    let completed = counts.acknowledged as f64;
    let rate = completed / duration.as_secs_f64();
    let micros = fixture.cluster.cpu_since(&cpu).as_secs_f64() * 1e6 / completed;
    println!(
        "peak: {rate:.0} {unit}/s with {in_flight} in flight; CPU for each: nodes {micros:.0} µs"
    );
    Ok(rate)
}

async fn overload(
    fixture: &Fixture<'_>,
    workers: &Workers,
    unit: &str,
    peak: f64,
    goals: &mut Goals,
) -> anyhow::Result<()> {
    workers.set_load(Load::Rate(OVERLOAD * peak)).await?;
    let duration = fixture.options.phase(60, 6);
    let counts = workers.count_for(duration).await;
    let per_second = |count: u64| count as f64 / duration.as_secs_f64();
    let rate = per_second(counts.acknowledged);
    println!(
        "rush: {:.0} {unit}/s offered, {:.0} refused or given up, {:.0} held back by full windows; {}",
        OVERLOAD * peak,
        per_second(counts.refused),
        per_second(counts.unsent),
        counts.describe_latencies(),
    );
    let measurement = format!(
        "{rate:.0} {unit}/s are completed in the rush, {:.0} % of the peak",
        100.0 * rate / peak
    );
    goals.check(
        rate >= COMPLETION_GOAL * peak,
        &measurement,
        &format!("{:.0} %", 100.0 * COMPLETION_GOAL),
    );
    Ok(())
}

/// Checks that the hub has recovered. To allow for noise, it requires 90 % of the baseline rate, and a p99 within three
/// times the baseline or 100 ms, whichever is greater.
async fn check_recovery(fixture: &Fixture<'_>, baseline: &Counts, goals: &mut Goals) {
    let duration = fixture.options.phase(5, 2);
    let counts = fixture.fleet.count_for(duration).await;
    let rate = counts.acknowledged as f64 / duration.as_secs_f64();
    let p99 = counts.latency_quantile(0.99);
    let limit = (3.0 * baseline.latency_quantile(0.99)).max(0.1);
    let min = 0.9 * fixture.options.rate as f64;
    goals.check(
        rate >= min && p99 <= limit,
        &format!("{RECOVERY:?} after the rush: {rate:.0} messages/s, p99 {p99:.3} s"),
        &format!("as before, at least {min:.0}/s and at most {limit:.3} s"),
    );
}
