//! The text in which people get a batch of alarms.
//!
//! ```text
//! [hub] too-warm: Meat freezer and 1 more
//!
//! RAISED   14:02 CET  critical  too-warm  Meat freezer (shop-7)  temperature -6.5 °C
//! CLEARED  14:02 CET  warning   silent  pump-3  after 25 minutes
//! ```

use std::collections::BTreeMap;
use std::fmt::Write as _;

use roost_actors::sink::ALARM_OPEN;
use roost_model::alarm::judged_measurement;
use roost_model::routing::{Endpoint, LABEL_KEY, RoutedMessage, Subject as _};
use roost_model::time::Zone;
use roost_model::{HubName, Timestamp, abbreviate, duration};
use serde_json::Value;
use url::Url;

use crate::invalid::{InvalidSetting, invalid};

/// Further alarms are only counted. With these limits, a whole notice has less than the 4,000 bytes that each chat takes.
const MAX_LINES: usize = 20;
const MAX_LISTED_BYTES: usize = 2200;
const MAX_LINE_BYTES: usize = 400;
const MAX_NAME_BYTES: usize = 100;
const MAX_COUNTED_RULES: usize = 8;
const MAX_URL_BYTES: usize = 200;

/// An endpoint's settings for its text.
pub(crate) struct Style {
    zone: Zone,
    dashboard: Option<Url>,
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Notice {
    /// One line.
    pub(crate) subject: String,
    pub(crate) lines: Vec<String>,
    pub(crate) link: Option<String>,
}

/// The last event of one alarm in a batch.
struct Entry<'m> {
    message: &'m RoutedMessage,
    body: &'m Value,
    /// Whether the batch also has the event that raised it.
    is_new: bool,
}

impl Style {
    pub(crate) fn parse(endpoint: &Endpoint) -> Result<Self, InvalidSetting> {
        let zone = endpoint.time_zone.as_deref().map(str::parse).transpose();
        let dashboard = endpoint.dashboard_url.as_deref().map(|text| {
            let url = Url::parse(text).ok().filter(|url| {
                url.scheme().starts_with("http") && url.as_str().len() <= MAX_URL_BYTES
            });
            let mut url = url.ok_or_else(|| {
                invalid(
                    "dashboardUrl",
                    format!("expected an https:// or http:// URL of at most {MAX_URL_BYTES} bytes"),
                )
            })?;
            url.set_fragment(Some("/alarms"));
            Ok(url)
        });
        Ok(Self {
            zone: zone
                .map_err(|error| invalid("timeZone", error))?
                .unwrap_or_default(),
            dashboard: dashboard.transpose()?,
        })
    }

