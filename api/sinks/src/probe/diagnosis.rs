//! Finds the settings that a failure points to.

use roost_actors::sink::{Cause, Destination, SinkError, Step};
use roost_model::routing::{Endpoint, EndpointType, FailureKind};

/// The likely cause of a failure.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Diagnosis {
    pub(super) step: Step,
    /// The endpoint's fields that may be wrong.
    pub(super) settings: Vec<&'static str>,
    /// Empty if the failure's own text says enough.
    pub(super) advice: &'static str,
}

/// The part of the set-up that is wrong. Which fields hold it depends on the endpoint.
#[derive(Clone, Copy)]
enum Suspect {
    Address,
    Credentials,
    Target,
    Fields(&'static [&'static str]),
    /// The endpoint's settings are right, and its server must be changed.
    Server,
}

const GRANT: &str = "grant this right on the server, or use other credentials";

/// Returns the step that a cause belongs to, its suspect and its advice.
fn explain(cause: Cause) -> (Step, Suspect, &'static str) {
    use Suspect::{Address, Fields, Server, Target};
    match cause {
        Cause::DeniedNetwork => (Step::Address, Address, ""),
        Cause::Unreachable => (
            Step::Address,
            Address,
            "every node must be able to reach this address",
        ),
        Cause::CertificateName => (
            Step::Tls,
            Address,
            "use a name that is in the server's certificate",
        ),
        Cause::CertificateValidity => (Step::Tls, Server, "renew the server's certificate"),
        Cause::UntrustedCertificate => (
            Step::Tls,
            Fields(&["caCertificate"]),
            "give the CA that signed the server's certificate, or that certificate itself",
        ),
        Cause::ClientCertificate => (Step::Tls, Fields(&["clientCertificate", "clientKey"]), ""),
        Cause::TlsHandshake => (Step::Tls, Address, ""),
        Cause::HttpsRequired => (Step::Tls, Address, "use https://"),
        Cause::ClosedWithoutResponse => (
            Step::Address,
            Address,
            "if the port expects TLS, use https://",
        ),
        Cause::WrongRegion => (Step::Target, Fields(&["region"]), ""),
        Cause::UnknownNamespace => (Step::Target, Address, ""),
        Cause::WrongColumns => (
            Step::Target,
            Target,
            "the table needs the columns for messages, or with readings those for readings (see docs/guides/endpoints.md), and defaults for any others",
        ),
        Cause::ReadOnlyReplica => (Step::Right, Address, "use the primary server"),
        Cause::NotADirectory => (Step::Target, Address, "a part of this path is a file"),
        Cause::FolderOfAnotherHub | Cause::ForbiddenSubject => (Step::Right, Server, ""),
        Cause::ReadOnlyFolder => (
            Step::Right,
            Server,
            "let the node's user write to routing.folder; its systemd unit needs ReadWritePaths=",
        ),
        Cause::UnusableFolder => (
            Step::Target,
            Server,
            "the node's routing.folder must be an existing folder with free space",
        ),
        Cause::ForbiddenTopic => (Step::Right, Target, GRANT),
        Cause::MissingRight => (Step::Right, Server, GRANT),
    }
}

impl Diagnosis {
    /// Diagnoses a failure that occurred during `step`.
    pub(super) fn of(failure: &SinkError, step: Step, destination: &Destination) -> Self {
        let (step, suspect, advice) = match (failure.cause, failure.kind, step) {
            (Some(cause), ..) => explain(cause),
            (None, FailureKind::Unauthorized, _) => (Step::Login, Suspect::Credentials, ""),
            (None, FailureKind::NotFound, _) => (Step::Target, Suspect::Target, ""),
            (None, FailureKind::Throttled, _) | (None, _, Step::Message) => {
                (step, Suspect::Server, "")
            }
            (None, ..) => (step, Suspect::Address, ""),
        };
        let endpoint = &destination.endpoint;
        let settings = match suspect {
            Suspect::Address => vec![address_field(endpoint)],
            Suspect::Credentials => credential_fields(destination),
            Suspect::Target => vec![target_field(destination)],
            Suspect::Fields(fields) => fields.to_vec(),
            Suspect::Server => Vec::new(),
        };
        Self {
            step,
            settings,
            advice,
        }
    }
}

fn address_field(endpoint: &Endpoint) -> &'static str {
    let url = endpoint.url.as_deref().unwrap_or_default();
    if endpoint.connection_string.is_some() {
        "connectionString"
    } else if url.starts_with("s3:") || url.starts_with("gs:") {
        "serviceUrl"
    } else {
        "url"
    }
}

fn target_field(destination: &Destination) -> &'static str {
    use EndpointType::*;
    match destination.kind {
        Alertmanager | Chat | Http | Influxdb | Objects => "url",
        Mail => "to",
        Kafka | Mqtt => "topic",
        Postgresql => "table",
        Amqp => "address",
        Nats => "subject",
        StorageContainers => "containerName",
        EventHubs | ServiceBusQueues | ServiceBusTopics => "entityPath",
    }
}

/// Returns the credentials that the endpoint has, or the usual ones of its kind if it has none.
fn credential_fields(destination: &Destination) -> Vec<&'static str> {
    let endpoint = &destination.endpoint;
    let fields = [
        ("connectionString", endpoint.connection_string.is_some()),
        ("username", endpoint.username.is_some()),
        ("password", endpoint.username.is_some()),
        ("token", endpoint.token.is_some()),
        ("credentials", endpoint.credentials.is_some()),
        ("signingKey", endpoint.signing_key.is_some()),
        ("headers", endpoint.headers.is_some()),
    ];
    let given = fields.into_iter().filter(|(_, is_given)| *is_given);
    let given = Vec::from_iter(given.map(|(field, _)| field));
    match destination.kind {
        _ if !given.is_empty() => given,
        EndpointType::Chat => vec!["url"],
        EndpointType::Alertmanager | EndpointType::Http | EndpointType::Influxdb => {
            vec!["token", "username", "password"]
        }
        _ => vec!["username", "password"],
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::destination;

    #[test]
    fn the_cause_decides_the_diagnosis_whatever_the_text() {
        let to = destination(EndpointType::Mqtt, serde_json::json!({}));
        let failure = SinkError::new(FailureKind::Unauthorized, "cannot connect to it");
        assert_eq!(
            Diagnosis::of(&failure, Step::Message, &to).step,
            Step::Login
        );
        let failure = failure.with_cause(Cause::ForbiddenTopic);
        let expected = Diagnosis {
            step: Step::Right,
            settings: vec!["topic"],
            advice: GRANT,
        };
        assert_eq!(Diagnosis::of(&failure, Step::Message, &to), expected);
    }
}
