use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use tokio::task::JoinSet;

use crate::connect::{Connection, connect_all};
use crate::measurement::{Measurement, Phases};
use crate::options::Publish;
use crate::pacer::Pacer;
use crate::report::Report;
use crate::seat::ClientSpec;
use crate::sensor::Sensor;
use crate::subscriber::Subscriber;
use crate::{closed_loop, open_loop, visits};

/// Connects, publishes, measures, and prints the report.
///
/// # Errors
/// A connection cannot be made. Connections that break later are recorded in the report.
pub(crate) async fn run(options: &Publish) -> anyhow::Result<()> {
    let broker = &options.broker;
    ensure!(
        options.subscriber.is_none() || broker.hub.is_none() || broker.password.is_some(),
        "--subscriber at a hub needs --password: only plain devices subscribe to topics"
    );
    let specs = ClientSpec::all(&options.broker).await?;
    let subscriber = match &options.subscriber {
        None => None,
        Some(filter) => {
            let spec = specs.first().context("there is no connection")?;
            Some((Subscriber::connect(spec, filter).await?, filter))
        }
    };
    let started_at = Instant::now();
    let (connecting, mut measured) = if options.visits {
        (Duration::ZERO, visit(options, specs).await?)
    } else {
        let rate = options.broker.connect_rate;
        let connections = connect_all(specs, rate, options.run.window).await?;
        (started_at.elapsed(), load(options, connections).await?)
    };
    let mut run = options.run.clone();
    if options.until_stdin_closes {
        let elapsed = started_at
            .elapsed()
            .saturating_sub(connecting + run.warm_up);
        run.seconds = run.seconds.min(elapsed);
    }
    let delivered = match subscriber {
        None => None,
        Some((subscriber, filter)) => {
            if options.verify {
                let received = subscriber.drain(measured.acked_in_all).await;
                measured.verify_stored(received);
            }
            Some(subscriber.finish(measured.acked_in_all, filter).await?)
        }
    };
    let connections = options.broker.connections;
    let rate = options.rate;
    Report::new(&run, connections, rate, &measured, connecting, delivered).print(options.run.json)
}

async fn visit(options: &Publish, specs: Vec<ClientSpec>) -> anyhow::Result<Measurement> {
    let phases = Phases::start_now(options.run.warm_up, options.run.seconds);
    let sensors = (0..).map(|number| Sensor::new(number, options.run.size));
    let visits = specs.into_iter().zip(sensors);
    let visits = visits.map(|(spec, sensor)| visits::run(spec, sensor, phases));
    Measurement::join_all(visits.collect()).await
}

async fn load(options: &Publish, connections: Vec<Connection>) -> anyhow::Result<Measurement> {
    let phases = Phases::start_now(options.run.warm_up, options.run.seconds);
    let mut running = JoinSet::new();
    let pacer = match options.rate {
        None => {
            for connection in connections {
                running.spawn(closed_loop::run(
                    connection,
                    options.run.size,
                    options.run.window,
                    phases,
                ));
            }
            None
        }
        Some(rate) => {
            let (pacer, schedules) = Pacer::start(connections.len(), rate, phases);
            if options.until_stdin_closes {
                pacer.stop_when_stdin_closes();
            }
            for (connection, due) in connections.into_iter().zip(schedules) {
                running.spawn(open_loop::run(
                    connection,
                    options.run.size,
                    options.run.window,
                    phases,
                    due,
                ));
            }
            Some(pacer)
        }
    };
    let mut sum = Measurement::join_all(running).await?;
    if let Some(skipped) = pacer.map(Pacer::finish).filter(|skipped| *skipped > 0) {
        sum.errors.push(format!(
            "{skipped} messages were never sent: the rate is too high"
        ));
    }
    Ok(sum)
}
