use std::fmt;

use serde::Serialize;

use super::cost::Cost;
use super::kind::Kind;
use super::others::{Latency, NeighbourLatencies};

/// The upper bound for the other clients' p99 latency.
const MAX_P99_MILLIS: f64 = 100.0;
/// The maximum factor by which time and memory may grow when the request is ten times as large.
const MAX_GROWTH: f64 = 12.0;
/// The maximum growth in the node's memory use that one request may cause, in MiB.
const MAX_MEBIBYTES: f64 = 64.0;
/// Noise floor of memory measurements, in bytes.
const MEMORY_NOISE_BYTES: u64 = 2 * 1024 * 1024;

#[derive(Debug, Serialize)]
pub(super) struct Measured {
    pub(super) tenth: Cost,
    pub(super) whole: Cost,
    /// The longest request duration while the other clients were running, in seconds.
    pub(super) longest: f64,
    pub(super) others: NeighbourLatencies,
}

/// The results of all request kinds, printed as two tables or one line of JSON.
#[derive(Debug, Serialize)]
pub(super) struct Report {
    /// The neighbours' latency without other load.
    alone: NeighbourLatencies,
    requests: Vec<Row>,
}

#[derive(Debug, Serialize)]
struct Row {
    request: &'static str,
    measured: Option<Measured>,
    /// Why there is no measurement.
    error: Option<String>,
}

// === impl Measured ===

impl Measured {
    fn time_growth(&self) -> f64 {
        self.whole.seconds / self.tenth.seconds
    }

    fn memory_growth(&self) -> f64 {
        mebibytes(self.whole.memory.max(MEMORY_NOISE_BYTES))
            / mebibytes(self.tenth.memory.max(MEMORY_NOISE_BYTES))
    }

    fn scales_linearly(&self) -> bool {
        self.time_growth() <= MAX_GROWTH && self.memory_growth() <= MAX_GROWTH
    }
}

fn mebibytes(bytes: u64) -> f64 {
    #[expect(clippy::cast_precision_loss, reason = "far below 2^52 bytes")]
    let bytes = bytes as f64;
    bytes / f64::from(1 << 20)
}

// === impl Report ===

impl Report {
    pub(super) fn new(alone: NeighbourLatencies) -> Self {
        let requests = Vec::new();
        Self { alone, requests }
    }

    pub(super) fn add(&mut self, kind: Kind, measured: anyhow::Result<Measured>) {
        let (measured, error) = match measured {
            Ok(measured) => (Some(measured), None),
            Err(error) => (None, Some(format!("{error:#}"))),
        };
        self.requests.push(Row {
            request: kind.name(),
            measured,
            error,
        });
    }

    /// # Errors
    /// A number cannot be written as JSON.
    pub(super) fn print(&self, json: bool) -> anyhow::Result<()> {
        if json {
            println!("{}", serde_json::to_string(self)?);
        } else {
            print!("{self}");
        }
        Ok(())
    }

    fn measured(&self) -> impl Iterator<Item = (&'static str, &Measured)> {
        let rows = self.requests.iter();
        rows.filter_map(|row| Some((row.request, row.measured.as_ref()?)))
    }

