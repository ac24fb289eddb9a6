//! `[log]`: the filter and the format of a node's log.

use roost_model::nearest::{Reach, nearest};
use serde::{Deserialize, Serialize};
use tracing_subscriber::EnvFilter;

use super::ConfigError;

/// `[log]`
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct LogConfig {
    /// `text` for people, or `json` with one object per line.
    pub format: LogFormat,
    /// Directives as in `RUST_LOG`: `info`, `warn,roost_mqtt=debug`.
    pub filter: String,
}

/// How a log line looks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum LogFormat {
    /// Plain text, coloured when the output is a terminal.
    Text,
    /// One JSON object per line.
    Json,
}

/// The default filter, which silences libraries whose lines do not help an operator. The HTTPS listener logs bad
/// requests with their peer in place of `actix_http`. `openraft::raft` and the sink of `ntex_mqtt` log an error for
/// every message after a replica stops or a device disconnects. `rustls::msgs` warns of each client that dials an
/// address and not a name.
const FILTER: &str = "info,ractor=warn,openraft=error,openraft::raft=off,actix_server=warn,actix_http=off,ntex_rt=warn,ntex_server=warn,ntex_io=warn,ntex_mqtt::v3::sink=off,rustls::msgs=error";

/// Accepted level names, each with its `EnvFilter` spelling.
const LEVELS: [(&str, &str); 11] = [
    ("off", "off"),
    ("none", "off"),
    ("error", "error"),
    ("err", "error"),
    ("warn", "warn"),
    ("warning", "warn"),
    ("info", "info"),
    ("information", "info"),
    ("debug", "debug"),
    ("trace", "trace"),
    ("verbose", "trace"),
];

/// The crates that are valid log targets.
const TARGETS: [&str; 20] = [
    "roost",
    "roost_cli",
    "roost_model",
    "roost_engine",
    "roost_partition",
    "roost_cluster",
    "roost_actors",
    "roost_edge",
    "roost_mqtt",
    "roost_amqp",
    "roost_http",
    "roost_kafka",
    "roost_broker",
    "roost_provisioning",
    "roost_monitor",
    "roost_files",
    "roost_streams",
    "roost_sinks",
    "roost_tunnel",
    "openraft",
];

impl Default for LogConfig {
    fn default() -> Self {
        Self {
            format: LogFormat::Text,
            filter: FILTER.to_owned(),
        }
    }
}

impl LogConfig {
    /// Validates and normalizes the filter.
    pub(super) fn complete(&mut self) -> Result<(), ConfigError> {
        self.filter = directives(&self.filter)
            .map_err(|problem| ConfigError::invalid("log.filter", problem))?;
        Ok(())
    }
}

/// Normalizes the directives of a filter to the level names of `EnvFilter`.
///
/// `EnvFilter` treats any other bare word as a target and turns everything else off, so such a word must be a known
/// target.
///
/// # Errors
/// A directive is neither a level nor a known target.
pub fn directives(filter: &str) -> Result<String, String> {
    // A filter with span directives is not split, because they may contain commas.
    let normalized = if filter.contains('[') {
        filter.to_owned()
    } else {
        let parts = filter
            .split(',')
            .map(str::trim)
            .filter(|part| !part.is_empty());
        parts
            .map(directive)
            .collect::<Result<Vec<_>, _>>()?
            .join(",")
    };
    match EnvFilter::try_new(&normalized) {
        Ok(_) => Ok(normalized),
        Err(error) => Err(format!(
            "is `{filter}`, which is not a valid filter: {error}"
        )),
    }
}

fn directive(text: &str) -> Result<String, String> {
    let unknown_level = |word: &str, alternative: &str| {
        let suggestion = match nearest(word, LEVELS.map(|(name, _)| name), Reach::Related) {
            Some(suggestion) => format!("did you mean `{suggestion}`?"),
            None => "the levels are off, error, warn, info, debug and trace".to_owned(),
        };
        format!("has `{word}`, which is not a level{alternative}; {suggestion}")
    };
    let Some((target, word)) = text.split_once('=') else {
        return match level(text) {
            Some(level) => Ok(level.to_owned()),
            None if TARGETS.contains(&crate_name(text)) || text.contains("::") => {
                Ok(text.to_owned())
            }
            None => Err(unknown_level(text, " or a part of Roost")),
        };
    };
    let target = target.trim();
    let word = word.trim();
    let level = level(word).ok_or_else(|| unknown_level(word, ""))?;
    let part = crate_name(target);
    if part.starts_with("roost") && !TARGETS.contains(&part) {
        let suggestion = nearest(part, TARGETS, Reach::Related).unwrap_or("roost");
        return Err(format!(
            "has `{part}`, which is not a part of Roost; did you mean `{suggestion}`?"
        ));
    }
    Ok(format!("{target}={level}"))
}

/// Returns the crate name of a module path.
fn crate_name(target: &str) -> &str {
    target.split_once("::").map_or(target, |(part, _)| part)
}

fn level(word: &str) -> Option<&'static str> {
    let mut levels = LEVELS.iter();
    let word = word.to_ascii_lowercase();
    let by_number = ["off", "error", "warn", "info", "debug", "trace"];
    levels
        .find(|(name, _)| *name == word)
        .map(|(_, level)| *level)
        .or_else(|| by_number.get(word.parse::<usize>().ok()?).copied())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn common_level_names_are_normalized() {
        for (input, expected) in [
            ("warning", "warn"),
            ("WARNING", "warn"),
            ("Info, roost_mqtt = DEBUG", "info,roost_mqtt=debug"),
            ("3", "info"),
            ("off", "off"),
            ("roost_mqtt", "roost_mqtt"),
            ("openraft::raft", "openraft::raft"),
            ("info,hyper=warn", "info,hyper=warn"),
            (FILTER, FILTER),
        ] {
            assert_eq!(directives(input).as_deref(), Ok(expected));
        }
    }

    #[test]
    fn a_typo_that_would_disable_logging_is_rejected() {
        for (input, suggestion) in [
            ("dbug", "did you mean `debug`?"),
            ("wran", "did you mean `warn`?"),
            ("everything", "the levels are"),
            ("info,roost_mqtt=loud", "the levels are"),
            ("info,roost_mqt=debug", "did you mean `roost_mqtt`?"),
            ("a=b=c", "not a level"),
        ] {
            let error = directives(input).unwrap_err();
            assert!(error.contains(suggestion), "{input}: {error}");
        }
    }
}
