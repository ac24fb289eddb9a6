//! The errors of calls to a hub, with their remedies.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use reqwest::StatusCode;
use reqwest::header::{DATE, HeaderMap};
use roost::clock;
use roost::daemon::owner_socket::NoSuchKey;
use roost::files::FileError;
use roost::output::one_line;
use roost_model::error_code::ReasonCode;
use roost_model::{ErrorCode, HubName, InvalidConnectionString, InvalidHubName};
use serde::Deserialize;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc2822;

use super::failure::{self, Failure, Proxy};

/// A local clock that lags by less than this is not reported.
const MAX_CLOCK_LAG: Duration = Duration::from_secs(300);

/// An error from locating or calling a hub.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ServiceError {
    #[error(
        "there is no connection string: give --connection-string, set ROOST_CONNECTION_STRING, choose a context with `roost context use`, sign in with `roost login`, or start a development cluster with `roost dev` (looked for {})",
        .0.display()
    )]
    NoTarget(PathBuf),
    #[error("there is no context {0}; `roost context list` shows the saved ones")]
    NoSuchContext(String),
    #[error(
        "--context selects the hub, so it cannot be combined with --connection-string or --data, nor ROOST_CONTEXT with ROOST_CONNECTION_STRING or ROOST_DATA"
    )]
    ContextConflict,
    #[error("the context needs a sign-in to {0}: run `roost login`")]
    NotSignedIn(HubName),
    #[error("{0}")]
    Manifest(String),
    #[error("no node of the development cluster in {} answers; start it with `roost dev`", .0.display())]
    NoRunningNode(PathBuf),
    #[error(transparent)]
    NoSuchKey(#[from] NoSuchKey),
    #[error(
        "--hub names {hub}, but the connection string is for {host}: use a connection string for {hub}, or omit --hub"
    )]
    HubMismatch { hub: HubName, host: HubName },
    #[error("this command applies to the whole cluster and takes no --hub")]
    WholeCluster,
    #[error("the connection string is not valid")]
    ConnectionString(#[from] InvalidConnectionString),
    #[error(
        "the connection string is neither name=value pairs joined by ; nor a file that this user can read"
    )]
    NoConnectionStringFile,
    #[error("--via")]
    Via(#[from] InvalidHubName),
    #[error(
        "this connection string belongs to a device; a policy connection string is required (…;SharedAccessKeyName=…)"
    )]
    NotAPolicy,
    #[error("this command needs a key, not an access token: give --connection-string")]
    NeedsKey,
    #[error("--token needs a JWT, or @FILE with nothing but a JWT")]
    InvalidToken,
    #[error("an access token does not name its hub: give --hub or --via")]
    NoHubForToken,
    #[error("{0} is not the address of a hub: give HOST or HOST:PORT")]
    InvalidAddress(String),
    #[error("there is no folder for sign-ins and contexts: set HOME or XDG_CONFIG_HOME")]
    NoHome,
    #[error("the sign-in to {hub} has expired ({reason}); run `roost login` again")]
    LoginExpired { hub: String, reason: String },
    #[error(
        "the identity provider at {url} is unreachable ({reason}), so the sign-in to {hub} cannot be renewed now; try again when it is back"
    )]
    ProviderUnreachable {
        hub: String,
        url: String,
        reason: String,
    },
    #[error("it was deleted or replaced")]
    SignedOut,
    #[error("the provider issued no refresh token, which may need the scope offline_access")]
    NoRefreshToken,
    #[error("the code expired before it was confirmed; run `roost login` again")]
    CodeExpired,
    #[error("the request to the identity provider at {url} failed: {reason}")]
    Provider { url: String, reason: String },
    #[error("the identity provider refused: {code}: {description}")]
    ProviderRefused { code: String, description: String },
    #[error(transparent)]
    File(#[from] FileError),
    #[error("cannot set up the HTTPS client: {0}")]
    Client(String),
    #[error("cannot reach {address}: {reason}; is the hub running?")]
    Unreachable { address: String, reason: String },
    #[error(
        "there is no host {address}: {reason}; check the name, or give a node's address with --via"
    )]
    UnknownHost { address: String, reason: String },
    #[error(
        "{}, the proxy in {}, cannot connect to {address}: {reason}; change the variable, or name the host in NO_PROXY",
        proxy.address, proxy.variable
    )]
    Proxy {
        proxy: Proxy,
        address: String,
        reason: String,
    },
    #[error("{address} {failure}")]
    Tls { address: String, failure: Failure },
    #[error("{address} closed the connection without a response; is this the hub's HTTPS port?")]
    ConnectionClosed { address: String },
    #[error("{address} did not answer in time")]
    TimedOut { address: String },
    #[error("{0}")]
    Refused(Refusal),
    #[error("the response of {address} cannot be parsed: {reason}")]
    InvalidResponse { address: String, reason: String },
    #[error(
        "{address} is not ready: it is starting, is cut off from its peers, or has a hung disk"
    )]
    NotReady { address: String },
    #[error("{0}; the request may have been carried out, so it was not sent to another node")]
    Unconfirmed(Box<ServiceError>),
    #[error("the request failed at {} addresses:{}", .0.len(), list_attempts(.0))]
    AllFailed(Vec<FailedAttempt>),
}

