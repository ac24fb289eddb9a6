//! Connection strings: a hub's host, a name and a key in one line of text.

use std::fmt;
use std::str::FromStr;

use thiserror::Error;

use crate::id::{DeviceId, HubName, Identity, InvalidHubName, InvalidId, ModuleId};
use crate::key::{InvalidKey, SymmetricKey};
use crate::text::{is_blank, tidy};

/// A connection string parse error. Never contains the key.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum InvalidConnectionString {
    #[error("a connection string is made of name=value pairs joined by ;")]
    NotPairs,
    #[error("connection string lacks {0}")]
    Missing(&'static str),
    #[error("connection string has {0} twice")]
    Duplicate(&'static str),
    #[error("connection string names both a policy and a device")]
    Ambiguous,
    #[error(
        "the connection string ends after its HostName: put quotes around it, or the shell truncates it at the first ;"
    )]
    CutOff,
    #[error(
        "this is the connection string of the Event Hubs-compatible endpoint (Endpoint=sb://…); the hub's own begins with HostName="
    )]
    EventHubs,
    #[error("the connection string has a certificate in place of a key (x509=true)")]
    Certificate,
    #[error("the connection string has a signature in place of a key (SharedAccessSignature=…)")]
    Signature,
    #[error("HostName: {0}")]
    Host(#[from] InvalidHubName),
    #[error("DeviceId or ModuleId: {0}")]
    Id(#[from] InvalidId),
    #[error("SharedAccessKey: {0}")]
    Key(#[from] InvalidKey),
}

/// The owner of the key in a connection string.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ConnectionSubject {
    /// A shared access policy, by its name.
    Policy(String),
    /// A device or module.
    Identity(Identity),
}

/// `HostName=…;SharedAccessKeyName=…;SharedAccessKey=…` of a policy, or
/// `HostName=…;DeviceId=…[;ModuleId=…];SharedAccessKey=…` of an identity.
///
/// `Display` writes the key; `Debug` does not. The format has no escaping, so a device id that contains `;` does not
/// round-trip.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConnectionString {
    pub host: HubName,
    pub subject: ConnectionSubject,
    pub key: SymmetricKey,
}

impl ConnectionString {
    pub fn policy(host: HubName, name: &str, key: SymmetricKey) -> Self {
        Self {
            host,
            subject: ConnectionSubject::Policy(name.to_owned()),
            key,
        }
    }

    pub fn identity(host: HubName, identity: Identity, key: SymmetricKey) -> Self {
        Self {
            host,
            subject: ConnectionSubject::Identity(identity),
            key,
        }
    }

    /// Parses pairs in any order, with case-insensitive names. Ignores unknown pairs (`GatewayHostName`) and
    /// copy-and-paste artifacts: quotes, whitespace and the JSON wrapper that `az` prints.
    pub fn parse(text: &str) -> Result<Self, InvalidConnectionString> {
        let unwrapped = from_json(text);
        let text = tidy(unwrapped.as_deref().unwrap_or(text));
        let pairs = Pairs::read(text)?;
        let missing = InvalidConnectionString::Missing;
        let host = match pairs.host {
            Some(_) if !text.contains(';') => return Err(InvalidConnectionString::CutOff),
            Some(host) => HubName::parse(host)?,
            None if pairs.endpoint.is_some() => return Err(InvalidConnectionString::EventHubs),
            None => return Err(missing("HostName")),
        };
        let key = match pairs.key {
            Some(key) => SymmetricKey::from_base64(key)?,
            None if pairs.signature.is_some() => return Err(InvalidConnectionString::Signature),
            None if pairs.x509.is_some() => return Err(InvalidConnectionString::Certificate),
            None => return Err(missing("SharedAccessKey")),
        };
        let subject = match (pairs.policy, pairs.device, pairs.module) {
            (Some(""), None, None) => return Err(missing("SharedAccessKeyName")),
            (Some(name), None, None) => ConnectionSubject::Policy(name.to_owned()),
            (None, Some(device), module) => ConnectionSubject::Identity(Identity {
                device: DeviceId::parse(device)?,
                module: module.map(ModuleId::parse).transpose()?,
            }),
            (None, None, Some(_)) => return Err(missing("DeviceId")),
            (None, None, None) => return Err(missing("SharedAccessKeyName or DeviceId")),
            (Some(_), _, _) => return Err(InvalidConnectionString::Ambiguous),
        };
        Ok(Self { host, subject, key })
    }

