//! The credential with which a command calls a hub.

use std::borrow::Cow;
use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use roost::{clock, files};
use roost_model::sas::encode_resource;
use roost_model::text::tidy;
use roost_model::{ConnectionString, ConnectionSubject, HubName, sign};
use tokio::sync::Mutex;

use super::ServiceError;
use super::login::Login;

/// How long a SAS token is valid. Each request has its own.
const SAS_LIFETIME: Duration = Duration::from_secs(3600);

/// A key or an access token, with the hub that it is for.
#[derive(Clone)]
pub(crate) enum Credential {
    /// No credential, as before a sign-in.
    Anonymous(HubName),
    Key(ConnectionString),
    /// The value of `--token`.
    Token {
        hub: HubName,
        token: String,
        /// The token's file. It is reread for each request, so that another program can renew the token while a command
        /// runs.
        file: Option<PathBuf>,
    },
    /// The tokens that `roost login` has stored.
    Login {
        hub: HubName,
        login: Arc<Mutex<Login>>,
    },
}

/// Returns the connection string that an option holds, or that is in the file that it names; see [`files::secret`].
///
/// # Errors
/// The value is neither a connection string nor a file with one. The error does not quote it.
pub(crate) fn read_connection_string(value: &str) -> Result<ConnectionString, ServiceError> {
    let text = files::secret(value)?;
    ConnectionString::parse(&text).map_err(|error| match text {
        Cow::Borrowed(text) if !text.contains('=') => ServiceError::NoConnectionStringFile,
        _ => error.into(),
    })
}

impl Credential {
    /// Reads the value of `--token`.
    ///
    /// # Errors
    /// The file cannot be read, or the value is not a token.
    pub(crate) fn token(hub: HubName, given: &str) -> Result<Self, ServiceError> {
        let path = tidy(given);
        let path = Path::new(path.strip_prefix('@').unwrap_or(path));
        Ok(Self::Token {
            hub,
            token: parse_token(&files::secret(given)?).ok_or(ServiceError::InvalidToken)?,
            file: path.is_file().then(|| path.to_owned()),
        })
    }

    pub(crate) fn login(hub: HubName, login: Login) -> Self {
        let login = Arc::new(Mutex::new(login));
        Self::Login { hub, login }
    }

    /// Returns the tokens of a sign-in that is not stored yet, so they cannot be renewed.
    pub(crate) fn new_login(hub: HubName, mut login: Login) -> Self {
        login.tokens.expires_at = None;
        if let Some(id_token) = &mut login.tokens.id_token {
            id_token.expires_at = u64::MAX;
        }
        Self::login(hub, login)
    }

    /// Returns the hub's name or alias.
    pub(crate) fn hub(&self) -> &HubName {
        match self {
            Self::Key(key) => &key.host,
            Self::Anonymous(hub) | Self::Token { hub, .. } | Self::Login { hub, .. } => hub,
        }
    }

    pub(crate) fn is_key(&self) -> bool {
        matches!(self, Self::Key(_))
    }

    /// Returns the connection string, for a command that signs with its key.
    ///
    /// # Errors
    /// The credential is an access token.
    pub(crate) fn key(&self) -> Result<&ConnectionString, ServiceError> {
        match self {
            Self::Key(key) => Ok(key),
            _ => Err(ServiceError::NeedsKey),
        }
    }

    /// Returns the name of the key's policy.
    ///
    /// # Errors
    /// The credential is a device's key, or an access token.
    pub(super) fn policy(&self) -> Result<&str, ServiceError> {
        match &self.key()?.subject {
            ConnectionSubject::Policy(name) => Ok(name),
            ConnectionSubject::Identity(_) => Err(ServiceError::NotAPolicy),
        }
    }

    /// Returns the `Authorization` header of one request.
    ///
    /// # Errors
    /// The key is a device's, or the sign-in has expired and cannot be renewed.
    pub(super) async fn authorization(&self) -> Result<Option<String>, ServiceError> {
        match self {
            Self::Anonymous(_) => Ok(None),
            Self::Key(key) => {
                let resource = encode_resource(&key.host, &[]);
                let expires_at = clock::after(SAS_LIFETIME);
                let policy = Some(self.policy()?);
                Ok(Some(sign(&resource, &key.key, expires_at, policy)))
            }
            Self::Token { token, file, .. } => {
                let text = file.as_deref().and_then(|file| files::read(file).ok());
                let latest = text.as_deref().and_then(parse_token);
                Ok(Some(format!("Bearer {}", latest.as_ref().unwrap_or(token))))
            }
            Self::Login { login, .. } => {
                let mut login = login.lock().await;
                Box::pin(login.renew_if_due()).await?;
                Ok(Some(format!("Bearer {}", login.tokens.access_token)))
            }
        }
    }

    /// Returns the ID token that belongs to the last result of [`Credential::authorization`], if the hub needs it.
    pub(super) async fn id_token(&self) -> Option<String> {
        let Self::Login { login, .. } = self else {
            return None;
        };
        Some(login.lock().await.tokens.id_token.as_ref()?.token.clone())
    }
}

impl fmt::Debug for Credential {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Credential")
            .field("hub", self.hub())
            .finish_non_exhaustive()
    }
}

/// Returns the JWT in `text`, which may be quoted or begin with `Bearer`.
fn parse_token(text: &str) -> Option<String> {
    let text = tidy(text);
    let token = text.strip_prefix("Bearer ").unwrap_or(text);
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.=".contains(&byte);
    (token.split('.').count() == 3 && token.bytes().all(is_allowed)).then(|| token.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_jwt_is_accepted_as_a_token() {
        for text in ["a.b.c", "\"a.b.c\"\r\n", "Bearer a.b.c"] {
            assert_eq!(parse_token(text).unwrap(), "a.b.c");
        }
        for text in ["", "opaque", "token.txt", r#"{"access_token":"a.b.c"}"#] {
            assert_eq!(parse_token(text), None, "{text}");
        }
    }

    #[tokio::test]
    async fn a_token_file_is_read_again_for_each_request() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), "a.b.old").unwrap();
        let given = format!("@{}", file.path().display());
        let credential = Credential::token("hub.example".parse().unwrap(), &given).unwrap();
        std::fs::write(file.path(), "a.b.new\n").unwrap();
        let header = credential.authorization().await.unwrap();
        assert_eq!(header.unwrap(), "Bearer a.b.new");
    }
}
