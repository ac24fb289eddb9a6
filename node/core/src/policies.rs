//! The file that gives a new hub its shared access policies and their keys.
//!
//! The founding nodes read it once, when the hub is created; afterwards the cluster keeps the policies.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use rand::Rng;
use roost_model::limits::GENERATED_KEY_BYTES;
use roost_model::{
    ConnectionString, HubName, Permissions, SharedAccessPolicy, SymmetricKey, default_policies,
};
use serde::{Deserialize, Serialize};
use toml::Spanned;

use crate::files::{self, Access, FileError};
use crate::toml_errors::{describe, line_number};

const HEADER: &str = "\
# Shared access policies of the hub, with their keys: whoever can read this file is the hub's owner.
# They apply when the hub is created; later changes here have no effect, but the file has to stay.

";

/// Why a policy file cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum PolicyError {
    #[error(transparent)]
    File(#[from] FileError),
    #[error("{}: {problem}", path.display())]
    Malformed { path: PathBuf, problem: String },
    #[error("the policy file has no policy called {0}")]
    Missing(String),
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct PolicyFile {
    policy: Vec<PolicyEntry>,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct PolicyEntry {
    name: Spanned<String>,
    permissions: Spanned<String>,
    primary_key: Spanned<String>,
    secondary_key: Spanned<String>,
}

impl std::fmt::Debug for PolicyEntry {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("PolicyEntry")
            .field("name", &self.name)
            .finish_non_exhaustive()
    }
}

/// The policies of one hub.
#[derive(Debug, Clone)]
pub struct Policies(Vec<SharedAccessPolicy>);

impl Policies {
    /// Creates the default policies with random keys.
    pub fn generate() -> Self {
        Self(default_policies(random_key))
    }

    /// Creates the default policies, all with this primary key.
    pub fn with_primary_key(key: &SymmetricKey) -> Self {
        let mut policies = Self::generate();
        for policy in &mut policies.0 {
            policy.primary = key.clone();
        }
        policies
    }

    /// Reads a policy file.
    ///
    /// # Errors
    /// The file is missing or malformed, a key or permission is not valid, a name is listed twice.
    pub fn load(path: &Path) -> Result<Self, PolicyError> {
        Self::load_for_node(path, false).map(|(policies, _)| policies)
    }

    /// Like [`Policies::load`], and also returns a warning for each policy that `roost policy create` would refuse.
    ///
    /// A policy without a name is an error only if the node `is_new`: an existing hub may have been created with one.
    pub(crate) fn load_for_node(
        path: &Path,
        is_new: bool,
    ) -> Result<(Self, Vec<String>), PolicyError> {
        let malformed = |problem: String| PolicyError::Malformed {
            path: path.to_owned(),
            problem,
        };
        let text = files::read(path)?;
        let file: PolicyFile =
            toml::from_str(&text).map_err(|error| malformed(describe(&text, &error)))?;
        let locate =
            |offset, problem: String| format!("line {}: {problem}", line_number(&text, offset));
        let mut policies: Vec<SharedAccessPolicy> = Vec::new();
        let mut warnings = Vec::new();
        for entry in file.policy {
            let start = entry.name.span().start;
            let policy = entry
                .into_policy()
                .map_err(|(offset, problem)| malformed(locate(offset, problem)))?;
            let name = &policy.name;
            if policies.iter().any(|known| known.name == *name) {
                return Err(malformed(locate(
                    start,
                    format!("policy {name} is listed twice"),
                )));
            }
            if let Err(error) = policy.validate() {
                let problem = locate(start, format!("policy {name:?}: {error}"));
                if is_new && name.trim().is_empty() {
                    return Err(malformed(problem));
                }
                warnings.push(format!("{}: {problem}", path.display()));
            }
            policies.push(policy);
        }
        if policies.is_empty() {
            return Err(malformed("there is no [[policy]]".to_owned()));
        }
        Ok((Self(policies), warnings))
    }

    /// Writes the file, readable by its owner only.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn save(&self, path: &Path) -> Result<(), PolicyError> {
        let file = PolicyFile {
            policy: self.0.iter().map(PolicyEntry::from).collect(),
        };
        let text = toml::to_string(&file).map_err(|error| PolicyError::Malformed {
            path: path.to_owned(),
            problem: error.to_string(),
        })?;
        Ok(files::write(
            path,
            &format!("{HEADER}{text}"),
            Access::Owner,
        )?)
    }

    /// Loads the policy file, or generates and saves one if it does not exist.
    ///
    /// # Errors
    /// As for [`Policies::load`] and [`Policies::save`].
    pub fn load_or_generate(path: &Path) -> Result<Self, PolicyError> {
        if path.exists() {
            return Self::load(path);
        }
        let policies = Self::generate();
        policies.save(path)?;
        Ok(policies)
    }

    /// Returns an empty set, for a node that joins an existing cluster.
    pub fn none() -> Self {
        Self(Vec::new())
    }

    /// Returns the policies by name.
    pub fn into_map(self) -> BTreeMap<String, SharedAccessPolicy> {
        self.0
            .into_iter()
            .map(|policy| (policy.name.clone(), policy))
            .collect()
    }

    /// Returns the policy called `name`.
    pub fn get(&self, name: &str) -> Option<&SharedAccessPolicy> {
        self.0.iter().find(|policy| policy.name == name)
    }

    /// Returns the connection string of the policy called `name` for the hub at `host`.
    ///
    /// # Errors
    /// There is no such policy.
    pub fn connection_string(
        &self,
        host: &HubName,
        name: &str,
    ) -> Result<ConnectionString, PolicyError> {
        let policy = self
            .get(name)
            .ok_or_else(|| PolicyError::Missing(name.to_owned()))?;
        Ok(ConnectionString::policy(
            host.clone(),
            &policy.name,
            policy.primary.clone(),
        ))
    }
}

