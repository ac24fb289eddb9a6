//! Rejects durations such as `30M`, which the parser of most settings reads as months but users mean as minutes.

use std::path::Path;

use figment::Figment;
use figment::value::Value;
use roost_model::duration::{self, InvalidDuration};

use super::{ConfigError, NodeConfig, variables};

/// # Errors
/// A duration has the unit `M`. Only the first one is reported.
pub(super) fn refuse(
    figment: &Figment,
    config: &NodeConfig,
    file: &Path,
) -> Result<(), ConfigError> {
    let (Ok(raw), Ok(parsed)) = (figment.find_value(""), toml::Value::try_from(config)) else {
        return Ok(());
    };
    let Some((path, text)) = find(&raw, &parsed) else {
        return Ok(());
    };
    let Err(reason) = duration::parse(text) else {
        return Ok(());
    };
    let key = path.join(".");
    Err(ConfigError::Unreadable {
        place: variables::of(&key).unwrap_or_else(|| file.display().to_string()),
        problem: format!("{key} is wrong: {reason}"),
    })
}

/// Finds a string with the unit `M` that was parsed as a duration, as shown by its different serialized form.
fn find<'a>(raw: &'a Value, parsed: &toml::Value) -> Option<(Vec<&'a str>, &'a str)> {
    match (raw, parsed) {
        (Value::Dict(_, fields), toml::Value::Table(parsed)) => {
            fields.iter().find_map(|(name, raw)| {
                let (mut path, text) = find(raw, parsed.get(name)?)?;
                path.insert(0, name);
                Some((path, text))
            })
        }
        (Value::String(_, text), toml::Value::String(parsed)) => {
            let is_duration = duration::parse(parsed).is_ok();
            let is_ambiguous = matches!(
                duration::parse(text),
                Err(InvalidDuration::Ambiguous { .. })
            );
            (is_ambiguous && parsed != text && is_duration).then_some((Vec::new(), text))
        }
        _ => None,
    }
}
