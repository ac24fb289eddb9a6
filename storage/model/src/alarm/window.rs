//! The windows that a rule reads, and their state at each reading of a message.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::condition::{AlarmCondition, Input, WindowSpan};
use crate::document::{InvalidDocument, find_measurement};
use crate::telemetry::{Measurement, Unjudged, WindowSummary};

/// A measurement's definition, and the name by which a condition reads it.
pub type NamedMeasurement = (Arc<str>, Measurement);

/// A window that a rule needs.
#[derive(Debug)]
pub struct RuleWindow {
    pub span: Arc<WindowSpan>,
    pub measurement: NamedMeasurement,
    /// Whether the rule expects it to hold several readings.
    pub combines_readings: bool,
}

/// A window as of one reading of a message.
#[derive(Debug)]
pub struct WindowState {
    /// The name of the reading's measurement, and the reading's position in the message.
    pub reading: (Arc<str>, usize),
    pub span: Arc<WindowSpan>,
    pub summary: Result<WindowSummary, Unjudged>,
}

impl RuleWindow {
    /// Returns the windows of a rule that is judged at the readings of the measurement `judged`. If it has any, one is of
    /// that measurement, because only a window knows which readings are late or repeated.
    pub(super) fn all_of<'i>(
        inputs: impl Iterator<Item = &'i Input>,
        judged: &str,
        known: &BTreeMap<String, Measurement>,
    ) -> Result<Vec<Self>, InvalidDocument> {
        let mut spans = BTreeMap::<WindowSpan, bool>::new();
        for call in inputs.filter_map(Input::window) {
            *spans.entry(call.span.clone()).or_default() |= call.function.combines_readings();
        }
        if let Some(length) = spans.keys().map(|span| span.length).min()
            && spans.keys().all(|span| span.measurement != judged)
        {
            let measurement = judged.to_owned();
            spans.insert(
                WindowSpan {
                    measurement,
                    length,
                },
                false,
            );
        }
        let windows = spans.into_iter().map(|(span, combines_readings)| {
            Ok(Self {
                measurement: find_named(known, &span.measurement)?,
                span: Arc::new(span),
                combines_readings,
            })
        });
        windows.collect()
    }
}

pub(super) fn find_named(
    known: &BTreeMap<String, Measurement>,
    name: &str,
) -> Result<NamedMeasurement, InvalidDocument> {
    let definition = find_measurement(known, name)?.clone();
    Ok((Input::name_of_measurement(name).into(), definition))
}

/// Returns the measurement at whose readings a `raiseWhen` is judged. An alarm's unit is that of this measurement.
pub fn judged_measurement(condition: &str) -> Option<String> {
    AlarmCondition::parse(condition)
        .ok()?
        .measurement()
        .map(str::to_owned)
}
