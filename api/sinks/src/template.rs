//! Topics and subjects with placeholders.

use percent_encoding::percent_encode_byte;
use roost_model::routing::RoutedMessage;

use crate::invalid::{InvalidSetting, invalid};

const TOPIC: &str = "{topic}";
/// Maximum length after substitution. With its reply subject, a longer subject exceeds the default `max_control_line`
/// of NATS.
const MAX_FILLED_BYTES: usize = 3900;
/// Maximum depth after substitution. mosquitto closes the connection for a deeper topic.
const MAX_FILLED_LEVELS: usize = 200;

/// A topic or subject with the placeholders `{deviceId}`, `{moduleId}`, `{source}` and `{topic}`.
#[derive(Debug)]
pub(crate) struct Template {
    text: String,
    /// The protocol's reserved characters, which are percent-encoded in ids.
    reserved: &'static str,
}

impl Template {
    const PLACEHOLDERS: [&str; 4] = ["{deviceId}", "{moduleId}", "{source}", TOPIC];

    /// Parses a template. The first character of `reserved` must be the level separator.
    pub(crate) fn parse(
        field: &'static str,
        text: Option<&str>,
        reserved: &'static str,
    ) -> Result<Self, InvalidSetting> {
        let text = text.unwrap_or_default();
        let fixed = Self::PLACEHOLDERS
            .iter()
            .fold(text.to_owned(), |rest, placeholder| {
                rest.replace(placeholder, "x")
            });
        let is_forbidden = |character: char| {
            character.is_control() || "{}".contains(character) || reserved[1..].contains(character)
        };
        if fixed.is_empty() || fixed.len() > 1024 || fixed.contains(is_forbidden) {
            let known = Self::PLACEHOLDERS.join(", ");
            return Err(invalid(
                field,
                format!("must have 1 to 1024 bytes, no wildcards, and no placeholders but {known}"),
            ));
        }
        Ok(Self {
            text: text.to_owned(),
            reserved,
        })
    }

    /// Substitutes the placeholders. `{moduleId}` is `-` if the sender is a device.
    pub(crate) fn fill(&self, message: &RoutedMessage) -> String {
        let module = message
            .sender
            .module
            .as_ref()
            .map_or("-", |module| module.as_str());
        let values = [
            message.sender.device.as_str(),
            module,
            message.kind().name(),
        ];
        let used = Self::PLACEHOLDERS
            .iter()
            .zip(values)
            .filter(|(placeholder, _)| self.text.contains(**placeholder));
        let text = used.fold(self.text.clone(), |text, (placeholder, value)| {
            text.replace(placeholder, &self.escape_id(value))
        });
        // Substitute `{topic}` last, because a topic can contain the name of a placeholder.
        if text.contains(TOPIC) {
            text.replace(TOPIC, &self.topic(message))
        } else {
            text
        }
    }

    /// Like [`Template::fill`], but fails with a reason if a device's topic would make the server close the connection.
    pub(crate) fn try_fill(&self, message: &RoutedMessage) -> Result<String, String> {
        let filled = self.fill(message);
        if self.text.contains(TOPIC)
            && (filled.len() > MAX_FILLED_BYTES
                || filled.split(self.separator()).count() > MAX_FILLED_LEVELS)
        {
            return Err(format!(
                "its topic at the endpoint must have at most {MAX_FILLED_BYTES} bytes and {MAX_FILLED_LEVELS} levels"
            ));
        }
        Ok(filled)
    }

    fn separator(&self) -> &'static str {
        &self.reserved[..1]
    }

    /// Returns the topic of a plain MQTT publish with the protocol's separator, and otherwise
    /// `devices/{id}/messages/events`.
    fn topic(&self, message: &RoutedMessage) -> String {
        let Some(topic) = message.topic() else {
            let path = message
                .sender
                .resource()
                .into_iter()
                .chain(["messages", "events"]);
            let levels: Vec<_> = path.map(|level| self.escape_id(level)).collect();
            return levels.join(self.separator());
        };
        let levels = topic.split('/').map(|level| match level {
            // NATS has no empty tokens.
            "" if self.separator() != "/" => "-".to_owned(),
            level => self.escape(level, is_forbidden_in_topic),
        });
        let topic = levels.collect::<Vec<_>>().join(self.separator());
        // Servers treat topics that start with `$` as commands.
        match topic.strip_prefix('$') {
            Some(rest) => format!("%24{rest}"),
            None => topic,
        }
    }

    fn escape_id(&self, id: &str) -> String {
        self.escape(id, |character| "%${".contains(character))
    }

    /// Percent-encodes the protocol's reserved characters, and those for which `is_reserved` holds.
    fn escape(&self, level: &str, is_reserved: fn(char) -> bool) -> String {
        let mut text = String::new();
        for character in level.chars() {
            if is_reserved(character) || self.reserved.contains(character) {
                text.extend(
                    character
                        .encode_utf8(&mut [0; 4])
                        .bytes()
                        .map(percent_encode_byte),
                );
            } else {
                text.push(character);
            }
        }
        text
    }
}

/// Returns `true` for control characters and noncharacters, for which a broker may disconnect (MQTT 5.0, 1.5.4).
fn is_forbidden_in_topic(character: char) -> bool {
    let code = u32::from(character);
    character.is_control() || (0xFDD0..=0xFDEF).contains(&code) || (code & 0xFFFE) == 0xFFFE
}