    /// Describes alarm events. Routes deliver nothing else, so any other message is an endpoint test's.
    pub(crate) fn notice<'m>(
        &self,
        hub: &HubName,
        messages: impl IntoIterator<Item = &'m RoutedMessage>,
        now: Timestamp,
    ) -> Notice {
        let entries = entries(messages);
        let (subject, lines) = match entries.first() {
            Some(first) => (subject(first, entries.len() - 1), self.lines(&entries, now)),
            None => (
                "Test".to_owned(),
                vec!["This is a test. Alarms will arrive in the same way.".to_owned()],
            ),
        };
        Notice {
            subject: format!("[{}] {subject}", hub.short()),
            lines,
            link: self.dashboard.as_ref().map(Url::to_string),
        }
    }

    fn lines(&self, entries: &[Entry<'_>], now: Timestamp) -> Vec<String> {
        let mut bytes = 0;
        let listed = entries
            .iter()
            .take(MAX_LINES)
            .map(|it| inert(&self.line(it, now), MAX_LINE_BYTES));
        let mut lines = Vec::from_iter(listed.take_while(|line| {
            bytes += line.len() + 1;
            bytes <= MAX_LISTED_BYTES
        }));
        let rest = &entries[lines.len()..];
        let mut counts = BTreeMap::<_, usize>::new();
        for entry in rest {
            *counts
                .entry((entry.is_cleared(), entry.text("rule"), entry.state()))
                .or_default() += 1;
        }
        let mut uncounted = rest.len();
        for ((_, rule, state), count) in counts.into_iter().take(MAX_COUNTED_RULES) {
            lines.push(inert(
                &format!("{state:<7}  {count} more of {rule}"),
                MAX_NAME_BYTES,
            ));
            uncounted -= count;
        }
        lines.extend((uncounted > 0).then(|| format!("and {uncounted} more of other rules")));
        lines
    }

    fn line(&self, entry: &Entry<'_>, now: Timestamp) -> String {
        let since = entry.time("since").unwrap_or(entry.message.enqueued_at);
        let cleared_at = entry.time("clearedTime");
        let (state, time) = (
            entry.state(),
            self.zone.format_short(cleared_at.unwrap_or(since), now),
        );
        let (severity, rule, device) = (
            entry.text("severity"),
            entry.text("rule"),
            entry.message.sender.device.as_str(),
        );
        let name = entry
            .label()
            .map_or_else(|| device.to_owned(), |label| format!("{label} ({device})"));
        let mut parts = vec![format!("{state:<7}  {time}  {severity:<8}  {rule}  {name}")];
        parts.extend(
            entry.body["sensor"]
                .as_str()
                .map(|it| format!("sensor {}", abbreviate(it, MAX_NAME_BYTES))),
        );
        if cleared_at.is_none() || entry.is_new {
            parts.push(entry.cause());
        }
        if let Some(cleared_at) = cleared_at {
            let mut part = format!("after {}", duration::to_rough_text(cleared_at.since(since)));
            if let reason = entry.text("reason")
                && !["conditionCleared", "messageReceived"].contains(&reason)
            {
                let _ = write!(part, " ({reason})");
            }
            parts.push(part);
        }
        let enrichments = enrichments(entry.message).filter(|(key, _)| !key.starts_with('$'));
        parts.extend(
            enrichments.map(|(key, value)| format!("{key}={}", abbreviate(value, MAX_NAME_BYTES))),
        );
        parts.retain(|part| !part.is_empty());
        parts.join("  ")
    }
}

impl Notice {
    /// Returns the lines and the link.
    pub(crate) fn body(&self) -> String {
        Vec::from_iter(self.lines.iter().chain(&self.link).map(String::as_str)).join("\n")
    }
}

impl<'m> Entry<'m> {
    fn text(&self, field: &str) -> &'m str {
        self.body[field].as_str().unwrap_or_default()
    }

    fn time(&self, field: &str) -> Option<Timestamp> {
        Timestamp::parse_iso(self.body[field].as_str()?).ok()
    }

    fn is_cleared(&self) -> bool {
        self.body["clearedTime"].is_string()
    }

    fn state(&self) -> &'static str {
        match self.message.application_property("opType") {
            _ if self.is_cleared() => "CLEARED",
            Some(ALARM_OPEN) => "OPEN",
            _ => "RAISED",
        }
    }

    fn label(&self) -> Option<String> {
        enrichment(self.message, LABEL_KEY).map(|label| abbreviate(label, MAX_NAME_BYTES))
    }

    /// Returns the values that have raised the alarm, or what was missing.
    fn cause(&self) -> String {
        if let Some(silent_for) = self.body["silentFor"].as_str() {
            let missing = self.body["field"]
                .as_str()
                .map_or("telemetry", operand_name);
            return format!("no {missing} for {silent_for}");
        }
        let values = self.body["values"].as_object().into_iter().flatten();
        let measurement = self.body["raiseWhen"].as_str().and_then(judged_measurement);
        let values = values.map(|(operand, value)| {
            let (function, rest) = operand.split_once("('").unwrap_or_default();
            let (name, length) = rest.trim_end_matches("')").split_once("', '").unzip();
            let text = match name.zip(length) {
                Some((name, length)) => {
                    format!("{function} {name} over {length} {}", rounded(value))
                }
                None => format!("{} {value}", operand_name(operand)),
            };
            let is_own = function == "measurement"
                || function != "count" && name.is_some() && name == measurement.as_deref();
            match self.body["unit"].as_str().filter(|_| is_own) {
                Some(unit) => format!("{text} {unit}"),
                None => text,
            }
        });
        Vec::from_iter(values).join(", ")
    }
}

