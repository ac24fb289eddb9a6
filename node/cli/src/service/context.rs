//! The hubs that `roost context` has saved under a name.

use std::collections::BTreeMap;
use std::path::PathBuf;

use roost::files::{self, Access, FileError};
use serde::{Deserialize, Serialize};

use super::{ServiceError, user_files};

const FILE: &str = "contexts.json";

/// The content of `contexts.json`.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Contexts {
    /// The name that `roost context use` has chosen.
    pub(crate) current: Option<String>,
    pub(crate) contexts: BTreeMap<String, SavedContext>,
}

/// How to reach one hub. It holds keys, so it does not implement `Debug`.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct SavedContext {
    pub(crate) hub: String,
    /// The `host[:port]` addresses to try in order.
    pub(crate) hosts: Vec<String>,
    /// The absolute path of the hub's CA.
    pub(crate) ca: Option<PathBuf>,
    /// `None` if the context uses the tokens of `roost login`.
    pub(crate) connection_string: Option<String>,
    /// The connection string for commands that manage the cluster.
    pub(crate) cluster_key: Option<String>,
}

impl Contexts {
    /// Reads the file. There are no contexts if it does not exist.
    ///
    /// # Errors
    /// The file is unreadable or damaged.
    pub(crate) fn load() -> Result<Self, ServiceError> {
        let Some(path) = user_files::path(FILE).ok().filter(|path| path.exists()) else {
            return Ok(Self::default());
        };
        // The parser's message may quote a key.
        let damaged = |error: serde_json::Error| {
            let reason = format!(
                "it is damaged at line {}; repair or delete it",
                error.line()
            );
            FileError::new("use", &path, reason)
        };
        Ok(serde_json::from_str(&files::read(&path)?).map_err(damaged)?)
    }

    /// Applies `change` to the file, under a lock. Only the user can read the file.
    ///
    /// # Errors
    /// The file cannot be read or written, or `change` fails, which leaves the file as it was.
    pub(crate) async fn update(
        change: impl FnOnce(&mut Self) -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        let path = user_files::path(FILE)?;
        let _lock = user_files::lock(&path).await?;
        let mut contexts = Self::load()?;
        change(&mut contexts)?;
        let text = serde_json::to_string_pretty(&contexts)? + "\n";
        Ok(files::write(&path, &text, Access::Owner)?)
    }

    /// Returns the context `name`.
    ///
    /// # Errors
    /// There is none.
    pub(crate) fn get(&self, name: &str) -> Result<&SavedContext, ServiceError> {
        self.contexts.get(name).ok_or_else(|| {
            // A connection string that was given by mistake must not be quoted.
            let shown = if Self::is_valid_name(name) {
                name
            } else {
                "of that name"
            };
            ServiceError::NoSuchContext(shown.to_owned())
        })
    }

    /// Returns whether `name` has 1 to 64 letters, digits, `-`, `.` and `_`.
    pub(crate) fn is_valid_name(name: &str) -> bool {
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-._".contains(&byte);
        (1..=64).contains(&name.len()) && name.bytes().all(is_allowed)
    }
}
