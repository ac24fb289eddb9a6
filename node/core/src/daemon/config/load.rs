//! Loads a configuration from its file and environment overrides.

use std::io::ErrorKind;
use std::path::Path;

use figment::Figment;
use figment::error::Kind;
use figment::providers::{Env, Format, Serialized};
use figment::value::Value;
use roost_model::text;

use super::problem::Problem;
use super::toml_format::Toml;
use super::{ConfigError, LogFormat, NodeConfig, months, variables, workers};
use crate::toml_errors;

pub(super) fn load(file: &Path) -> Result<NodeConfig, ConfigError> {
    let (figment, mut config) = extract(sources(&read(file)?), file)?;
    months::refuse(&figment, &config, file)?;
    workers::complete(&mut config, &figment);
    let file = std::path::absolute(file).unwrap_or_else(|_| file.to_owned());
    if let Some(folder) = file.parent() {
        config.complete(folder)?;
    }
    config.validate()?;
    Ok(config)
}

/// Reads only the log format, which may work even if the rest of the configuration is invalid.
pub(super) fn log_format(file: &Path) -> LogFormat {
    let toml = read(file).unwrap_or_default();
    let format = sources(&toml).extract_inner("log.format");
    format.unwrap_or(LogFormat::Text)
}

/// Merges the file with the environment, which takes precedence.
fn sources(toml: &str) -> Figment {
    let environment = Env::prefixed(variables::PREFIX)
        .filter(|key| key.as_str().contains(variables::SEPARATOR))
        .split(variables::SEPARATOR);
    Figment::new().merge(Toml::string(toml)).merge(environment)
}

/// Reads the file and checks that it is valid TOML.
fn read(file: &Path) -> Result<String, ConfigError> {
    let unreadable = |problem: String| ConfigError::Unreadable {
        place: file.display().to_string(),
        problem,
    };
    let bytes = std::fs::read(file).map_err(|error| match error.kind() {
        ErrorKind::NotFound => ConfigError::Missing(file.to_owned()),
        ErrorKind::IsADirectory => unreadable("it is a folder, not a file".to_owned()),
        _ => unreadable(error.to_string()),
    })?;
    let toml = text::decode(&bytes).map_err(|error| unreadable(error.to_string()))?;
    match toml::from_str::<toml::Table>(&toml) {
        Ok(_) => Ok(toml),
        Err(error) => Err(unreadable(toml_errors::describe(&toml, &error))),
    }
}

/// Deserializes the merged values. A single value is accepted where a list is expected.
fn extract(mut figment: Figment, file: &Path) -> Result<(Figment, NodeConfig), ConfigError> {
    loop {
        let error = match figment.extract() {
            Ok(config) => return Ok((figment, config)),
            Err(error) => error,
        };
        let problem = Problem::of(error, &figment);
        if let Some(text) = text_of_variable(&problem) {
            figment = figment.merge(Serialized::default(problem.path.join("."), text));
            continue;
        }
        let single_value = problem.value.as_ref().filter(|value| {
            let expects_list = |expected: &str| expected.starts_with("a sequence");
            matches!(&problem.kind, Kind::InvalidType(_, expected) if expects_list(expected))
                && !matches!(value, Value::Array(..))
        });
        let Some(single_value) = single_value else {
            return Err(problem.into_error(file));
        };
        let list = match single_value {
            Value::String(_, text) => text
                .split(',')
                .map(|part| Value::from(part.trim()))
                .collect(),
            value => vec![value.clone()],
        };
        figment = figment.merge(Serialized::default(problem.path.join("."), list));
    }
}

/// Returns the text of an environment variable that was parsed as a number or a boolean where a string is required.
fn text_of_variable(problem: &Problem) -> Option<String> {
    let expects_string =
        matches!(&problem.kind, Kind::InvalidType(_, expected) if expected == "a string");
    if !expects_string || !matches!(problem.value, Some(Value::Num(..) | Value::Bool(..))) {
        return None;
    }
    std::env::var(variables::of(&problem.path.join("."))?).ok()
}
