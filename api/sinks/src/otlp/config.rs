//! The section `otlp` of a node's configuration.

use std::collections::BTreeMap;
use std::path::PathBuf;

use reqwest::header::{HeaderMap, HeaderName, HeaderValue};
use roost_model::feed::Severity;
use roost_model::routing::Secret;
use serde::{Deserialize, Serialize};
use url::Url;

/// The path of OTLP/HTTP for logs.
const LOGS_PATH: &str = "/v1/logs";

/// Where a node sends its feed of operations, as OpenTelemetry logs.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct OtlpConfig {
    /// The URL of a collector's OTLP/HTTP receiver, such as `http://localhost:4318`. A URL without a path gets
    /// `/v1/logs`. If unset, nothing is exported.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub endpoint: Option<String>,
    /// The lowest level that is sent: `information`, `warning` or `error`.
    pub(super) level: Level,
    /// A PEM file with the CA of the collector's certificate; by default the machine's CAs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ca: Option<PathBuf>,
    /// Headers of each request, such as `authorization`.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    headers: BTreeMap<String, Secret>,
}

#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Level {
    #[default]
    #[serde(alias = "Information", alias = "info")]
    Information,
    #[serde(alias = "Warning", alias = "warn")]
    Warning,
    #[serde(alias = "Error")]
    Error,
}

/// A setting of the section `otlp` that cannot be used.
#[derive(Debug, thiserror::Error)]
#[error("invalid otlp.{key}: {reason}")]
pub struct InvalidOtlpConfig {
    key: String,
    reason: String,
}

impl InvalidOtlpConfig {
    pub(super) fn new(key: &str, reason: impl ToString) -> Self {
        InvalidOtlpConfig {
            key: key.to_owned(),
            reason: reason.to_string(),
        }
    }
}

impl OtlpConfig {
    pub(super) fn url(&self) -> Result<Option<Url>, InvalidOtlpConfig> {
        let Some(endpoint) = &self.endpoint else {
            return Ok(None);
        };
        let url = Url::parse(endpoint.trim())
            .ok()
            .filter(|url| ["http", "https"].contains(&url.scheme()));
        let required = "must be an http:// or https:// URL, such as http://localhost:4318";
        let mut url = url.ok_or_else(|| InvalidOtlpConfig::new("endpoint", required))?;
        if url.scheme() == "http" && self.ca.is_some() {
            return Err(InvalidOtlpConfig::new(
                "ca",
                "requires an https:// endpoint",
            ));
        }
        if url.path() == "/" {
            url.set_path(LOGS_PATH);
        }
        Ok(Some(url))
    }

    pub(super) fn read_ca(&self) -> Result<Option<String>, InvalidOtlpConfig> {
        let read = |file: &PathBuf| {
            let unreadable = |error| {
                InvalidOtlpConfig::new("ca", format!("cannot read {}: {error}", file.display()))
            };
            let bytes = std::fs::read(file).map_err(unreadable)?;
            roost_model::text::decode(&bytes).map_err(|error| InvalidOtlpConfig::new("ca", error))
        };
        self.ca.as_ref().map(read).transpose()
    }

    pub(super) fn header_map(&self) -> Result<HeaderMap, InvalidOtlpConfig> {
        let header = |(name, value): (&String, &Secret)| {
            let invalid = |reason| InvalidOtlpConfig::new(&format!("headers.{name}"), reason);
            let name = HeaderName::try_from(name)
                .map_err(|_| invalid("must be the name of an HTTP header"))?;
            let value = HeaderValue::try_from(value.expose());
            let mut value =
                value.map_err(|_| invalid("must have no line break or other control character"))?;
            value.set_sensitive(true);
            Ok((name, value))
        };
        self.headers.iter().map(header).collect()
    }
}

impl From<Level> for Severity {
    fn from(level: Level) -> Self {
        match level {
            Level::Information => Severity::Information,
            Level::Warning => Severity::Warning,
            Level::Error => Severity::Error,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn url(endpoint: &str) -> Option<String> {
        let endpoint = Some(endpoint.to_owned());
        let config = OtlpConfig {
            endpoint,
            ..OtlpConfig::default()
        };
        config.url().ok().flatten().map(String::from)
    }

    #[test]
    fn the_endpoint_path_defaults_to_v1_logs() {
        assert_eq!(
            url("http://localhost:4318").unwrap(),
            "http://localhost:4318/v1/logs"
        );
        assert_eq!(
            url("https://logs.example/otlp/v1/logs").unwrap(),
            "https://logs.example/otlp/v1/logs"
        );
        assert_eq!(url("localhost:4318"), None);
        assert_eq!(url("grpc://localhost:4317"), None);
    }
}