/// Why one address did not serve a request.
#[derive(Debug)]
pub(crate) struct FailedAttempt {
    pub(super) address: String,
    pub(super) error: Arc<ServiceError>,
}

/// An error response from the hub.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Refusal {
    pub(crate) status: StatusCode,
    /// Name of the service's error code, such as `DeviceNotFound`.
    pub(crate) code: Option<String>,
    pub(crate) reason: Option<ReasonCode>,
    text: String,
    /// How far this machine's clock is behind the hub's, if by [`MAX_CLOCK_LAG`] or more.
    clock_lag: Option<Duration>,
    /// Whether the request was signed with a key, which decides the advice after a 401.
    used_key: bool,
}

impl Refusal {
    /// Reads the service's error body; anything else is quoted as it is.
    pub(super) fn new(status: StatusCode, body: &str) -> Self {
        #[derive(Deserialize)]
        struct Body {
            #[serde(rename = "Message")]
            message: String,
        }
        let (code, text) = match serde_json::from_str(body) {
            Ok(Body { message }) => {
                let rest = message.strip_prefix("ErrorCode:");
                match rest.and_then(|rest| rest.split_once(';')) {
                    Some((code, text)) => (Some(code.to_owned()), text.trim().to_owned()),
                    None => (None, message),
                }
            }
            Err(_) => (None, format!("{:.200}", body.trim())),
        };
        Self {
            status,
            code,
            reason: None,
            text,
            used_key: true,
            clock_lag: None,
        }
    }

    fn is(&self, code: ErrorCode) -> bool {
        self.code.as_deref() == Some(code.name())
    }

    /// Returns whether the node's site is not the hub's primary, and has not carried the request out.
    pub(crate) fn is_at_standby(&self) -> bool {
        self.reason == Some(ReasonCode::NotPrimary)
    }

    pub(super) fn with_key(self, used_key: bool) -> Self {
        Self { used_key, ..self }
    }

    /// Reads the reason code, and computes the local clock's lag from the `Date` header.
    pub(super) fn with_headers(mut self, headers: &HeaderMap) -> Self {
        if let Some(name) = headers.get(ReasonCode::HEADER) {
            self.reason = ReasonCode::ALL.into_iter().find(|code| name == code.name());
        }
        let date = headers.get(DATE).and_then(|date| date.to_str().ok());
        let date = date.and_then(|date| OffsetDateTime::parse(date, &Rfc2822).ok());
        let hub_time = date.and_then(|date| u64::try_from(date.unix_timestamp()).ok());
        let local_time = clock::after(Duration::ZERO).as_secs();
        let lag = hub_time.map(|hub_time| Duration::from_secs(hub_time.saturating_sub(local_time)));
        self.clock_lag = lag.filter(|lag| *lag >= MAX_CLOCK_LAG);
        self
    }
}

fn list_attempts(attempts: &[FailedAttempt]) -> String {
    let items = (1..).zip(attempts).map(|(number, attempt)| {
        let FailedAttempt { address, error } = attempt;
        match **error {
            // The other errors name their address.
            ServiceError::Refused(_) => format!(" ({number}) at {address}, {error}"),
            _ => format!(" ({number}) {error}"),
        }
    });
    items.collect()
}

/// Formats a duration in whole minutes, as in `2h 5m`.
fn minutes(duration: Duration) -> String {
    let truncated = Duration::from_secs(duration.as_secs() / 60 * 60);
    roost_model::duration::to_text(truncated)
}

