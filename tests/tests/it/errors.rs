//! Maps each error code to the test that receives it, or to the reason why no client can.

mod links;
mod names;
mod trouble;

use roost_model::ErrorCode;

use crate::house::source::{Halves, names};
use crate::house::tree;

/// How an error code reaches clients, if at all.
#[derive(Debug, Clone, Copy)]
enum Fate {
    /// A real client receives it in this test file, relative to `tests/tests`.
    Told(&'static str),
    /// Clients get it only as a code of their own protocol.
    Translated(&'static str),
    /// The product never returns it.
    Never(&'static str),
    /// Caused only by corruption or an internal bug, which no client can trigger.
    Inside(&'static str),
}
use Fate::{Inside, Never, Told, Translated};

fn fate(code: ErrorCode) -> Fate {
    match code {
        ErrorCode::InvalidProtocolVersion => Never(
            "any api-version is the present one, and MQTT answers another level with CONNACK 1",
        ),
        ErrorCode::InvalidOperation => Told("it/security/policies.rs"),
        ErrorCode::ArgumentInvalid => Told("it/limits/identities.rs"),
        ErrorCode::ArgumentNull => Told("it/http/refused.rs"),
        ErrorCode::IotHubFormatError => Translated("plain MQTT refuses the client id in CONNACK"),
        ErrorCode::InvalidSchemaVersion => Never("import lines have no version"),
        ErrorCode::DeviceDefinedMultipleTimes => Told("it/registry/bulk.rs"),
        ErrorCode::DeserializationError => Told("it/http/refused.rs"),
        ErrorCode::BulkRegistryOperationFailure => Told("it/registry/bulk.rs"),
        ErrorCode::DefaultStorageEndpointNotConfigured => {
            Inside("actors that were started without a folder of files")
        }
        ErrorCode::InvalidFileUploadCorrelationId
        | ErrorCode::DeviceMaximumActiveFileUploadLimitExceeded => Told("it/files/refused.rs"),
        ErrorCode::ExpiredFileUploadCorrelationId => Told("it/files/limits.rs"),
        ErrorCode::RequestCanceled => Never("who cancels a request does not read the answer"),
        ErrorCode::EtagDoesNotMatch => Never("412001 is what clients know it as"),
        ErrorCode::RequestTimedOut => Told("it/limits/timeouts.rs"),
        ErrorCode::NullMessage => Never("a message without a body is a message"),
        ErrorCode::ConnectionForcefullyClosedOnNewConnection => Told("it/errors/links.rs"),
        ErrorCode::InvalidDeviceScope => Told("it/registry/scopes.rs"),
        ErrorCode::InvalidPolicyKey => Told("it/registry/keys.rs"),
        ErrorCode::BulkRegenerateDeviceKeyOperationFailure => Told("it/registry/keys.rs"),
        ErrorCode::CannotRegisterModuleToModule => Never("no path names a module of a module"),
        ErrorCode::IotHubNotFound => Told("it/errors/names.rs"),
        ErrorCode::IotHubUnauthorizedAccess => Told("it/c2d/refused.rs"),
        ErrorCode::IotHubUnauthorized => Told("it/c2d/refused.rs"),
        ErrorCode::IotHubSuspended => Never("nobody pays for this hub"),
        ErrorCode::IotHubQuotaExceeded => Told("it/limits/groups.rs"),
        ErrorCode::JobQuotaExceeded
        | ErrorCode::JobNotFound
        | ErrorCode::JobAlreadyExists
        | ErrorCode::ThrottlingMaxActiveJobCountExceeded => Told("it/jobs/refused.rs"),
        ErrorCode::DeviceMaximumQueueDepthExceeded => Told("it/limits/queues.rs"),
        ErrorCode::IotHubMaxCbsTokenExceeded => Told("it/limits/timeouts.rs"),
        ErrorCode::InvalidMessageExpiryTime => Told("it/c2d/limits.rs"),
        ErrorCode::OperationNotAvailableInCurrentTier => Told("it/errors/links.rs"),
        ErrorCode::DeviceDisabled => Told("it/c2d/refused.rs"),
        ErrorCode::DeviceMaximumInFlightMethodsExceeded => Told("it/mqtt/methods.rs"),
        ErrorCode::DeviceNotFound => Told("it/http/refused.rs"),
        ErrorCode::AmqpAddressNotFound => Told("it/errors/links.rs"),
        ErrorCode::CertificateNotFound => Told("it/security/authorities.rs"),
        ErrorCode::ModuleNotFound => Told("it/limits/identities.rs"),
        ErrorCode::DeviceNotOnline => Told("it/limits/methods.rs"),
        ErrorCode::DeviceConnectionClosedRemotely => {
            Never("a method whose device goes away meanwhile is 504101: it may have been done")
        }
        ErrorCode::ConfigurationNotFound | ErrorCode::ConfigurationAlreadyExists => {
            Told("it/jobs/refused.rs")
        }
        ErrorCode::CustomAllocationFailed
        | ErrorCode::CustomAllocationIotHubNotSpecified
        | ErrorCode::CustomAllocationUnauthorizedAccess => Told("python/provisioning_hubs.py"),
        ErrorCode::EnrollmentNotFound => Told("python/provisioning_rules.py"),
        ErrorCode::GenericNotFound => Told("it/security/policies.rs"),
        ErrorCode::GenericConflict => Told("it/hubs/commands.rs"),
        ErrorCode::DeviceAlreadyExists => Told("it/http/refused.rs"),
        ErrorCode::LinkCreationConflict => Told("it/errors/links.rs"),
        ErrorCode::ModuleAlreadyExistsOnDevice => Told("it/limits/identities.rs"),
        ErrorCode::PreconditionFailed => Told("it/http/refused.rs"),
        ErrorCode::DeviceMessageLockLost => Told("it/c2d/refused.rs"),
        ErrorCode::MessageTooLarge => Told("it/limits/telemetry.rs"),
        ErrorCode::TooManyDevices => Told("it/limits/registry.rs"),
        ErrorCode::TooManyModulesOnDevice => Told("it/limits/identities.rs"),
        ErrorCode::GenericUnsupportedMediaType => Told("it/registry/transfer.rs"),
        ErrorCode::ThrottlingException => Told("it/hubs/streams.rs"),
        ErrorCode::DeviceThrottlingLimitExceeded => Told("it/monitor/throttling.rs"),
        ErrorCode::GenericTooManyRequests
        | ErrorCode::ThrottleBacklogLimitExceeded
        | ErrorCode::ThrottlingBacklogTimeout
        | ErrorCode::ReceiveLinkOpensThrottled => {
            Never("429001 and 429005 stand for every rate limit")
        }
        ErrorCode::ClientClosedRequest => Never("who has left does not read the answer"),
        ErrorCode::ServerError => Inside("damaged rows, answers of another kind than asked for"),
        ErrorCode::GenericTimeout => {
            Never("503001 when a partition cannot answer, 504101 when a device does not")
        }
        ErrorCode::GenericBadGateway => Told("it/limits/methods.rs"),
        ErrorCode::ServiceUnavailable => Told("it/errors/trouble.rs"),
        ErrorCode::PartitionNotFound => Told("it/errors/links.rs"),
        ErrorCode::ServerBusy => Told("it/errors/trouble.rs"),
        ErrorCode::IotHubRestoring => Never("a hub that restores is not reachable yet"),
        ErrorCode::GatewayTimeout => Told("it/mqtt/methods.rs"),
    }
}

#[test]
fn every_error_code_is_tested_or_never_returned() {
    let product = product();
    let mut wrong = Vec::new();
    for &code in ErrorCode::ALL {
        let name = code.name();
        let is_used = product.iter().any(|text| uses(text, name));
        match fate(code) {
            Told(file) => {
                let path = tree::root().join("tests/tests").join(file);
                let text = std::fs::read_to_string(&path).unwrap_or_default();
                let digits = code.number() % 1000;
                let number = code.number() / 1000;
                let written = format!("{number}_{digits:03}");
                if !names(&text, name)
                    && !text.contains(&written)
                    && !text.contains(&code.number().to_string())
                {
                    wrong.push(format!("{file} knows nothing of {code}"));
                }
                if !is_used {
                    wrong.push(format!("{code} is told and nothing answers it"));
                }
            }
            Inside(why) | Translated(why) if !is_used => {
                wrong.push(format!("nothing answers {code}, and here it says: {why}"));
            }
            Never(why) if is_used => {
                wrong.push(format!("{code} is answered, and here it says: {why}"));
            }
            Inside(_) | Translated(_) | Never(_) => {}
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

/// Returns the product's sources, except the file that lists the codes.
fn product() -> Vec<String> {
    let halves = Halves::all().into_iter();
    let product = halves.filter(|halves| !halves.path.ends_with("model/src/error_code.rs"));
    product.map(|halves| halves.product).collect()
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
