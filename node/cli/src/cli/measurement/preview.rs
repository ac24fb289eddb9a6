//! Prints what a definition reads, and what it could read.

use roost::output::{Table, one_line, out, outln};
use roost_admin::measurement::{Measurement, MeasurementPreview, MeasurementSource, SourcePreview};
use roost_model::telemetry;

use crate::cli::input;

/// The number of a source's sensors, and of its neighbours, that are named.
const SHOWN_NAMES: usize = 3;

pub(super) fn print(definition: &Measurement, preview: &MeasurementPreview) -> anyhow::Result<()> {
    let format = telemetry::Measurement::from(definition.clone());
    let number = |value: Option<f64>| value.map_or("-".to_owned(), |value| format.format(value));
    outln!(
        "{} of {} sampled devices have readings",
        preview.devices,
        preview.sampled_devices
    );
    if !definition.sources.is_empty() {
        let mut table = Table::new([
            "source",
            "devices",
            "min",
            "max",
            "invalid",
            "sensors",
            "time",
            "beside it",
        ]);
        for (source, it) in definition.sources.iter().zip(&preview.sources) {
            table.row([
                one_line(&describe(source)).into_owned(),
                it.devices.to_string(),
                number(it.min),
                number(it.max),
                it.invalid.to_string(),
                names(&it.sensors),
                one_line(&clock(source, it)).into_owned(),
                names(&it.neighbours),
            ]);
        }
        out!("{table}");
    }
    if !preview.proposals.is_empty() {
        let mut table = Table::new([
            "not read; add to sources",
            "devices",
            "min",
            "max",
            "sensors",
        ]);
        for it in &preview.proposals {
            table.row([
                one_line(&serde_json::to_string(&it.source)?).into_owned(),
                it.devices.to_string(),
                number(it.min),
                number(it.max),
                names(&it.sensors),
            ]);
        }
        out!("\n{table}");
    }
    for warning in &preview.warnings {
        let options = warning
            .options
            .as_ref()
            .map(|options| format!("; try {options}"));
        input::warn(&format!("{}{}", warning.text, options.unwrap_or_default()));
    }
    Ok(())
}

fn describe(source: &MeasurementSource) -> String {
    let name =
        Some(telemetry::Source::from(source.clone()).field_name()).filter(|it| !it.is_empty());
    let parts = [
        ("=", &source.value),
        ("per", &source.sensor),
        ("as", &source.name),
        ("when", &source.when),
    ];
    let parts = parts
        .into_iter()
        .filter_map(|(word, text)| Some(format!(" {word} {}", text.as_ref()?)));
    name.unwrap_or_else(|| "the body".to_owned()) + &String::from_iter(parts)
}

fn clock(source: &MeasurementSource, preview: &SourcePreview) -> String {
    match (source.time.as_deref(), preview.clock.as_deref()) {
        (None, _) | (_, Some("arrival")) => "arrival".to_owned(),
        (Some(path), Some("mixed")) => format!("{path}, or arrival"),
        (Some(path), _) => path.to_owned(),
    }
}

fn names(all: &[String]) -> String {
    let mut shown = Vec::from_iter(
        all.iter()
            .take(SHOWN_NAMES)
            .map(|name| one_line(name).into_owned()),
    );
    shown
        .extend((all.len() > SHOWN_NAMES).then(|| format!("and {} more", all.len() - SHOWN_NAMES)));
    shown.join(", ")
}