    fn errors(&self) -> impl Iterator<Item = (&'static str, &String)> {
        let refused = self.requests.iter();
        let refused = refused.filter_map(|row| Some((row.request, row.error.as_ref()?)));
        let others = self
            .measured()
            .map(|(request, result)| (request, &result.others));
        let others = std::iter::once(("nothing", &self.alone)).chain(others);
        let neighbour_errors = others.flat_map(|(request, others)| {
            let errors = others.errors.iter();
            errors.map(move |error| (request, error))
        });
        refused.chain(neighbour_errors)
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "| one client's request | takes ms | others' p99 ms: MQTT | HTTPS | AMQP | longest ms: MQTT | HTTPS | AMQP | p99 below {MAX_P99_MILLIS} ms |"
        )?;
        writeln!(f, "| --- |{} --- |", " ---: |".repeat(7))?;
        write_latency_row(f, "nothing", None, &self.alone)?;
        for (request, result) in self.measured() {
            write_latency_row(f, request, Some(result.longest), &result.others)?;
        }
        writeln!(
            f,
            "\n| request | a tenth of it ms | ms | × | a tenth of it MiB | MiB | × | below {MAX_MEBIBYTES} MiB | at most × {MAX_GROWTH} |"
        )?;
        writeln!(f, "| --- |{} --- | --- |", " ---: |".repeat(6))?;
        for (request, result) in self.measured() {
            let Measured { tenth, whole, .. } = result;
            writeln!(
                f,
                "| {request} | {:.1} | {:.1} | {:.1} | {:.1} | {:.1} | {:.1} | {} | {} |",
                tenth.seconds * 1e3,
                whole.seconds * 1e3,
                result.time_growth(),
                mebibytes(tenth.memory),
                mebibytes(whole.memory),
                result.memory_growth(),
                yes_or_no(mebibytes(whole.memory) < MAX_MEBIBYTES),
                yes_or_no(result.scales_linearly()),
            )?;
        }
        for (index, (request, error)) in self.errors().enumerate() {
            let separator = if index == 0 { "\n" } else { "" };
            writeln!(f, "{separator}{request}: {error}")?;
        }
        Ok(())
    }
}

/// Writes a row of the first table.
fn write_latency_row(
    f: &mut fmt::Formatter<'_>,
    request: &str,
    seconds: Option<f64>,
    others: &NeighbourLatencies,
) -> fmt::Result {
    let duration =
        seconds.map_or_else(|| "–".to_owned(), |seconds| format!("{:.1}", seconds * 1e3));
    write!(f, "| {request} | {duration} |")?;
    let latencies = [others.mqtt, others.https, others.amqp];
    for latency in latencies {
        write!(f, " {:.1} |", latency.p99)?;
    }
    for latency in latencies {
        write!(f, " {:.1} |", latency.longest)?;
    }
    let is_low = |latency: &Latency| latency.p99 < MAX_P99_MILLIS;
    let meets_goal = others.errors.is_empty() && latencies.iter().all(is_low);
    writeln!(f, " {} |", yes_or_no(meets_goal))
}

fn yes_or_no(value: bool) -> &'static str {
    if value { "yes" } else { "**no**" }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn measured(seconds: [f64; 2], memory: [u64; 2], p99: f64) -> Measured {
        let cost = |index: usize| Cost {
            seconds: seconds[index],
            memory: memory[index] << 20,
        };
        let mut others = NeighbourLatencies::default();
        others.https.p99 = p99;
        Measured {
            tenth: cost(0),
            whole: cost(1),
            longest: seconds[1],
            others,
        }
    }

    #[test]
    fn superlinear_cost_and_delayed_neighbours_are_reported() {
        assert!(measured([0.01, 0.12], [0, 20], 1.0).scales_linearly());
        assert!(!measured([0.01, 0.13], [0, 0], 1.0).scales_linearly());
        assert!(!measured([0.01, 0.1], [1, 30], 1.0).scales_linearly());

        let mut report = Report::new(NeighbourLatencies::default());
        report.add(Kind::In, Ok(measured([0.01, 0.1], [0, 0], 99.0)));
        report.add(Kind::Like, Ok(measured([0.01, 0.2], [0, 0], 101.0)));
        report.add(Kind::Export, Err(anyhow::anyhow!("refused")));
        let text = report.to_string();
        let rows: Vec<_> = text.lines().filter(|row| row.contains("query")).collect();
        assert_eq!(rows.len(), 4, "{text}");
        let ends = rows.iter().map(|row| row.ends_with("**no** |"));
        assert!(ends.eq([false, true, false, true]), "{text}");
        assert!(text.ends_with("\nexport: refused\n"), "{text}");
    }
}