impl std::fmt::Display for Refusal {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let status = self.status.as_u16();
        match &self.code {
            Some(code) => write!(f, "the hub refused: {code} ({status})")?,
            None => write!(f, "the hub refused with status {status}")?,
        }
        if !self.text.is_empty() {
            write!(f, ": {}", one_line(&self.text))?;
        }
        match (status, self.clock_lag) {
            (401, _) if !self.used_key && self.is(ErrorCode::IotHubUnauthorized) => f.write_str(
                "; the hub's owner finds the cause with `roost events` or `roost issuer test`",
            ),
            (401, _) if !self.used_key => Ok(()),
            (401, _) if self.is(ErrorCode::IotHubNotFound) => {
                f.write_str("; check the connection string's HostName")
            }
            // These messages already say what to do, so no advice is added.
            (401, _) if self.reason == Some(ReasonCode::AccessList) => Ok(()),
            (401, _) if self.reason == Some(ReasonCode::LimitedToCustomers) => Ok(()),
            (401, None) if self.reason == Some(ReasonCode::ClusterKey) => Ok(()),
            (401, Some(clock_lag)) => write!(
                f,
                "; this machine's clock is {} behind the hub's: correct it",
                minutes(clock_lag)
            ),
            (401, None) => f.write_str(
                "; check the connection string's key and the permissions and roles of its policy",
            ),
            (503, _) if self.is_at_standby() => Ok(()),
            (429 | 503, _) => f.write_str("; try again in a moment"),
            _ => Ok(()),
        }
    }
}

impl ServiceError {
    /// Classifies a failed request by its remedy. `ca` is the file of trusted certificates.
    pub(super) fn transport(address: &str, ca: Option<&Path>, error: &reqwest::Error) -> Self {
        let address = address.to_owned();
        let reason = failure::root_cause(error);
        if let Some(proxy) = failure::failed_proxy(error) {
            Self::Proxy {
                proxy,
                address,
                reason,
            }
        } else if error.is_timeout() {
            Self::TimedOut { address }
        } else if let Some(failure) = failure::tls_failure(error, ca) {
            Self::Tls { address, failure }
        } else if failure::is_dns_error(error) {
            Self::UnknownHost { address, reason }
        } else if failure::is_disconnect(&reason) {
            Self::ConnectionClosed { address }
        } else if error.is_decode() || error.is_body() {
            Self::InvalidResponse { address, reason }
        } else {
            Self::Unreachable { address, reason }
        }
    }

    /// Combines the failures of a request at each address. A single failure is returned as it is.
    pub(super) fn from_attempts(attempts: Vec<FailedAttempt>) -> Self {
        match <[FailedAttempt; 1]>::try_from(attempts) {
            Ok([FailedAttempt { address, error }]) => Arc::try_unwrap(error)
                .unwrap_or_else(|error| Self::AllFailed(vec![FailedAttempt { address, error }])),
            Err(attempts) => Self::AllFailed(attempts),
        }
    }

    /// Returns the hub's error response, if any node has sent one.
    pub(crate) fn refusal(&self) -> Option<&Refusal> {
        match self {
            Self::Refused(refusal) => Some(refusal),
            Self::AllFailed(attempts) => {
                attempts.iter().find_map(|attempt| attempt.error.refusal())
            }
            _ => None,
        }
    }

    /// Returns whether no address has accepted a connection.
    pub(crate) fn is_unreachable(&self) -> bool {
        match self {
            Self::AllFailed(attempts) => attempts
                .iter()
                .all(|attempt| attempt.error.is_unreachable()),
            _ => matches!(self, Self::Unreachable { .. }),
        }
    }

    /// Returns the reason that the hub gives in the last event of a stream: an error body, whose code starts with the
    /// HTTP status.
    pub(crate) fn from_event(body: &str) -> Self {
        #[derive(Deserialize)]
        #[serde(rename_all = "camelCase")]
        struct Code {
            error_code: u32,
        }
        let status = serde_json::from_str::<Code>(body)
            .ok()
            .and_then(|code| StatusCode::from_u16(u16::try_from(code.error_code / 1000).ok()?).ok())
            .unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        Self::Refused(Refusal::new(status, body))
    }

