//! Exceptions for devices and back ends on AMQP.

use crate::refusal::Refusal;
use crate::refusal::answer::condition;

/// The SDK of an AMQP connection.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum AmqpClient {
    /// The device SDK for C.
    CDevice,
    /// The device SDK for Java.
    JavaDevice,
    /// Version 1 of the service SDK for Java.
    JavaService1,
    /// The SDKs for C#, and IoT Edge's `edgeHub`.
    DotNet {
        /// Whether it authenticates with tokens, and not with a certificate.
        puts_tokens: bool,
    },
    /// Any other client.
    #[default]
    Other,
}

impl AmqpClient {
    /// Refines the SDK by the `type` of a token, which precedes the links.
    #[must_use]
    pub fn with_token_type(self, token_type: &str) -> AmqpClient {
        match token_type {
            "azure-devices.net:sastoken" => AmqpClient::DotNet { puts_tokens: true },
            _ => self,
        }
    }

    /// Refines the SDK by the link property `com.microsoft:client-version`.
    #[must_use]
    pub fn with_version(self, client_version: &str) -> AmqpClient {
        let is = |prefix| client_version.starts_with(prefix);
        if is("com.microsoft.azure.sdk.iot.iot-device-client/") {
            AmqpClient::JavaDevice
        } else if is("com.microsoft.azure.sdk.iot.iot-service-client/1.") {
            AmqpClient::JavaService1
        } else if is("iothubclient/") {
            AmqpClient::CDevice
        } else if is(".NET/") || is("Microsoft.Azure.Devices") {
            AmqpClient::DotNet {
                puts_tokens: self.retries_only_tokens(),
            }
        } else {
            self
        }
    }

    /// Returns whether a device must meet a transient state at its token or after its attach, but not in between.
    ///
    /// If the first attach of the C# SDK fails after its token was accepted, the SDK disposes of its source of tokens and
    /// gives up. It does retry a token that gets [`RETRY_TOKEN_STATUS`], which the other SDKs take for final.
    ///
    /// Source: azure-iot-sdk-csharp, `AmqpIotCbsTokenProvider.cs` (`Dispose`); azure-amqp, `AmqpCbsLink.cs`
    /// (`ConvertToException`).
    pub fn retries_only_tokens(self) -> bool {
        self == AmqpClient::DotNet { puts_tokens: true }
    }

    /// Returns whether each device of a connection opens by itself, so that an error fails no other.
    pub fn opens_devices_separately(self) -> bool {
        matches!(self, AmqpClient::DotNet { .. })
    }

    /// Returns whether telemetry waits for a rate limit or for disk space, instead of being rejected.
    ///
    /// The C SDK discards a rejected message, and reconnects all devices of the connection after five.
    ///
    /// Source: azure-iot-sdk-c, `iothubtransport_amqp_common.c` (`on_event_send_complete`).
    pub fn discards_rejected_events(self) -> bool {
        self == AmqpClient::CDevice
    }

    /// Returns whether the hub must end a session together with its last links.
    ///
    /// The Java SDK would end the session itself, reuse its channel at once, and take the hub's `end` for that of the new
    /// session, which breaks the connection.
    ///
    /// Source: azure-iot-sdk-java, `AmqpsSessionHandler.java` (`onLinkClosedUnexpectedly`).
    pub fn needs_end_with_detach(self) -> bool {
        self == AmqpClient::JavaDevice
    }

    /// Returns whether a transient state drops the connection, instead of detaching a device's open links.
    ///
    /// A multiplexed Java client reconnects a device once for each detached link, and the attempts disrupt each other.
    /// The C SDK never attaches its method links again. Both recover from the loss of the connection.
    ///
    /// Source: azure-iot-sdk-java, `AmqpsSessionHandler.java` (`onLinkClosedUnexpectedly`); azure-iot-sdk-c before
    /// commit `9ebe87a8d`, `iothubtransport_amqp_common.c` (`on_methods_error`).
    pub fn needs_drop_instead_of_detach(self) -> bool {
        matches!(self, AmqpClient::JavaDevice | AmqpClient::CDevice)
    }

    /// Returns whether a rejection must be left for the client to settle.
    ///
    /// If a delivery is settled before its sending thread has continued, Microsoft.Azure.Amqp takes it for one that was sent
    /// settled, and reports it as accepted.
    ///
    /// Source: azure-amqp, `AmqpLink.cs` (`SendDelivery`).
    pub fn needs_unsettled_rejections(self) -> bool {
        matches!(self, AmqpClient::DotNet { .. })
    }

    /// Returns the condition with which this client's message is rejected.
    ///
    /// Version 1 of the Java service SDK reports a message as sent unless it knows the condition.
    ///
    /// Source: azure-iot-sdk-java at `abae2c8`, `AmqpResponseVerification.java` (`amqpResponseVerifier`).
    pub fn rejection(self, refusal: &Refusal) -> &'static str {
        use condition::{LIMIT_EXCEEDED, NOT_ALLOWED, NOT_FOUND, UNAUTHORIZED};
        let usual = refusal.cause().condition();
        match usual {
            _ if self != AmqpClient::JavaService1 => usual,
            NOT_FOUND | UNAUTHORIZED | LIMIT_EXCEEDED => usual,
            _ if refusal.is_transient() => LIMIT_EXCEEDED,
            _ => NOT_ALLOWED,
        }
    }
}

/// The status of a `put-token` after which the device SDK for C# tries again.
pub const RETRY_TOKEN_STATUS: i32 = 403;

#[cfg(test)]
mod tests {
    use roost_model::ErrorCode;

    use super::*;

    #[test]
    fn clients_are_recognized_by_their_version() {
        let java = "com.microsoft.azure.sdk.iot.iot-";
        for (version, client) in [
            (format!("{java}device-client/2.5.0"), AmqpClient::JavaDevice),
            (
                format!("{java}service-client/1.33.1"),
                AmqpClient::JavaService1,
            ),
            (format!("{java}service-client/2.1.9"), AmqpClient::Other),
            ("iothubclient/1.13.0".into(), AmqpClient::CDevice),
            (
                ".NET/1.42.3".into(),
                AmqpClient::DotNet { puts_tokens: false },
            ),
            (
                "Microsoft.Azure.Devices/1.41.0".into(),
                AmqpClient::DotNet { puts_tokens: false },
            ),
        ] {
            assert_eq!(
                AmqpClient::Other.with_version(&version),
                client,
                "{version}"
            );
        }
    }

    #[test]
    fn the_first_java_service_sdk_knows_every_rejection_that_it_gets() {
        let known = [
            "amqp:not-found",
            "amqp:not-allowed",
            "amqp:unauthorized-access",
            "amqp:resource-limit-exceeded",
        ];
        for &code in ErrorCode::ALL {
            let refusal = Refusal::new(code, "why");
            let rejection = AmqpClient::JavaService1.rejection(&refusal);
            assert!(known.contains(&rejection), "{code}: {rejection}");
            let usual = refusal.cause().condition();
            assert_eq!(AmqpClient::Other.rejection(&refusal), usual);
        }
    }
}
