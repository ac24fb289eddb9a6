//! Formats an event as text.

use std::fmt::Write;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use roost::output::{Paint, one_line};
use serde_json::Value;

use crate::style;

/// System properties that are already shown in the event's first line.
const IN_HEADLINE: [&str; 2] = ["iothub-connection-device-id", "iothub-connection-module-id"];

/// Writes events as text, coloured or not.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Renderer {
    paint: Paint,
    verbose: bool,
    shows_date: bool,
}

/// Returns the device that an event comes from.
pub(super) fn device_of(event: &Value) -> &str {
    system_property(event, "iothub-connection-device-id")
}

/// Returns the kind of an event, such as `Telemetry`.
pub(super) fn source_of(event: &Value) -> &str {
    system_property(event, "iothub-message-source")
}

/// Returns the body and a line for each application property, in lower case, as a node searches them.
pub(super) fn searchable(event: &Value) -> String {
    let body = STANDARD.decode(event["body"].as_str().unwrap_or_default());
    let mut text = String::from_utf8_lossy(&body.unwrap_or_default()).into_owned();
    for (name, value) in event["properties"].as_object().into_iter().flatten() {
        text.extend(["\n", name.as_str(), "=", value.as_str().unwrap_or_default()]);
    }
    text.to_lowercase()
}

fn system_property<'a>(event: &'a Value, name: &str) -> &'a str {
    event
        .pointer(&format!("/systemProperties/{name}"))
        .and_then(Value::as_str)
        .unwrap_or_default()
}

impl Renderer {
    pub(crate) fn new(paint: Paint, verbose: bool) -> Self {
        Self {
            paint,
            verbose,
            shows_date: false,
        }
    }

    /// Sets whether times always include their date.
    pub(crate) fn with_date(self, shows_date: bool) -> Self {
        Self { shows_date, ..self }
    }

    /// Formats an event as `12:00:01.123  p3 #17  thermostat-1  {"t":21}`, followed by a line for each property.
    pub(crate) fn render(&self, event: &Value) -> String {
        let paint = self.paint;
        let time = event
            .get("enqueuedTimeUtc")
            .and_then(Value::as_str)
            .unwrap_or_default();
        // 2026-11-21T12:00:01.1230000Z → 12:00:01.123
        let time_of_day = time.get(11..23).filter(|_| !self.shows_date);
        let time = style::event_time(time, time_of_day.unwrap_or(time));
        let number = |field| event.get(field).and_then(Value::as_u64).unwrap_or_default();
        let mut source = device_of(event).to_owned();
        let module = system_property(event, "iothub-connection-module-id");
        if !module.is_empty() {
            source.push('/');
            source.push_str(module);
        }
        let position = format!("p{} #{}", number("partition"), number("sequenceNumber"));
        let mut text = format!(
            "{}  {}  {}",
            paint.faint(time),
            paint.faint(position),
            paint.name(source)
        );
        let _ = writeln!(text, "  {}", body(event));
        self.properties(&mut text, event.get("properties"), "", &[]);
        if self.verbose {
            self.properties(&mut text, event.get("systemProperties"), "$", &IN_HEADLINE);
        }
        text
    }

    fn properties(
        &self,
        text: &mut String,
        properties: Option<&Value>,
        prefix: &str,
        excluded: &[&str],
    ) {
        let Some(properties) = properties.and_then(Value::as_object) else {
            return;
        };
        for (name, value) in properties {
            if excluded.contains(&name.as_str()) {
                continue;
            }
            let _ = match value.as_str() {
                Some(value) => {
                    writeln!(
                        text,
                        "    {prefix}{} = {}",
                        self.paint.strong(name),
                        one_line(value)
                    )
                }
                None => writeln!(text, "    {prefix}{}", self.paint.strong(name)),
            };
        }
    }
}

fn body(event: &Value) -> String {
    match event.get("bodyText").and_then(Value::as_str) {
        Some(text) => one_line(text.trim_end()).into_owned(),
        None => {
            let base64 = event
                .get("body")
                .and_then(Value::as_str)
                .unwrap_or_default();
            format!("(base64) {}", one_line(base64))
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn event() -> Value {
        json!({
            "sequenceNumber": 17, "offset": "17", "partition": 3,
            "enqueuedTimeUtc": "2026-11-21T12:00:01.1230000Z",
            "systemProperties": {
                "iothub-connection-device-id": "thermostat-1", "content-type": "application/json",
            },
            "properties": { "room": "kitchen", "alarm": null },
            "body": "eyJ0IjoyMX0=", "bodyText": "{\"t\":21}",
        })
    }

    #[test]
    fn the_first_line_has_time_position_device_and_body() {
        let text = Renderer::new(Paint::never(), false).render(&event());
        assert_eq!(
            text,
            "12:00:01.123  p3 #17  thermostat-1  {\"t\":21}\n    alarm\n    room = kitchen\n"
        );
        let text = Renderer::new(Paint::never(), true).render(&event());
        assert!(
            text.ends_with("    $content-type = application/json\n"),
            "{text}"
        );
    }

    #[test]
    fn device_input_is_escaped() {
        let mut event = event();
        event["bodyText"] = json!("a\u{1b}[2Jb\nc");
        let text = Renderer::new(Paint::never(), false).render(&event);
        assert!(
            text.lines().next().unwrap().ends_with("a\\u{1b}[2Jb\\nc"),
            "{text}"
        );
    }

    #[test]
    fn a_binary_body_is_shown_as_base64() {
        let mut event = event();
        event.as_object_mut().unwrap().remove("bodyText");
        let text = Renderer::new(Paint::never(), false).render(&event);
        assert!(text.contains("(base64) eyJ0IjoyMX0="), "{text}");
    }
}
