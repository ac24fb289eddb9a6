//! The errors of a configuration.

use std::borrow::Cow;
use std::path::PathBuf;

use roost_model::InvalidConfiguration;
use roost_sinks::InvalidOtlpConfig;

/// Why a configuration cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    #[error("there is no configuration file {}; `roost config example` prints one to start from", .0.display())]
    Missing(PathBuf),
    /// `place` is a file or an environment variable.
    #[error("{place}: {problem}")]
    Unreadable { place: String, problem: String },
    #[error("{key} {problem}")]
    Invalid {
        key: &'static str,
        problem: Cow<'static, str>,
    },
    #[error("{section}{0}", section = section(.0))]
    Hub(#[from] InvalidConfiguration),
    #[error("{}: there is no such home folder; write the whole path", .0.display())]
    Home(PathBuf),
    #[error(transparent)]
    Otlp(#[from] InvalidOtlpConfig),
    #[error("cannot print the configuration: {0}")]
    Unprintable(#[from] toml::ser::Error),
}

impl ConfigError {
    pub fn invalid(key: &'static str, problem: impl Into<Cow<'static, str>>) -> Self {
        Self::Invalid {
            key,
            problem: problem.into(),
        }
    }
}

/// Returns the key prefix for an error: limits have their own section, and other hub settings are in `[hub]`.
fn section(error: &InvalidConfiguration) -> &'static str {
    match error {
        InvalidConfiguration::Limit(_) => "",
        InvalidConfiguration::Setting { .. } => "hub.",
    }
}
