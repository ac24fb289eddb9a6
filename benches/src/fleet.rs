//! Measures a large fleet of devices on a `roost dev` cluster during a failure or an overload ("rush").
//!
//! ```text
//! scenario ─► cluster: signals and restarts nodes, runs commands, reads memory use and log sizes
//!    │  ▲
//!    ▼  │ settings and reports, as lines of JSON
//!  single-threaded worker processes ─┬─► AMQP gateways, with 1,000 devices each
//!                                    ├─► devices with one MQTT connection each
//!                                    └─► devices that only connect and disconnect
//! ```

mod failure;
mod goals;
pub(crate) mod options;
mod protocol;
mod rush;
mod stage;
mod worker;
mod workers;

use anyhow::bail;

use goals::Goals;
use options::{Fleet, Scenario};
use stage::Fixture;

pub(crate) use worker::work;

/// Runs a scenario and prints its measurements and whether each goal is met.
///
/// # Errors
/// The scenario cannot be run, or a goal is missed.
pub(crate) async fn run(options: &Fleet) -> anyhow::Result<()> {
    tokio::select! {
        outcome = Box::pin(measure(options)) => outcome,
        // Dropping the `measure` future kills the workers and resumes a paused node.
        _ = tokio::signal::ctrl_c() => bail!("interrupted"),
    }
}

async fn measure(options: &Fleet) -> anyhow::Result<()> {
    let fixture = Fixture::attach(options).await?;
    let baseline = fixture.measure_baseline().await?;
    let mut goals = Goals::default();
    let scenario = async {
        match options.scenario {
            Scenario::MessageRush | Scenario::ConnectRush => {
                rush::run(&fixture, &baseline, &mut goals).await
            }
            _ => failure::run(&fixture, &mut goals).await,
        }
    };
    tokio::select! {
        outcome = Box::pin(scenario) => outcome?,
        never = fixture.print_timeline() => match never {},
    }
    fixture.finish(&mut goals).await?;
    goals.print()
}
