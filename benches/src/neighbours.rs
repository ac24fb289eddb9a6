//! Measures the cost of maximum-size requests and their effect on other clients of the same node.
//!
//! ```text
//!  kind ─┬─► a tenth of the request ─► time, memory ─┐
//!        └─► the whole request ──────► time, memory ─┴─► growth
//!                └─ repeated, with other clients active ─► their latencies
//! ```

mod cost;
mod fleet;
mod https;
pub(crate) mod kind;
mod node;
mod others;
mod report;
mod request;

use std::time::{Duration, Instant};

use clap::ValueEnum;
use tokio::time::sleep;

use self::cost::Cost;
use self::fleet::Fleet;
use self::kind::Kind;
use self::node::Node;
use self::others::with_neighbours;
use self::report::{Measured, Report};
use self::request::{Request, Size};
use crate::options::Neighbours;

/// Measures each kind of request in turn at the hub's first node, and prints the tables.
///
/// # Errors
/// The hub or its process cannot be used. A request that the hub refuses is only recorded in the report.
pub(crate) async fn run(options: &Neighbours) -> anyhow::Result<()> {
    let node = Node::first_of(&options.hub)?;
    let mut fleet = Fleet::new(options.fleet);
    let idle = async {
        sleep(duration(options)).await;
        Ok(())
    };
    let ((), alone) = with_neighbours(&node, idle).await?;
    let mut report = Report::new(alone);
    let kinds = match options.only.as_slice() {
        [] => Kind::value_variants(),
        selected => selected,
    };
    for kind in kinds {
        eprintln!("{}", kind.name());
        let measured = measure(&node, &mut fleet, *kind, options).await;
        report.add(*kind, measured);
    }
    report.print(options.json)
}

async fn measure(
    node: &Node,
    fleet: &mut Fleet,
    kind: Kind,
    options: &Neighbours,
) -> anyhow::Result<Measured> {
    fleet.grow(node, kind.fleet(Size::Tenth)).await?;
    let mut request = Box::pin(kind.prepare(node, fleet, Size::Tenth)).await?;
    let tenth = Cost::of(node.process, request.as_mut(), options.quick).await?;
    request.clean_up().await?;
    drop(request);
    fleet.grow(node, Size::Full).await?;
    let mut request = Box::pin(kind.prepare(node, fleet, Size::Full)).await?;
    let whole = Cost::of(node.process, request.as_mut(), options.quick).await?;
    let repeated = repeat(request.as_mut(), duration(options));
    let (longest, others) = with_neighbours(node, repeated).await?;
    request.clean_up().await?;
    Ok(Measured {
        tenth,
        whole,
        longest: longest.as_secs_f64(),
        others,
    })
}

/// Returns how long the other clients are measured.
fn duration(options: &Neighbours) -> Duration {
    if options.quick {
        options.seconds.min(Duration::from_secs(1))
    } else {
        options.seconds
    }
}

/// Repeats the request for `seconds`, at least once. Returns the longest duration.
async fn repeat(request: &mut dyn Request, seconds: Duration) -> anyhow::Result<Duration> {
    let until = Instant::now() + seconds;
    let mut longest = Duration::ZERO;
    loop {
        let begin = Instant::now();
        request.execute().await?;
        longest = longest.max(begin.elapsed());
        if Instant::now() >= until {
            return Ok(longest);
        }
    }
}
