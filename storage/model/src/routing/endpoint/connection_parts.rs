//! Connection strings of Event Hubs, Service Bus and Azure Storage.

use super::Endpoint;
use crate::routing::secret::Secret;

/// The `Name=value` parts of an endpoint's connection string.
#[derive(Debug, Clone, Copy)]
pub struct ConnectionParts<'e>(Option<&'e Secret>);

impl<'e> ConnectionParts<'e> {
    /// The parts that are not secret.
    pub(super) const PUBLIC: [&'static str; 11] = [
        "Endpoint",
        "EntityPath",
        "SharedAccessKeyName",
        "UseDevelopmentEmulator",
        "DefaultEndpointsProtocol",
        "AccountName",
        "EndpointSuffix",
        "BlobEndpoint",
        "QueueEndpoint",
        "TableEndpoint",
        "FileEndpoint",
    ];

    pub fn of(endpoint: &'e Endpoint) -> Self {
        Self(endpoint.connection_string.as_ref())
    }

    /// Looks up a part by name, ignoring case.
    pub fn get(self, name: &str) -> Option<&'e str> {
        Self::find(self.0?.expose(), ';', name)
    }

    /// # Errors
    /// Fails if the part is missing.
    pub fn require(self, name: &str) -> Result<&'e str, String> {
        self.get(name)
            .ok_or_else(|| format!("connectionString has no {name}"))
    }

    fn find(pairs: &'e str, separator: char, name: &str) -> Option<&'e str> {
        let mut pairs = pairs
            .split(separator)
            .filter_map(|pair| pair.split_once('='));
        let (_, value) = pairs.find(|(key, _)| key.trim().eq_ignore_ascii_case(name))?;
        Some(value.trim()).filter(|value| !value.is_empty())
    }
}