impl PolicyEntry {
    /// Fails with the byte offset of an invalid value, and its problem.
    fn into_policy(self) -> Result<SharedAccessPolicy, (usize, String)> {
        let name = self.name.into_inner();
        let invalid = |field: &str, value: &Spanned<String>, error: &dyn std::fmt::Display| {
            (
                value.span().start,
                format!("{field} of policy {name}: {error}"),
            )
        };
        let key = |field: &str, value: &Spanned<String>| {
            SymmetricKey::from_base64(value.get_ref())
                .map_err(|error| invalid(field, value, &error))
        };
        Ok(SharedAccessPolicy {
            primary: key("primary_key", &self.primary_key)?,
            secondary: key("secondary_key", &self.secondary_key)?,
            permissions: self
                .permissions
                .get_ref()
                .parse::<Permissions>()
                .map_err(|error| invalid("permissions", &self.permissions, &error))?,
            name,
        })
    }
}

impl From<&SharedAccessPolicy> for PolicyEntry {
    fn from(policy: &SharedAccessPolicy) -> Self {
        let value = |text: String| Spanned::new(0..0, text);
        Self {
            name: value(policy.name.clone()),
            permissions: value(policy.permissions.to_string()),
            primary_key: value(policy.primary.to_base64()),
            secondary_key: value(policy.secondary.to_base64()),
        }
    }
}

/// Generates a key with the process's cryptographic generator.
fn random_key() -> SymmetricKey {
    let mut bytes = vec![0; GENERATED_KEY_BYTES];
    rand::rng().fill_bytes(&mut bytes);
    SymmetricKey::from_bytes(bytes).expect("a generated key has a valid length")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn generated_policies_round_trip_and_have_distinct_keys() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("policies.toml");
        let generated = Policies::load_or_generate(&path).unwrap();
        let read = Policies::load_or_generate(&path).unwrap();
        for name in [
            "iothubowner",
            "service",
            "device",
            "registryRead",
            "registryReadWrite",
        ] {
            let generated = generated.get(name).unwrap();
            let read = read.get(name).unwrap();
            assert_eq!(generated.primary.to_base64(), read.primary.to_base64());
            assert_eq!(generated.secondary.to_base64(), read.secondary.to_base64());
            assert_eq!(generated.permissions, read.permissions);
            assert_ne!(
                generated.primary.to_base64(),
                generated.secondary.to_base64()
            );
        }
    }

    #[test]
    fn the_error_for_an_invalid_policy_file_names_the_faulty_policy() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("policies.toml");
        Policies::generate().save(&path).unwrap();
        let good = std::fs::read_to_string(&path).unwrap();
        for (from, to, expected) in [
            (
                "ServiceConnect",
                "ServiceDisconnect",
                "permissions of policy",
            ),
            (
                "primary_key = \"",
                "primary_key = \"?",
                "primary_key of policy",
            ),
            (
                "name = \"service\"",
                "name = \"device\"",
                "device is listed twice",
            ),
            ("secondary_key", "third_key", "third_key"),
            ("name = \"service\"", "name = service", "string"),
            ("name = \"service\"", "name = “service”", "typographic"),
        ] {
            std::fs::write(&path, good.replacen(from, to, 1)).unwrap();
            let error = Policies::load(&path).unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
            if !expected.contains("twice") {
                let line = line_number(&good, good.find(from).unwrap());
                assert!(error.contains(&format!("line {line}: ")), "{error}");
            }
        }
    }

    #[test]
    fn only_a_new_node_refuses_a_policy_without_a_name() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("policies.toml");
        Policies::generate().save(&path).unwrap();
        let good = std::fs::read_to_string(&path).unwrap();
        for (name, is_new, warnings) in [
            ("\"\"", true, None),
            ("\" \"", true, None),
            ("\"\"", false, Some(1)),
            ("\"back end\"", true, Some(1)),
            ("\"back-end\"", true, Some(0)),
        ] {
            std::fs::write(&path, good.replace("\"service\"", name)).unwrap();
            let loaded = Policies::load_for_node(&path, is_new).ok();
            assert_eq!(loaded.map(|(_, found)| found.len()), warnings, "{name}");
        }
    }

    #[test]
    fn the_connection_string_of_a_policy_names_host_policy_and_key() {
        let policies = Policies::generate();
        let host = HubName::parse("127.0.0.1").unwrap();
        let text = policies
            .connection_string(&host, "service")
            .unwrap()
            .to_string();
        let key = policies.get("service").unwrap().primary.to_base64();
        assert_eq!(
            text,
            format!("HostName=127.0.0.1;SharedAccessKeyName=service;SharedAccessKey={key}")
        );
        assert!(policies.connection_string(&host, "nobody").is_err());
    }
}
