//! Leaves keys out of a command's output.

use clap::Args;
use serde_json::Value;

/// The option `--no-keys` of a command that shows identities or a policy.
#[derive(Debug, Clone, Copy, Args)]
pub(super) struct KeyFilter {
    /// Never print keys, not even in JSON
    #[arg(long)]
    pub(super) no_keys: bool,
}

impl KeyFilter {
    /// With `--no-keys`, sets every key in an identity or a policy to null.
    pub(super) fn apply(self, document: &mut Value) {
        let Some(fields) = document.as_object_mut().filter(|_| self.no_keys) else {
            return;
        };
        for (name, value) in fields {
            match name.as_str() {
                "primaryKey" | "secondaryKey" => *value = Value::Null,
                _ => self.apply(value),
            }
        }
    }
}
