//! The policies of a development cluster, with random keys or the key given with `--key`.

use std::path::Path;

use roost::policies::Policies;
use roost_model::SymmetricKey;

use super::DevError;

/// Reads the policy file, which the first start writes. `key` is the primary key of every policy.
///
/// # Errors
/// The file cannot be read or written, or has other keys than `key`.
pub(super) fn load_or_create(
    path: &Path,
    key: Option<&SymmetricKey>,
) -> Result<Policies, DevError> {
    let Some(key) = key else {
        return Ok(Policies::load_or_generate(path)?);
    };
    if !path.exists() {
        Policies::with_primary_key(key).save(path)?;
    }
    let policies = Policies::load(path)?;
    let mut stored = policies.clone().into_map().into_values();
    if stored.all(|policy| policy.primary == *key) {
        Ok(policies)
    } else {
        Err(DevError::KeyMismatch(path.to_owned()))
    }
}
