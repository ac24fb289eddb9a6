//! Measures a large fleet on a `roost dev` cluster during a failure or an overload ("rush").
//!
//! ```text
//! scenario ─► cluster: signals, restarts, commands, memory, logs
//!    │  ▲
//!    ▼  │ settings and reports, as lines of JSON
//!  workers: processes of one thread ─► AMQP gateways of 1,000 devices │ MQTT sockets │ devices that only connect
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
use stage::Stage;

pub(crate) use worker::work;

/// Runs a scenario and prints its figures and goals.
///
/// # Errors
/// The scenario cannot be run, or a goal is missed.
pub(crate) async fn run(options: &Fleet) -> anyhow::Result<()> {
    tokio::select! {
        outcome = Box::pin(measure(options)) => outcome,
        // Dropping the measurement ends the workers and resumes a paused node.
        _ = tokio::signal::ctrl_c() => bail!("interrupted"),
    }
}

async fn measure(options: &Fleet) -> anyhow::Result<()> {
    let stage = Stage::attach(options).await?;
    let baseline = stage.measure_baseline().await?;
    let mut goals = Goals::default();
    let scenario = async {
        match options.scenario {
            Scenario::MessageRush | Scenario::ConnectRush => {
                rush::run(&stage, &baseline, &mut goals).await
            }
            _ => failure::run(&stage, &mut goals).await,
        }
    };
    tokio::select! {
        outcome = Box::pin(scenario) => outcome?,
        never = stage.print_timeline() => match never {},
    }
    stage.finish(&mut goals).await?;
    goals.print()
}
