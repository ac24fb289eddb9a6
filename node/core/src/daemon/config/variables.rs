//! Environment variables that override a key: `ROOST_SECTION__KEY`, for example `ROOST_MQTT__LISTEN=0.0.0.0:18883`.
//! Variables without the double underscore (such as `ROOST_CONNECTION_STRING`) belong to the commands and are not
//! configuration keys.

use roost_model::nearest::{Reach, nearest};

use super::NodeConfig;

pub(super) const PREFIX: &str = "ROOST_";
pub(super) const SEPARATOR: &str = "__";

/// Variables that the project's scripts and tests use.
const SCRIPT_VARIABLES: [&str; 8] = [
    "ROOST_BINARY",
    "ROOST_CACHE",
    "ROOST_NODE_PATH",
    "ROOST_OLD_BINARY",
    "ROOST_PYTHON",
    "ROOST_RELEASED",
    "ROOST_UPDATE",
    "ROOST_BENCH",
];

/// Returns the environment variable that overrides `key`, if one is set.
pub(super) fn of(key: &str) -> Option<String> {
    let name = name(key);
    let mut variables = std::env::vars_os().filter_map(|(name, _)| name.into_string().ok());
    variables.find(|variable| {
        // A variable that sets a whole table is also the source of its fields' errors.
        let variable = variable.to_ascii_uppercase();
        variable.contains(SEPARATOR) && variable == name
    })
}

/// Returns an environment variable that sets a key inside the table `key`, if there is one.
pub(super) fn inside(key: &str) -> Option<String> {
    let prefix = name(key) + SEPARATOR;
    let mut variables = std::env::vars_os().filter_map(|(name, _)| name.into_string().ok());
    variables.find(|variable| variable.to_ascii_uppercase().starts_with(&prefix))
}

fn name(key: &str) -> String {
    let key = key.replace('.', SEPARATOR);
    format!("{PREFIX}{}", key.to_ascii_uppercase())
}

/// Returns warnings about unknown `ROOST_` variables. `commands` lists the variables that commands read.
pub fn unknown(config: &NodeConfig, commands: &[String]) -> Vec<String> {
    let mut keys = Vec::new();
    if let Ok(settings) = toml::Value::try_from(config) {
        collect(&settings, "", &mut keys);
    }
    let names: Vec<String> = keys.iter().map(|key| name(key)).collect();
    let known = || commands.iter().map(String::as_str);
    let variables = std::env::vars_os().filter_map(|(name, _)| name.into_string().ok());
    let unknown = variables.filter(|variable| {
        variable.starts_with(PREFIX)
            && !variable.contains(SEPARATOR)
            && !SCRIPT_VARIABLES.contains(&variable.as_str())
            && !known().any(|known| known == variable)
    });
    let mut warnings: Vec<String> = unknown
        .map(|variable| {
            let all = names.iter().map(String::as_str).chain(known());
            match nearest(&variable, all, Reach::Related) {
                Some(suggestion) => format!("the variable {variable} is unknown; did you mean {suggestion}?"),
                None => format!(
                    "the variable {variable} is unknown; settings are ROOST_SECTION__KEY, with two underscores"
                ),
            }
        })
        .collect();
    warnings.sort_unstable();
    warnings
}

/// Collects the dotted names of all settings below a table.
fn collect(settings: &toml::Value, prefix: &str, keys: &mut Vec<String>) {
    match settings {
        toml::Value::Table(fields) => fields.iter().for_each(|(name, value)| {
            let dot = if prefix.is_empty() { "" } else { "." };
            collect(value, &format!("{prefix}{dot}{name}"), keys);
        }),
        _ => keys.push(prefix.to_owned()),
    }
}