    /// Returns whether retrying the same request may succeed.
    pub(crate) fn is_transient(&self) -> bool {
        match self {
            Self::Unreachable { .. }
            | Self::ConnectionClosed { .. }
            | Self::TimedOut { .. }
            | Self::NotReady { .. }
            | Self::InvalidResponse { .. } => true,
            Self::Unconfirmed(cause) => cause.is_transient(),
            Self::AllFailed(attempts) => {
                attempts.iter().any(|attempt| attempt.error.is_transient())
            }
            Self::Refused(refusal) => {
                refusal.status.is_server_error() || refusal.status.as_u16() == 429
            }
            _ => false,
        }
    }

    /// Returns whether the hub has refused with this code.
    pub(crate) fn is(&self, code: ErrorCode) -> bool {
        self.refusal().is_some_and(|refusal| refusal.is(code))
    }

    /// Returns whether the key is valid but lacks the rights, which waiting does not change.
    pub(crate) fn lacks_rights(&self) -> bool {
        matches!(self, Self::Refused(refusal) if refusal.is(ErrorCode::IotHubUnauthorizedAccess))
    }

    /// Returns whether the request concerns more than the devices of the caller's customers.
    pub(crate) fn is_limited_to_customers(&self) -> bool {
        self.refusal()
            .is_some_and(|it| it.reason == Some(ReasonCode::LimitedToCustomers))
    }

    /// Returns whether the hub responded with 404.
    pub(crate) fn is_not_found(&self) -> bool {
        matches!(self, Self::Refused(refusal) if refusal.status == StatusCode::NOT_FOUND)
    }

    /// Returns whether the hub responded with 409, as for an identity that already exists.
    pub(crate) fn is_conflict(&self) -> bool {
        matches!(self, Self::Refused(refusal) if refusal.status == StatusCode::CONFLICT)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refusal_shows_its_code_and_message() {
        let body = r#"{"Message":"ErrorCode:DeviceNotFound;dev1","ExceptionMessage":"Tracking ID:x","errorCode":404001}"#;
        let refusal = Refusal::new(StatusCode::NOT_FOUND, body);
        assert_eq!(
            refusal.to_string(),
            "the hub refused: DeviceNotFound (404): dev1"
        );
    }

    #[test]
    fn a_slow_clock_is_reported_instead_of_a_wrong_key() {
        let mut headers = HeaderMap::new();
        let refused = Refusal::new(StatusCode::UNAUTHORIZED, "").with_headers(&headers);
        assert!(refused.to_string().contains("key"), "{refused}");
        let later = clock::after(Duration::from_secs(2 * 3600 + 30)).as_secs();
        let later = OffsetDateTime::from_unix_timestamp(i64::try_from(later).unwrap()).unwrap();
        let date = later.format(&Rfc2822).unwrap().replace("+0000", "GMT");
        headers.insert(DATE, date.parse().unwrap());
        let refused = Refusal::new(StatusCode::UNAUTHORIZED, "").with_headers(&headers);
        let message = refused.to_string();
        assert!(
            message.contains("clock is 2h behind the hub's") && !message.contains("key"),
            "{message}"
        );
    }

    #[test]
    fn a_reason_code_decides_the_advice_whatever_the_text() {
        let refusal = Refusal::new(StatusCode::UNAUTHORIZED, "reworded");
        assert!(refusal.to_string().contains("check the"), "{refusal}");
        for name in ["AccessList", "ClusterKey"] {
            let mut headers = HeaderMap::new();
            headers.insert(ReasonCode::HEADER, name.parse().unwrap());
            let refusal = refusal.clone().with_headers(&headers);
            assert!(refusal.to_string().ends_with("reworded"), "{refusal}");
        }
    }

    #[test]
    fn a_standbys_refusal_does_not_advise_to_try_again() {
        let mut headers = HeaderMap::new();
        headers.insert(ReasonCode::HEADER, "NotPrimary".parse().unwrap());
        let refusal = Refusal::new(StatusCode::SERVICE_UNAVAILABLE, "standby");
        let refusal = refusal.with_headers(&headers);
        assert!(refusal.to_string().ends_with("standby"), "{refusal}");
    }

    #[test]
    fn an_unrecognized_response_is_quoted() {
        let refusal = Refusal::new(StatusCode::BAD_GATEWAY, "<html>no</html>\n");
        assert_eq!(
            refusal.to_string(),
            "the hub refused with status 502: <html>no</html>"
        );
        let refusal = Refusal::new(StatusCode::UNAUTHORIZED, "");
        assert!(
            refusal.to_string().contains("connection string"),
            "{refusal}"
        );
    }
}
