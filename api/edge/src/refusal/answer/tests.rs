//! Compares the table with what the device SDKs retry, according to their sources.

use super::condition::*;
use super::*;

/// The answers after which an SDK tries again by itself, and keeps its subscriptions.
struct Sdk {
    name: &'static str,
    /// `None` if the SDK has no AMQP.
    amqp: Option<Amqp>,
    connack: &'static [u8],
    /// Over MQTT, which all of them have.
    twin_statuses: &'static [u16],
    https_statuses: &'static [u16],
}

struct Amqp {
    token_statuses: &'static [u16],
    attach: &'static [&'static str],
    detach: &'static [&'static str],
    outcome: &'static [&'static str],
}

const SDKS: [Sdk; 5] = [
    // azure-iot-sdk-csharp 1.42: `AmqpIotErrorAdapter.cs`, `AmqpIotExceptionAdapter.cs`, `ExceptionHandlingHelper.cs`.
    Sdk {
        name: "C#",
        amqp: Some(Amqp {
            token_statuses: &[403],
            attach: &[DETACH_FORCED, INTERNAL_ERROR, STOLEN],
            detach: &[DETACH_FORCED, INTERNAL_ERROR, STOLEN],
            outcome: &[TIMEOUT, THROTTLED],
        }),
        connack: &[3],
        twin_statuses: &[429],
        https_statuses: &[403, 429, 500, 503],
    },
    // azure-iot-sdk-java 2.5: `AmqpsExceptionTranslator.java`, `IotHubStatusCode.java`, `AmqpsIotHubConnection.java`.
    // It retries some refused tokens and attaches, but forgets its subscriptions.
    Sdk {
        name: "Java",
        amqp: Some(Amqp {
            token_statuses: &[],
            attach: &[],
            detach: &[DETACH_FORCED, INTERNAL_ERROR, STOLEN, THROTTLED, TIMEOUT],
            outcome: &[DETACH_FORCED, INTERNAL_ERROR, STOLEN, THROTTLED, TIMEOUT],
        }),
        connack: &[3, 5],
        twin_statuses: &[],
        https_statuses: &[429, 500, 503],
    },
    // azure-iot-sdk-node 1.18: `amqp_common_errors.ts`, `retry_error_filter.ts`, `amqp_cbs.ts`, `http_errors.ts`.
    Sdk {
        name: "Node.js",
        amqp: Some(Amqp {
            token_statuses: &[],
            attach: &[DETACH_FORCED, INTERNAL_ERROR, THROTTLED, TIMEOUT],
            detach: &[DETACH_FORCED, INTERNAL_ERROR, THROTTLED, TIMEOUT],
            outcome: &[DETACH_FORCED, INTERNAL_ERROR, THROTTLED, TIMEOUT],
        }),
        connack: &[1, 2, 3, 4, 5],
        twin_statuses: &[],
        https_statuses: &[500, 503],
    },
    // azure-iot-sdk-python 2.14: `pipeline_stages_base.py`, `mqtt_transport.py`. It uses HTTPS only for uploads.
    Sdk {
        name: "Python",
        amqp: None,
        connack: &[3],
        twin_statuses: &[],
        https_statuses: &[],
    },
    // azure-iot-sdk-c: `iothubtransport_amqp_common.c`, `iothubtransport_mqtt_common.c`, `iothubtransporthttp.c`. It
    // restarts the device after any refused token or link, and fails a rejected message.
    Sdk {
        name: "C",
        amqp: Some(Amqp {
            token_statuses: &[401, 403, 404, 429, 500, 503],
            attach: &[DETACH_FORCED, INTERNAL_ERROR, NOT_FOUND, THROTTLED, TIMEOUT],
            detach: &[DETACH_FORCED, INTERNAL_ERROR, NOT_FOUND, THROTTLED, TIMEOUT],
            outcome: &[],
        }),
        connack: &[3, 5],
        twin_statuses: &[],
        https_statuses: &[401, 403, 404, 429, 500, 503],
    },
];

const UNAVAILABLE: (Cause, ErrorCode) = (Cause::Unavailable, ErrorCode::ServiceUnavailable);
const THROTTLING: (Cause, ErrorCode) = (Cause::Throttled, ErrorCode::ThrottlingException);
const CONNECTIONS: (Cause, ErrorCode) = (Cause::ConnectionLimit, ErrorCode::ThrottlingException);
const FAULT: (Cause, ErrorCode) = (Cause::Fault, ErrorCode::ServerError);

