//! Maps each error code to the test that receives it, or to the reason why no client can.

mod links;
mod names;
mod trouble;

use roost_model::ErrorCode;

use crate::house::source::{SplitSource, names};
use crate::house::tree;

/// How an error code reaches clients, if at all.
#[derive(Debug, Clone, Copy)]
enum Coverage {
    /// A real client receives it in this test file, relative to `tests/tests`.
    TestedIn(&'static str),
    /// Clients get it only as a code of their own protocol.
    Translated(&'static str),
    /// The product never returns it.
    Never(&'static str),
    /// Caused only by corruption or an internal bug, which no client can trigger.
    Internal(&'static str),
}
use Coverage::{Internal, Never, TestedIn, Translated};

fn coverage(code: ErrorCode) -> Coverage {
    match code {
        ErrorCode::InvalidProtocolVersion => Never(
            "every api-version is treated as the current one, and MQTT answers another level with CONNACK 1",
        ),
        ErrorCode::InvalidOperation => TestedIn("it/security/policies.rs"),
        ErrorCode::ArgumentInvalid => TestedIn("it/limits/identities.rs"),
        ErrorCode::ArgumentNull => TestedIn("it/http/refused.rs"),
        ErrorCode::IotHubFormatError => Translated("plain MQTT refuses the client id in CONNACK"),
        ErrorCode::InvalidSchemaVersion => Never("import lines have no version"),
        ErrorCode::DeviceDefinedMultipleTimes => TestedIn("it/registry/bulk.rs"),
        ErrorCode::DeserializationError => TestedIn("it/http/refused.rs"),
        ErrorCode::BulkRegistryOperationFailure => TestedIn("it/registry/bulk.rs"),
        ErrorCode::DefaultStorageEndpointNotConfigured => {
            Internal("actors that were started without a folder of files")
        }
        ErrorCode::InvalidFileUploadCorrelationId
        | ErrorCode::DeviceMaximumActiveFileUploadLimitExceeded => TestedIn("it/files/refused.rs"),
        ErrorCode::ExpiredFileUploadCorrelationId => TestedIn("it/files/limits.rs"),
        ErrorCode::RequestCanceled => Never("a client that cancels reads no response"),
        ErrorCode::EtagDoesNotMatch => Never("clients expect 412001 instead"),
        ErrorCode::RequestTimedOut => TestedIn("it/limits/timeouts.rs"),
        ErrorCode::NullMessage => Never("a message without a body is valid"),
        ErrorCode::ConnectionForcefullyClosedOnNewConnection => TestedIn("it/errors/links.rs"),
        ErrorCode::InvalidDeviceScope => TestedIn("it/registry/scopes.rs"),
        ErrorCode::InvalidPolicyKey => TestedIn("it/registry/keys.rs"),
        ErrorCode::BulkRegenerateDeviceKeyOperationFailure => TestedIn("it/registry/keys.rs"),
        ErrorCode::CannotRegisterModuleToModule => Never("no path names a module of a module"),
        ErrorCode::IotHubNotFound => TestedIn("it/errors/names.rs"),
        ErrorCode::IotHubUnauthorizedAccess => TestedIn("it/c2d/refused.rs"),
        ErrorCode::IotHubUnauthorized => TestedIn("it/c2d/refused.rs"),
        ErrorCode::IotHubSuspended => Never("there is no billing"),
        ErrorCode::IotHubQuotaExceeded => TestedIn("it/limits/groups.rs"),
        ErrorCode::JobQuotaExceeded
        | ErrorCode::JobNotFound
        | ErrorCode::JobAlreadyExists
        | ErrorCode::ThrottlingMaxActiveJobCountExceeded => TestedIn("it/jobs/refused.rs"),
        ErrorCode::DeviceMaximumQueueDepthExceeded => TestedIn("it/limits/queues.rs"),
        ErrorCode::IotHubMaxCbsTokenExceeded => TestedIn("it/limits/timeouts.rs"),
        ErrorCode::InvalidMessageExpiryTime => TestedIn("it/c2d/limits.rs"),
        ErrorCode::OperationNotAvailableInCurrentTier => TestedIn("it/errors/links.rs"),
        ErrorCode::DeviceDisabled => TestedIn("it/c2d/refused.rs"),
        ErrorCode::DeviceMaximumInFlightMethodsExceeded => TestedIn("it/mqtt/methods.rs"),
        ErrorCode::DeviceNotFound => TestedIn("it/http/refused.rs"),
        ErrorCode::AmqpAddressNotFound => TestedIn("it/errors/links.rs"),
        ErrorCode::CertificateNotFound => TestedIn("it/security/authorities.rs"),
        ErrorCode::ModuleNotFound => TestedIn("it/limits/identities.rs"),
        ErrorCode::DeviceNotOnline => TestedIn("it/limits/methods.rs"),
        ErrorCode::DeviceConnectionClosedRemotely => {
            Never("a disconnect during a method call returns 504101: the method may have run")
        }
        ErrorCode::ConfigurationNotFound | ErrorCode::ConfigurationAlreadyExists => {
            TestedIn("it/jobs/refused.rs")
        }
        ErrorCode::CustomAllocationFailed
        | ErrorCode::CustomAllocationIotHubNotSpecified
        | ErrorCode::CustomAllocationUnauthorizedAccess => TestedIn("python/provisioning_hubs.py"),
        ErrorCode::EnrollmentNotFound => TestedIn("python/provisioning_rules.py"),
        ErrorCode::GenericNotFound => TestedIn("it/security/policies.rs"),
        ErrorCode::GenericConflict => TestedIn("it/hubs/commands.rs"),
        ErrorCode::DeviceAlreadyExists => TestedIn("it/http/refused.rs"),
        ErrorCode::LinkCreationConflict => TestedIn("it/errors/links.rs"),
        ErrorCode::ModuleAlreadyExistsOnDevice => TestedIn("it/limits/identities.rs"),
        ErrorCode::PreconditionFailed => TestedIn("it/http/refused.rs"),
        ErrorCode::DeviceMessageLockLost => TestedIn("it/c2d/refused.rs"),
        ErrorCode::MessageTooLarge => TestedIn("it/limits/telemetry.rs"),
        ErrorCode::TooManyDevices => TestedIn("it/limits/registry.rs"),
        ErrorCode::TooManyModulesOnDevice => TestedIn("it/limits/identities.rs"),
        ErrorCode::GenericUnsupportedMediaType => TestedIn("it/registry/transfer.rs"),
        ErrorCode::ThrottlingException => TestedIn("it/hubs/streams.rs"),
        ErrorCode::DeviceThrottlingLimitExceeded => TestedIn("it/monitor/throttling.rs"),
        ErrorCode::ThrottleBacklogLimitExceeded => TestedIn("python/issued_certificates.py"),
        ErrorCode::GenericTooManyRequests
        | ErrorCode::ThrottlingBacklogTimeout
        | ErrorCode::ReceiveLinkOpensThrottled => {
            Never("429001 and 429005 stand for every rate limit")
        }
        ErrorCode::ClientClosedRequest => Never("a disconnected client reads no response"),
        ErrorCode::ServerError => Internal("corrupt rows, responses of an unexpected type"),
        ErrorCode::GenericTimeout => {
            Never("503001 when a partition cannot answer, 504101 when a device does not")
        }
        ErrorCode::GenericBadGateway => TestedIn("it/limits/methods.rs"),
        ErrorCode::ServiceUnavailable => TestedIn("it/errors/trouble.rs"),
        ErrorCode::PartitionNotFound => TestedIn("it/errors/links.rs"),
        ErrorCode::ServerBusy => TestedIn("it/errors/trouble.rs"),
        ErrorCode::IotHubRestoring => Never("a hub that restores is not reachable yet"),
        ErrorCode::GatewayTimeout => TestedIn("it/mqtt/methods.rs"),
    }
}

#[test]
fn every_error_code_is_tested_or_never_returned() {
    let product = product();
    let mut wrong = Vec::new();
    for &code in ErrorCode::ALL {
        let name = code.name();
        let is_used = product.iter().any(|text| uses(text, name));
        match coverage(code) {
            TestedIn(file) => {
                let path = tree::root().join("tests/tests").join(file);
                let text = std::fs::read_to_string(&path).unwrap_or_default();
                let digits = code.number() % 1000;
                let number = code.number() / 1000;
                let written = format!("{number}_{digits:03}");
                if !names(&text, name)
                    && !text.contains(&written)
                    && !text.contains(&code.number().to_string())
                {
                    wrong.push(format!("{file} does not mention {code}"));
                }
                if !is_used {
                    wrong.push(format!("{code} is listed as tested, but never returned"));
                }
            }
            Internal(cause) | Translated(cause) if !is_used => {
                wrong.push(format!(
                    "{code} is never returned, but is listed as: {cause}"
                ));
            }
            Never(cause) if is_used => {
                wrong.push(format!(
                    "{code} is returned, but is listed as unused: {cause}"
                ));
            }
            Internal(_) | Translated(_) | Never(_) => {}
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

/// Returns the product's sources, except the file that lists the codes.
fn product() -> Vec<String> {
    let sources = SplitSource::all().into_iter();
    let product = sources.filter(|sources| !sources.path.ends_with("model/src/error_code.rs"));
    product.map(|sources| sources.product).collect()
}

/// Whether the code is named: by itself, or in a list of imports.
fn uses(text: &str, name: &str) -> bool {
    text.match_indices("ErrorCode::").any(|(at, prefix)| {
        let rest = &text[at + prefix.len()..];
        match rest.strip_prefix('{') {
            Some(list) => list
                .split_once('}')
                .is_some_and(|(list, _)| names(list, name)),
            None => {
                let word = rest.split(|char: char| !char.is_alphanumeric()).next();
                word == Some(name)
            }
        }
    })
}
