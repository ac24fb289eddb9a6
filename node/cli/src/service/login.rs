//! The sign-in that `roost login` stores for later commands.

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::time::Duration;

use roost::clock;
use roost::files::{self, Access, FileError};
use serde::{Deserialize, Serialize};

use super::ServiceError;
use super::provider::{Provider, Tokens};
use super::user_files::{self, lock};

/// An access token is renewed this long before it expires.
const RENEWAL_MARGIN: Duration = Duration::from_secs(30);

/// The content of `login.json`.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Login {
    pub(crate) hub: String,
    /// The `host[:port]` at which the hub was reached.
    pub(crate) address: String,
    /// The absolute path of the hub's CA.
    pub(crate) ca: Option<PathBuf>,
    pub(crate) provider: Provider,
    pub(crate) tokens: Tokens,
}

impl Login {
    /// Returns the path of the file.
    ///
    /// # Errors
    /// Neither `XDG_CONFIG_HOME` nor `HOME` is set to an absolute path.
    pub(crate) fn path() -> Result<PathBuf, ServiceError> {
        user_files::path("login.json")
    }

    /// Returns the stored sign-in, if there is one.
    ///
    /// # Errors
    /// The file is unreadable or damaged.
    pub(super) fn load() -> Result<Option<Self>, ServiceError> {
        let Some(path) = Self::path().ok().filter(|path| path.exists()) else {
            return Ok(None);
        };
        let damaged = |_| FileError::new("use", &path, "it is damaged; run `roost login` again");
        let login = serde_json::from_str(&files::read(&path)?).map_err(damaged)?;
        Ok(Some(login))
    }

    /// Replaces the stored sign-in. Only the user can read the file.
    ///
    /// # Errors
    /// The file cannot be written.
    pub(crate) async fn save(&self) -> Result<(), ServiceError> {
        let path = Self::path()?;
        let _lock = lock(&path).await?;
        Ok(self.write(&path)?)
    }

    /// Deletes the stored sign-in. Returns whether there was one.
    ///
    /// # Errors
    /// The file cannot be deleted.
    pub(crate) async fn delete() -> Result<bool, ServiceError> {
        let path = Self::path()?;
        let _lock = lock(&path).await?;
        match fs::remove_file(&path) {
            Ok(()) => Ok(true),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(false),
            Err(error) => Err(FileError::new("delete", &path, error).into()),
        }
    }

    /// Renews the tokens if one of them is about to expire.
    ///
    /// # Errors
    /// The access token has expired, and cannot be renewed.
    pub(super) async fn renew_if_due(&mut self) -> Result<(), ServiceError> {
        if !self.is_due() {
            return Ok(());
        }
        let outcome = self.renew().await;
        let hub = self.hub.clone();
        match outcome {
            Err(_) if !self.expires_within(Duration::ZERO) => Ok(()),
            Err(ServiceError::Provider { url, reason }) => {
                Err(ServiceError::ProviderUnreachable { hub, url, reason })
            }
            Err(cause) => {
                let reason = cause.to_string();
                Err(ServiceError::LoginExpired { hub, reason })
            }
            Ok(()) => Ok(()),
        }
    }

    async fn renew(&mut self) -> Result<(), ServiceError> {
        // A provider may revoke the sign-in if two processes redeem the same refresh token.
        let path = Self::path()?;
        let _lock = lock(&path).await?;
        let stored = Self::load()?;
        let stored =
            stored.filter(|stored| stored.hub == self.hub && stored.address == self.address);
        *self = stored.ok_or(ServiceError::SignedOut)?;
        if self.is_due() {
            self.tokens = self.provider.refresh(&self.tokens).await?;
            self.write(&path)?;
        }
        Ok(())
    }

    fn is_due(&self) -> bool {
        let limit = clock::after(RENEWAL_MARGIN).as_secs();
        let id_token = self.tokens.id_token.as_ref();
        self.expires_within(RENEWAL_MARGIN) || id_token.is_some_and(|id| id.expires_at <= limit)
    }

    fn expires_within(&self, duration: Duration) -> bool {
        let limit = clock::after(duration).as_secs();
        self.tokens.expires_at.is_some_and(|at| at <= limit)
    }

    fn write(&self, path: &Path) -> Result<(), FileError> {
        let text = serde_json::to_string_pretty(self);
        let text = text.map_err(|error| FileError::new("write", path, error))?;
        files::write(path, &text, Access::Owner)
    }
}