    /// Returns the policy's Event Hubs-compatible connection string, or `None` for a device or module, which has no
    /// access to that endpoint.
    pub fn event_hub<'a>(&'a self, entity: &'a str) -> Option<EventHubConnectionString<'a>> {
        match &self.subject {
            ConnectionSubject::Policy(policy) => Some(EventHubConnectionString {
                host: &self.host,
                policy,
                key: &self.key,
                entity,
            }),
            ConnectionSubject::Identity(_) => None,
        }
    }
}

impl fmt::Display for ConnectionString {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "HostName={}", self.host)?;
        match &self.subject {
            ConnectionSubject::Policy(name) => write!(f, ";SharedAccessKeyName={name}")?,
            ConnectionSubject::Identity(identity) => {
                write!(f, ";DeviceId={}", identity.device)?;
                if let Some(module) = &identity.module {
                    write!(f, ";ModuleId={module}")?;
                }
            }
        }
        write!(f, ";SharedAccessKey={}", self.key.to_base64())
    }
}

impl FromStr for ConnectionString {
    type Err = InvalidConnectionString;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        Self::parse(text)
    }
}

/// Displays as `Endpoint=sb://…/;SharedAccessKeyName=…;SharedAccessKey=…;EntityPath=…`: the form that Event
/// Hubs clients take.
#[derive(Debug, Clone, Copy)]
pub struct EventHubConnectionString<'a> {
    host: &'a HubName,
    policy: &'a str,
    key: &'a SymmetricKey,
    entity: &'a str,
}

impl fmt::Display for EventHubConnectionString<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "Endpoint=sb://{}/;SharedAccessKeyName={};SharedAccessKey={};EntityPath={}",
            self.host,
            self.policy,
            self.key.to_base64(),
            self.entity,
        )
    }
}

/// Extracts the string from the JSON that `az iot hub connection-string show` prints by default.
fn from_json(text: &str) -> Option<String> {
    #[derive(serde::Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct AzOutput {
        connection_string: String,
    }
    let text = tidy(text);
    let output = text.starts_with('{').then(|| serde_json::from_str(text));
    let output: AzOutput = output?.ok()?;
    Some(output.connection_string)
}

/// The values of the recognized `name=value` pairs in a connection string.
#[derive(Default)]
struct Pairs<'a> {
    host: Option<&'a str>,
    policy: Option<&'a str>,
    key: Option<&'a str>,
    device: Option<&'a str>,
    module: Option<&'a str>,
    /// The Event Hubs endpoint.
    endpoint: Option<&'a str>,
    /// A SAS token given instead of a key.
    signature: Option<&'a str>,
    x509: Option<&'a str>,
}

impl<'a> Pairs<'a> {
    fn read(text: &'a str) -> Result<Self, InvalidConnectionString> {
        let mut pairs = Self::default();
        let parts = text.split(';').map(|pair| pair.trim_matches(is_blank));
        for pair in parts.filter(|pair| !pair.is_empty()) {
            let (name, value) = pair
                .split_once('=')
                .ok_or(InvalidConnectionString::NotPairs)?;
            let Some((slot, name)) = pairs.slot(name) else {
                continue;
            };
            if slot.replace(value.trim_matches(is_blank)).is_some() {
                return Err(InvalidConnectionString::Duplicate(name));
            }
        }
        Ok(pairs)
    }

    fn slot(&mut self, name: &str) -> Option<(&mut Option<&'a str>, &'static str)> {
        [
            (&mut self.host, "HostName"),
            (&mut self.policy, "SharedAccessKeyName"),
            (&mut self.key, "SharedAccessKey"),
            (&mut self.device, "DeviceId"),
            (&mut self.module, "ModuleId"),
            (&mut self.endpoint, "Endpoint"),
            (&mut self.signature, "SharedAccessSignature"),
            (&mut self.x509, "x509"),
        ]
        .into_iter()
        .find(|(_, known)| known.eq_ignore_ascii_case(name.trim()))
    }
}

#[cfg(test)]
mod tests;
