//! The lag gauges of Kafka groups.
//!
//! Clients often generate a new group id for each run, and the metrics recorder cannot remove a series. These gauges
//! are therefore kept here, and added to the recorder's output.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use parking_lot::Mutex;

use crate::metrics::{LAG_EVENTS, LAG_EVENTS_HELP, LAG_SECONDS, LAG_SECONDS_HELP, LagSeries};

/// The unread events of each series, and the age of the oldest in seconds.
pub(crate) type LagValues = BTreeMap<LagSeries, (u64, Option<f64>)>;

/// Global, as the recorder is.
static PUBLISHED: Mutex<LagValues> = Mutex::new(BTreeMap::new());

/// Replaces all series. An unknown age keeps its last value unless the lag has shrunk, so that a failed read does not
/// end an alert.
pub(crate) fn publish(mut values: LagValues) {
    let mut published = PUBLISHED.lock();
    for (series, (events, seconds)) in &mut values {
        if seconds.is_none()
            && let Some(&(last_events, last_seconds)) = published.get(series)
            && last_events <= *events
        {
            *seconds = last_seconds;
        }
    }
    *published = values;
}

/// Adds the lag of Kafka groups to metrics in Prometheus' text format.
pub fn with_kafka_lag(mut text: String) -> String {
    let mut event_lines = String::new();
    let mut age_lines = String::new();
    for (series, (events, seconds)) in PUBLISHED.lock().iter() {
        let labels = labels(series);
        // Writing to a String can't fail.
        let _ = writeln!(event_lines, "{LAG_EVENTS}{{{labels}}} {events}");
        if let Some(seconds) = seconds {
            let _ = writeln!(age_lines, "{LAG_SECONDS}{{{labels}}} {seconds}");
        }
    }
    insert_samples(&mut text, LAG_EVENTS, LAG_EVENTS_HELP, &event_lines);
    insert_samples(&mut text, LAG_SECONDS, LAG_SECONDS_HELP, &age_lines);
    text
}

fn labels(series: &LagSeries) -> String {
    let group = series
        .group
        .replace('\\', r"\\")
        .replace('"', "\\\"")
        .replace('\n', r"\n");
    format!(
        r#"hub="{}",group="{group}",partition="{}",basis="{}""#,
        series.hub, series.partition, series.basis
    )
}

/// Inserts `lines` below the gauge's header, because the format requires a metric's samples to be adjacent.
fn insert_samples(text: &mut String, name: &str, help: &str, lines: &str) {
    if lines.is_empty() {
        return;
    }
    let header = format!("# TYPE {name} gauge\n");
    match text.find(&header) {
        Some(at) => text.insert_str(at + header.len(), lines),
        None => text.push_str(&format!("# HELP {name} {help}\n{header}{lines}\n")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_series_is_escaped_survives_a_failed_read_and_disappears_with_its_group() {
        let recorded = format!("# TYPE {LAG_EVENTS} gauge\n{LAG_EVENTS} 1\n\n");
        let render = |events: u64, seconds: Option<f64>| {
            let series = LagSeries {
                hub: "h".to_owned(),
                group: "kafka:\\\"\n".to_owned(),
                partition: 2,
                basis: "checkpoint",
            };
            publish(LagValues::from([(series, (events, seconds))]));
            with_kafka_lag(recorded.clone())
        };
        let labels = r#"{hub="h",group="kafka:\\\"\n",partition="2",basis="checkpoint"}"#;
        let expected = format!(
            "# TYPE {LAG_EVENTS} gauge\n{LAG_EVENTS}{labels} 7\n{LAG_EVENTS} 1\n\n\
             # HELP {LAG_SECONDS} {LAG_SECONDS_HELP}\n# TYPE {LAG_SECONDS} gauge\n{LAG_SECONDS}{labels} 1.5\n\n"
        );
        assert_eq!(render(7, Some(1.5)), expected);
        assert_eq!(render(7, None), expected);
        assert!(!render(6, None).contains(LAG_SECONDS));
        publish(LagValues::new());
        assert_eq!(with_kafka_lag(recorded.clone()), recorded);
    }
}
