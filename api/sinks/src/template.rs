//! Topics and subjects with placeholders.

use roost_model::routing::RoutedMessage;

use crate::invalid::{InvalidSetting, invalid};

/// A topic or subject with the placeholders `{deviceId}`, `{moduleId}` and `{source}`.
#[derive(Debug)]
pub(crate) struct Template {
    text: String,
    /// The protocol's reserved characters, which are percent-encoded in ids.
    special: &'static str,
}

impl Template {
    const PLACEHOLDERS: [&str; 3] = ["{deviceId}", "{moduleId}", "{source}"];

    /// Parses a template. The first character of `special` must be the level separator.
    pub(crate) fn parse(
        field: &'static str,
        text: Option<&str>,
        special: &'static str,
    ) -> Result<Self, InvalidSetting> {
        let text = text.unwrap_or_default();
        let fixed = Self::PLACEHOLDERS
            .iter()
            .fold(text.to_owned(), |rest, one| rest.replace(one, "x"));
        let is_wrong = |character: char| {
            character.is_control() || "{}".contains(character) || special[1..].contains(character)
        };
        if fixed.is_empty() || fixed.len() > 1024 || fixed.contains(is_wrong) {
            let known = Self::PLACEHOLDERS.join(", ");
            return Err(invalid(
                field,
                format!("must have 1 to 1024 bytes, no wildcards, and no placeholders but {known}"),
            ));
        }
        Ok(Self {
            text: text.to_owned(),
            special,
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
            message.source.name(),
        ];
        let used = Self::PLACEHOLDERS
            .iter()
            .zip(values)
            .filter(|(one, _)| self.text.contains(**one));
        used.fold(self.text.clone(), |text, (one, value)| {
            text.replace(one, &self.escape(value))
        })
    }

    fn escape(&self, id: &str) -> String {
        id.chars().fold(String::new(), |mut text, character| {
            if "%${".contains(character) || self.special.contains(character) {
                text += &format!("%{:02X}", u32::from(character))
            } else {
                text.push(character)
            }
            text
        })
    }
}
