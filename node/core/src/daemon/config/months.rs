//! Rejects durations such as `30M`, which the parser of most settings reads as months but users mean as minutes.

use std::path::Path;

use figment::Figment;
use figment::value::Value;
use roost_model::duration::{self, InvalidDuration};

use super::{ConfigError, NodeConfig, variables};

/// # Errors
/// The first duration that has an `M`.
pub(super) fn refuse(
    figment: &Figment,
    config: &NodeConfig,
    file: &Path,
) -> Result<(), ConfigError> {
    let (Ok(written), Ok(read)) = (figment.find_value(""), toml::Value::try_from(config)) else {
        return Ok(());
    };
    let Some((path, text)) = find(&written, &read) else {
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
fn find<'a>(written: &'a Value, read: &toml::Value) -> Option<(Vec<&'a str>, &'a str)> {
    match (written, read) {
        (Value::Dict(_, members), toml::Value::Table(read)) => {
            members.iter().find_map(|(name, written)| {
                let (mut path, text) = find(written, read.get(name)?)?;
                path.insert(0, name);
                Some((path, text))
            })
        }
        (Value::String(_, text), toml::Value::String(read)) => {
            let is_duration = duration::parse(read).is_ok();
            let is_ambiguous = matches!(
                duration::parse(text),
                Err(InvalidDuration::Ambiguous { .. })
            );
            (is_ambiguous && read != text && is_duration).then_some((Vec::new(), text))
        }
        _ => None,
    }
}