impl Sdk {
    /// Returns whether the SDK carries on after `answer`, or `None` if it never gets to `place`.
    fn retries(&self, place: Place, answer: Answer) -> Option<bool> {
        let amqp = self.amqp.as_ref();
        Some(match (place, answer) {
            (_, Answer::Wait) => true,
            (Place::PutToken, Answer::Status(status)) => amqp?.token_statuses.contains(&status),
            (Place::DeviceAttach, Answer::Condition(it)) => amqp?.attach.contains(&it),
            (Place::DeviceAttach, Answer::DetachLater(it))
            | (Place::DeviceDetach, Answer::Condition(it)) => amqp?.detach.contains(&it),
            (Place::Outcome, Answer::Condition(it)) => amqp?.outcome.contains(&it),
            (Place::TwinRequest, Answer::Status(status)) => self.twin_statuses.contains(&status),
            (Place::MqttConnect, Answer::Connack(code)) => self.connack.contains(&code),
            (Place::DeviceRequest, Answer::Status(status)) => self.https_statuses.contains(&status),
            _ => panic!("{answer:?} cannot be sent at {place:?}"),
        })
    }
}

/// Returns the SDKs that do, or do not, retry the table's answer.
fn sdks(retry: bool, (cause, code): (Cause, ErrorCode), place: Place) -> Vec<&'static str> {
    let answer = cause.answer(code, place);
    let matching = SDKS
        .iter()
        .filter(|sdk| sdk.retries(place, answer) == Some(retry));
    matching.map(|sdk| sdk.name).collect()
}

#[test]
fn no_sdk_stays_disconnected_after_a_transient_state() {
    for state in [UNAVAILABLE, THROTTLING, CONNECTIONS, FAULT] {
        for place in [Place::PutToken, Place::DeviceDetach, Place::MqttConnect] {
            assert_eq!(sdks(false, state, place), [""; 0], "{state:?} at {place:?}");
        }
    }
    for state in [UNAVAILABLE, THROTTLING] {
        assert_eq!(sdks(false, state, Place::DeviceAttach), [""; 0]);
    }
    // These may last, and concern one device of a connection. Java reconnects, but must subscribe again.
    for state in [CONNECTIONS, FAULT] {
        assert_eq!(sdks(false, state, Place::DeviceAttach), ["Java"]);
    }
}

/// A failed call reaches the application, which can repeat it.
#[test]
fn a_transient_state_fails_a_call_only_where_the_sdk_retries_no_fitting_answer() {
    for (state, place, failing) in [
        (UNAVAILABLE, Place::TwinRequest, &[][..]),
        (UNAVAILABLE, Place::Outcome, &["C"]),
        (UNAVAILABLE, Place::DeviceRequest, &["Python"]),
        (THROTTLING, Place::Outcome, &["C"]),
        (THROTTLING, Place::DeviceRequest, &["Node.js", "Python"]),
        (
            THROTTLING,
            Place::TwinRequest,
            &["Java", "Node.js", "Python", "C"],
        ),
    ] {
        assert_eq!(sdks(false, state, place), failing, "{state:?} at {place:?}");
    }
}

/// The C SDK retries everything.
#[test]
fn only_the_c_sdk_retries_for_a_disabled_device() {
    let disabled = (Cause::Disabled, ErrorCode::DeviceDisabled);
    let child = (Cause::DisabledChild, ErrorCode::DeviceDisabled);
    assert_eq!(sdks(true, disabled, Place::DeviceAttach), ["C"]);
    assert_eq!(sdks(true, disabled, Place::DeviceRequest), ["C"]);
    assert_eq!(sdks(true, child, Place::PutToken), ["C"]);
    let token = |(cause, code): (Cause, ErrorCode)| cause.answer(code, Place::PutToken);
    assert_eq!(token(disabled), Answer::Status(200));
    assert_eq!(token(child), Answer::Status(401));
}

#[test]
fn a_permanent_state_never_waits() {
    for &code in ErrorCode::ALL {
        let cause = Cause::of(code);
        for place in [Place::PutToken, Place::DeviceAttach, Place::TwinRequest] {
            let waits = cause.answer(code, place) == Answer::Wait;
            assert!(!waits || cause.is_transient(), "{code} at {place:?}");
        }
        assert!(!cause.is_transient() || code.is_transient(), "{code}");
    }
}

#[test]
fn error_codes_map_to_the_conditions_that_sdks_expect() {
    use ErrorCode::*;
    for (code, expected) in [
        (DeviceNotFound, "amqp:not-found"),
        (PartitionNotFound, "amqp:not-found"),
        (IotHubUnauthorized, "amqp:unauthorized-access"),
        (DeviceDisabled, "amqp:unauthorized-access"),
        (
            DeviceMaximumQueueDepthExceeded,
            "amqp:resource-limit-exceeded",
        ),
        (MessageTooLarge, "amqp:link:message-size-exceeded"),
        (ArgumentInvalid, "com.microsoft:argument-error"),
        (
            ThrottlingException,
            "com.microsoft:device-container-throttled",
        ),
        (
            ConnectionForcefullyClosedOnNewConnection,
            "amqp:link:stolen",
        ),
        (ServiceUnavailable, "com.microsoft:timeout"),
    ] {
        assert_eq!(Cause::of(code).condition(), expected);
    }
}