/// Returns the value of an enrichment, unless the twin lacks it.
pub(crate) fn enrichment<'m>(message: &'m RoutedMessage, key: &str) -> Option<&'m str> {
    enrichments(message).find_map(|(other, value)| (other == key).then_some(value))
}

fn enrichments(message: &RoutedMessage) -> impl Iterator<Item = (&str, &str)> {
    let all = message
        .enrichments
        .iter()
        .map(|(key, value)| (key.as_str(), value.as_str()));
    // An enrichment that names a missing part of the twin has its own text as its value.
    all.filter(|(_, value)| !value.is_empty() && !value.starts_with("$twin."))
}

/// Returns one entry for each alarm: open ones before cleared ones, and critical ones first among each.
fn entries<'m>(messages: impl IntoIterator<Item = &'m RoutedMessage>) -> Vec<Entry<'m>> {
    let (mut entries, mut positions) = (Vec::<Entry<'m>>::new(), BTreeMap::new());
    for message in messages {
        let Some(body) = message.json_body().filter(|body| body["rule"].is_string()) else {
            continue;
        };
        let entry = Entry {
            message,
            body,
            is_new: false,
        };
        let alarm = (
            &message.sender.device,
            ["rule", "sensor", "since"].map(|it| entry.text(it)),
        );
        match positions.remove(&alarm) {
            Some(position) if entry.is_cleared() => {
                entries[position] = Entry {
                    is_new: true,
                    ..entry
                }
            }
            _ => {
                positions.insert(alarm, entries.len());
                entries.push(entry);
            }
        }
    }
    entries.sort_by_key(|it| (it.is_cleared(), it.text("severity") != "critical"));
    entries
}

fn subject(first: &Entry<'_>, others: usize) -> String {
    let state = match first.state() {
        "CLEARED" => " cleared",
        "OPEN" => " still open",
        _ => "",
    };
    let name = first
        .label()
        .unwrap_or_else(|| first.message.sender.device.to_string());
    let subject = inert(
        &format!("{}{state}: {name}", first.text("rule")),
        2 * MAX_NAME_BYTES,
    );
    match others {
        0 => subject,
        _ => format!("{subject} and {others} more"),
    }
}

/// Shortens a long fraction, as of an average, to two places or three significant digits.
fn rounded(value: &Value) -> f64 {
    let number = value.as_f64().unwrap_or_default();
    let text = if number.abs() < 1.0 {
        format!("{number:.2e}")
    } else {
        format!("{number:.2}")
    };
    text.parse().unwrap_or(number)
}

/// Returns `temperature` for `$body.temperature` and for `measurement('temperature')`.
fn operand_name(operand: &str) -> &str {
    let argument = operand
        .split_once("('")
        .and_then(|(_, rest)| rest.strip_suffix("')"));
    argument
        .or(operand.strip_prefix("$body."))
        .unwrap_or(operand)
}

/// Returns text as one line in which no mail program or chat finds a link, a mention or markup. The characters that
/// those need are replaced by similar ones.
fn inert(text: &str, max_bytes: usize) -> String {
    let replaced = text.char_indices().map(|(at, character)| {
        let rest = &text[at + character.len_utf8()..];
        match character {
            '<' => '‹',
            '>' => '›',
            '@' => '＠',
            '`' => '\'',
            ':' if rest.starts_with("//") => '∶',
            '.' if rest.chars().take(2).filter(|it| it.is_alphabetic()).count() == 2 => '․',
            // Line and paragraph separators, and the controls of the writing direction.
            '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}' => ' ',
            _ if character.is_control() => ' ',
            _ => character,
        }
    });
    abbreviate(&String::from_iter(replaced), max_bytes)
}

#[cfg(test)]
mod tests;
