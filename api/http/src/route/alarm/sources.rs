//! Warns of the readings that a rule misses or mixes up, by comparing it with the fields that its devices send.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use roost_actors::HubError;
use roost_actors::client::HubClient;
use roost_model::document::AlarmRule;
use roost_model::id::with_device;
use roost_model::telemetry::{Measurement, MeasurementPreview, PreviewQuery, Proposal};
use roost_service::prelude::*;

/// The number of fields that a warning names.
const MAX_NAMED: usize = 8;
/// Keys that do not say what a value is.
const GENERIC_KEYS: [&str; 5] = ["v", "val", "value", "state", "status"];

/// Previews the rule's measurement or field.
pub(super) async fn find_warnings(
    hub: &HubClient,
    rule: &AlarmRule,
) -> Result<Vec<String>, HubError> {
    let preview = async |mut query: PreviewQuery| {
        query.condition.clone_from(&rule.target_condition);
        Box::pin(hub.preview_measurement(&query))
            .await
            .map(|found| (found, query))
    };
    if let Some(name) = rule.measurement() {
        let (found, query) = preview(PreviewQuery::new(
            &name,
            hub.measurement(&name)?,
            Some(&name),
        ))
        .await?;
        let unused = found.proposals(&query);
        let unused = describe(unused.iter().filter(|it| it.is_exact).collect());
        let unused =
            unused.map(|fields| format!("the measurement {name} has no source for {fields}"));
        let doubts = found.doubts(&query.measurement).into_iter();
        let doubts = doubts.map(|it| format!("in the measurement {name}, {}", it.text));
        return Ok(unused.into_iter().chain(doubts).collect());
    }
    let Some(field) = rule.only_field().filter(|it| !it.is_empty()) else {
        return Ok(Vec::new());
    };
    let key = field.rsplit(['.', ']', '/']).next().unwrap_or_default();
    let like = format!("{key:.64}");
    let (found, _) = preview(PreviewQuery::new(key, Measurement::default(), Some(&like))).await?;
    let mut warnings = field_warnings(rule, &field, key, &found);
    let own = found
        .fields()
        .filter(|it| is_read_by(it, &field) && it.source.sensor.is_empty());
    let sources = Vec::from_iter(
        own.map(|it| it.source.clone())
            .take(Measurement::MAX_SOURCES),
    );
    if rule.options.per.is_empty() && !field.contains('[') && !sources.is_empty() {
        let measurement = Measurement {
            sources,
            ..Measurement::default()
        };
        let (found, _) = preview(PreviewQuery::new(key, measurement, Some(&like))).await?;
        let mut mixed = found
            .sources
            .iter()
            .filter_map(|it| Some((it.example.as_ref()?, it.recurring_member()?)));
        warnings.extend(
            mixed
                .next()
                .map(|(device, member)| describe_mixed(device.as_str(), &field, member)),
        );
    }
    Ok(warnings)
}

fn describe_mixed(device: &str, field: &str, member: &str) -> String {
    format!(
        "device {device} sends {field:.128} for several values of {member:.128}, which clear each other's alarm: set per, or use a measurement"
    )
}

fn field_warnings(
    rule: &AlarmRule,
    field: &str,
    key: &str,
    preview: &MeasurementPreview,
) -> Vec<String> {
    let (own, mut others): (Vec<_>, Vec<_>) =
        preview.fields().partition(|it| is_read_by(it, field));
    let mut warnings = Vec::new();
    let selectors = || {
        field
            .split('[')
            .skip(1)
            .filter_map(|rest| Some(rest.split_once(']')?.0))
    };
    if let Some(mixed) = own
        .iter()
        .find(|it| !it.source.sensor.is_empty() && it.summary.sensors.len() > 1)
        && rule.options.per.is_empty()
        && selectors().all(|it| it == "*")
    {
        warnings.push(describe_mixed(example(mixed), field, &mixed.source.sensor));
    }
    if let Some(timed) = own.iter().find(|it| !it.source.time.is_empty())
        && selectors().any(|it| it.parse::<usize>().is_ok())
    {
        warnings.push(format!(
            "{field:.128} is only one of the timed items that device {} sends: use {:.128} with everyItem and timeFrom, or a measurement",
            example(timed),
            timed.source.path
        ));
    }
    let judged = BTreeSet::from_iter(own.iter().flat_map(|it| &it.summary.devices));
    let is_generic = GENERIC_KEYS
        .iter()
        .any(|generic| generic.eq_ignore_ascii_case(key));
    others.retain(|it| {
        it.is_exact
            && !is_generic
            && it
                .summary
                .devices
                .iter()
                .any(|device| !judged.contains(device))
    });
    warnings.extend(describe(others).map(|fields| {
        format!("the rule does not read {fields}: a measurement can read all of them")
    }));
    warnings
}

/// Returns whether a rule's field is the proposed one, apart from its component and the items that it selects.
fn is_read_by(proposal: &Proposal, field: &str) -> bool {
    let normalize = |name: &str| {
        let name = with_device(name, example(proposal));
        String::from_iter(name.split(['[', ']']).step_by(2))
    };
    let (field, source) = (normalize(field), &proposal.source);
    let path = normalize(&source.path);
    field == normalize(&source.field_name())
        || field == path
        || source.topic.is_empty() && field.ends_with(&format!(".{path}"))
}

/// Names the most common fields, each with a device that sends it.
fn describe(mut fields: Vec<&Proposal>) -> Option<String> {
    fields.sort_by_key(|it| Reverse(it.summary.devices.len()));
    let named = fields
        .iter()
        .take(MAX_NAMED)
        .map(|it| match it.summary.devices.len() - 1 {
            0 => format!("{:.128} of {}", it.source.field_name(), example(it)),
            more => format!(
                "{:.128} of {} and {more} more",
                it.source.field_name(),
                example(it)
            ),
        });
    let rest =
        (fields.len() > MAX_NAMED).then(|| format!("{} other fields", fields.len() - MAX_NAMED));
    Some(Vec::from_iter(named.chain(rest)).join(", ")).filter(|text| !text.is_empty())
}

fn example(proposal: &Proposal) -> &str {
    proposal
        .summary
        .example
        .as_ref()
        .map_or("", |id| id.as_str())
}
