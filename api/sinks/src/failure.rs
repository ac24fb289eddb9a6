//! Converts library errors and timeouts to a [`SinkError`].

use std::error::Error;
use std::time::Duration;

use roost_actors::sink::{Cause, SinkError};
use roost_model::routing::FailureKind;
use tokio::time::{Instant, timeout_at};

/// The timeout for one batch. It is shorter than the route worker's timeout, which would discard the verdicts received
/// so far.
pub(crate) const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);

/// The errors that rustls reports when a server does not speak TLS or refuses the client, each with a clearer
/// replacement. They are matched as text, because several client libraries do not keep the error's type.
const TLS_ERRORS: [(&str, &str); 7] = [
    (
        "received fatal alert: CertificateRequired",
        "received fatal alert CertificateRequired: the server requires a client certificate (an endpoint's --client-certificate)",
    ),
    (
        "received fatal alert: BadCertificate",
        "received fatal alert BadCertificate: the server requires a client certificate that it trusts (an endpoint's --client-certificate)",
    ),
    (
        "received fatal alert: CertificateUnknown",
        "received fatal alert CertificateUnknown: the server does not trust the client certificate (an endpoint's --client-certificate)",
    ),
    (
        "received fatal alert: UnknownCA",
        "received fatal alert UnknownCA: the server does not trust the client certificate (an endpoint's --client-certificate)",
    ),
    (
        "received fatal alert: HandshakeFailure",
        "received fatal alert HandshakeFailure: the server may require other ciphers, or a client certificate (an endpoint's --client-certificate)",
    ),
    (
        "received corrupt message of type InvalidContentType",
        "the server does not speak TLS: check the URL's scheme and port",
    ),
    (
        "tls handshake eof",
        "the server closed the connection during the TLS handshake: check that this port speaks TLS",
    ),
];

/// The causes that the messages of rustls and hyper reveal. The first match applies.
const LIBRARY_CAUSES: &[(&str, Cause)] = &[
    ("not valid for name", Cause::CertificateName),
    ("NotValidForName", Cause::CertificateName),
    ("certificate expired", Cause::CertificateValidity),
    ("certificate not valid yet", Cause::CertificateValidity),
    ("invalid peer certificate", Cause::UntrustedCertificate),
    ("fatal alert: CertificateRequired", Cause::ClientCertificate),
    ("fatal alert: BadCertificate", Cause::ClientCertificate),
    ("fatal alert: CertificateUnknown", Cause::ClientCertificate),
    ("fatal alert: UnknownCA", Cause::ClientCertificate),
    ("fatal alert: HandshakeFailure", Cause::ClientCertificate),
    ("fatal alert", Cause::TlsHandshake),
    ("message of type InvalidContentType", Cause::TlsHandshake),
    ("tls handshake eof", Cause::TlsHandshake),
    (
        "connection closed before message completed",
        Cause::ClosedWithoutResponse,
    ),
];

/// Formats an error and its sources, and explains the errors of TLS.
pub(crate) fn describe(error: &(dyn Error + 'static)) -> String {
    TLS_ERRORS
        .into_iter()
        .fold(join_sources(error), |text, (message, explanation)| {
            text.replace(message, explanation)
        })
}

/// Formats an error and its sources, omitting repeated messages.
fn join_sources(error: &(dyn Error + 'static)) -> String {
    let causes = std::iter::successors(error.source(), |cause| (*cause).source());
    causes
        .map(ToString::to_string)
        .fold(error.to_string(), |text, cause| {
            if text.contains(&cause) {
                text
            } else {
                format!("{text}: {cause}")
            }
        })
}

/// Classifies a library's error. That of an HTTP client may have the dialer's error among its sources.
pub(crate) fn cause_of(error: &(dyn Error + 'static)) -> Option<Cause> {
    std::iter::successors(Some(error), |source| (*source).source())
        .find_map(|source| source.downcast_ref::<SinkError>()?.cause)
        .or_else(|| Cause::find(&join_sources(error), LIBRARY_CAUSES))
}

pub(crate) fn transient(error: impl Error + 'static) -> SinkError {
    SinkError::new(FailureKind::Transient, describe(&error)).with_cause(cause_of(&error))
}

/// The deadline for a server's response to one batch.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Deadline(Instant);

impl Deadline {
    pub(crate) fn start() -> Self {
        Self(Instant::now() + RESPONSE_TIMEOUT)
    }

    /// Awaits `work` until the deadline. A result that is ready is returned even after the deadline.
    pub(crate) async fn run<T>(
        self,
        work: impl Future<Output = Result<T, SinkError>>,
    ) -> Result<T, SinkError> {
        let timed_out = |_| {
            SinkError::new(
                FailureKind::Timeout,
                format!("no answer within {RESPONSE_TIMEOUT:?}"),
            )
        };
        timeout_at(self.0, work).await.map_err(timed_out)?
    }
}

#[cfg(test)]
mod tests {
    use rustls::Error::{AlertReceived, InvalidCertificate};
    use rustls::{AlertDescription, CertificateError};

    use super::*;

    #[test]
    fn the_errors_of_rustls_are_classified() {
        let certificate = |error| transient(InvalidCertificate(error)).cause;
        let alert = |description| transient(AlertReceived(description)).cause;
        assert_eq!(
            certificate(CertificateError::NotValidForName),
            Some(Cause::CertificateName)
        );
        assert_eq!(
            certificate(CertificateError::UnknownIssuer),
            Some(Cause::UntrustedCertificate)
        );
        assert_eq!(
            alert(AlertDescription::CertificateRequired),
            Some(Cause::ClientCertificate)
        );
        assert_eq!(
            alert(AlertDescription::ProtocolVersion),
            Some(Cause::TlsHandshake)
        );
    }
}
