//! The policies of a development cluster, with random keys or the one of `--key`.

use std::path::Path;

use roost_model::SymmetricKey;
use toml::{Table, toml};

use super::DevError;
use crate::files::{self, Access};
use crate::policies::Policies;

/// Reads the policy file, which the first start writes. `key` is the primary key of every policy.
///
/// # Errors
/// The file cannot be read or written, or has other keys than `key`.
pub(super) fn load_or_create(
    path: &Path,
    key: Option<&SymmetricKey>,
) -> Result<Policies, DevError> {
    let Some(key) = key.map(SymmetricKey::to_base64) else {
        return Ok(Policies::load_or_generate(path)?);
    };
    if !path.exists() {
        files::write(path, &with_primary_key(&key).to_string(), Access::Owner)?;
    }
    let policies = Policies::load(path)?;
    let mut stored = policies.clone().into_map().into_values();
    match stored.all(|policy| policy.primary.to_base64() == key) {
        true => Ok(policies),
        false => Err(DevError::OtherKey(path.to_owned())),
    }
}

fn with_primary_key(key: &str) -> Table {
    let policies = Policies::generate().into_map().into_values();
    let entries = Vec::from_iter(policies.map(|policy| {
        let (permissions, secondary) =
            (policy.permissions.to_string(), policy.secondary.to_base64());
        toml! {
            name = (policy.name)
            permissions = permissions
            primary_key = key
            secondary_key = secondary
        }
    }));
    Table::from_iter([("policy".to_owned(), entries.into())])
}
