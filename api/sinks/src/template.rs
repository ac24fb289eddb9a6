//! Topics and subjects with placeholders.

use roost_model::routing::RoutedMessage;

use crate::invalid::{InvalidSetting, invalid};

/// A topic or subject with the placeholders `{deviceId}`, `{moduleId}` and `{source}`.
#[derive(Debug)]
pub(crate) struct Template {
    text: String,
    /// The signs that have a meaning in the protocol. In ids they are written as `%XX`.
    special: &'static str,
}

impl Template {
    const PLACEHOLDERS: [&str; 3] = ["{deviceId}", "{moduleId}", "{source}"];

    /// `special` begins with the separator of levels.
    pub(crate) fn parse(
        field: &'static str,
        text: Option<&str>,
        special: &'static str,
    ) -> Result<Self, InvalidSetting> {
        let text = text.unwrap_or_default();
        let fixed = Self::PLACEHOLDERS
            .iter()
            .fold(text.to_owned(), |rest, one| rest.replace(one, "x"));
        let is_wrong =
            |sign: char| sign.is_control() || "{}".contains(sign) || special[1..].contains(sign);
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

    /// The module of a device's own message is `-`.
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
        id.chars().fold(String::new(), |mut text, sign| {
            match "%${".contains(sign) || self.special.contains(sign) {
                true => text += &format!("%{:02X}", u32::from(sign)),
                false => text.push(sign),
            }
            text
        })
    }
}
