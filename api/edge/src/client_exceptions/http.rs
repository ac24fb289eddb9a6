//! Exceptions for clients of the HTTPS API.

/// The name under which the device SDK for Java sends the query parameter `reject`. The hub accepts it from any client.
///
/// Evidence: `Azure/azure-iot-sdk-java`, `IotHubRejectUri.java`, `REJECT_QUERY_PARAM`.
pub const JAVA_REJECT_PARAMETER: &str = "?reject";

/// The headers in which a back end names itself. The service SDK for C# writes the second.
///
/// Evidence: `Azure/azure-iot-sdk-csharp`, `HttpClientHelper.cs`, `ExecuteAsync`.
pub const USER_AGENT_HEADERS: [&str; 2] = ["user-agent", "useragent"];

/// The headers of EST responses, in the letter case that Cisco's libest requires. All clients get them this way.
///
/// Evidence: `cisco/libest`, `est_locl.h`, `EST_HTTP_HDR_CT` and the constants after it.
pub const EST_HEADERS: [&str; 5] = [
    "Content-Type",
    "Content-Transfer-Encoding",
    "Content-Length",
    "WWW-Authenticate",
    "Retry-After",
];

/// Returns whether an EST client needs base64 in lines. libest does, whereas strongSwan fails on any line break.
///
/// Evidence: `cisco/libest`, `est_client.c`, `b64_decode_cacerts`.
pub fn needs_base64_lines(user_agent: &str) -> bool {
    user_agent.starts_with("libest")
}

/// A client of the HTTPS API that some exception applies to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HttpClient {
    /// The IoT extension of the Azure CLI.
    AzureCli,
    /// The service SDK for C#.
    CSharpService,
    /// The identity service of IoT Edge.
    EdgeIdentityService,
    /// The service SDK for Java, versions 1 and 2.
    JavaService,
    /// Any other client.
    Other,
}

impl HttpClient {
    /// Recognizes a back end by its `User-Agent`.
    ///
    /// Evidence: `Azure/azure-iot-cli-extension`, `azext_iot.constants`, `USER_AGENT`; `Azure/azure-iot-sdk-csharp`,
    /// `Utils.cs`, `GetClientVersion`; `Azure/azure-iot-service-sdk-java`, `TransportUtils.java`, `USER_AGENT_STRING`.
    pub fn of_back_end(user_agent: &str) -> Self {
        if user_agent.contains("IoTPlatformCliExtension/") {
            Self::AzureCli
        } else if user_agent.starts_with("Microsoft.Azure.Devices/") {
            Self::CSharpService
        } else if user_agent.starts_with("com.microsoft.azure.sdk.iot.iot-service-client/") {
            Self::JavaService
        } else {
            Self::Other
        }
    }

    /// Recognizes a device that manages its modules with its own credential by its `api-version`.
    ///
    /// Evidence: `Azure/iot-identity-service`, `aziot_cloud_client_async::hub`, `API_VERSION`.
    pub fn of_module_owner(api_version: Option<&str>) -> Self {
        match api_version {
            Some("2017-11-08-preview") => Self::EdgeIdentityService,
            _ => Self::Other,
        }
    }

    /// Returns whether an update with two empty keys asks for new keys. The Node.js SDK sends the same body when its
    /// caller omits `authentication`, and then the keys must stay.
    ///
    /// Evidence: `Azure/azure-iot-cli-extension`, `azext_iot.operations.hub`, `_assemble_auth`.
    pub fn regenerates_empty_keys(self) -> bool {
        self == Self::AzureCli
    }

    /// Returns whether an update of a device without `parentScopes` keeps the parent. The Azure CLI omits the field
    /// from every update that is not about the parent.
    ///
    /// Evidence: `Azure/azure-iot-cli-extension`, `azext_iot.operations.hub`, `_assemble_device`.
    pub fn omits_unchanged_parent(self) -> bool {
        self == Self::AzureCli
    }

    /// Returns whether replacing a twin without `tags` empties the tags. The C# SDK cannot send empty tags, because it
    /// omits them. For other clients an omitted section is unchanged.
    ///
    /// Evidence: `Azure/azure-iot-sdk-csharp`, `TwinJsonConverter.cs`, `WriteJson`.
    pub fn omits_empty_tags(self) -> bool {
        self == Self::CSharpService
    }

    /// Returns whether the error of a direct method has a JSON object as the text of its `Message`. The Java SDK finds
    /// the error code only there, and needs it to tell an unknown device from an offline one. The Node.js SDK needs the
    /// usual `ErrorCode:<name>;<text>`.
    ///
    /// Evidence: `Azure/azure-iot-service-sdk-java`, `ErrorMessageParser.java`, `bestErrorMessage` and `bestErrorCode`.
    pub fn needs_nested_method_errors(self) -> bool {
        self == Self::JavaService
    }

    /// Returns the status that the client gets in place of `status`. IoT Edge's identity service accepts only 200 as
    /// success, and starts from its stored identities only after 500. After 503 it exits.
    ///
    /// Evidence: `Azure/iot-identity-service`, `aziot_cloud_client_async::hub`, `parse_hub_response`.
    pub fn status_for(self, status: u16) -> u16 {
        match (self, status) {
            (Self::EdgeIdentityService, 201) => 200,
            (Self::EdgeIdentityService, 503) => 500,
            _ => status,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::HttpClient;

    #[test]
    fn a_back_end_is_recognized_by_its_user_agent() {
        for (agent, client) in [
            ("Microsoft.Azure.Devices/1.41.0", HttpClient::CSharpService),
            ("Microsoft.Azure.Devices.Client/1.42.3", HttpClient::Other),
            (
                "com.microsoft.azure.sdk.iot.iot-service-client/1.34.2",
                HttpClient::JavaService,
            ),
            (
                "python/3.11 IoTPlatformCliExtension/0.24.0",
                HttpClient::AzureCli,
            ),
            ("azure-iothub/1.16.6", HttpClient::Other),
            ("", HttpClient::Other),
        ] {
            assert_eq!(HttpClient::of_back_end(agent), client, "{agent}");
        }
    }

    #[test]
    fn only_two_statuses_change_and_only_for_the_identity_service() {
        let statuses = [200, 201, 401, 403, 404, 429, 503];
        let for_version = |version| {
            statuses.map(|status| HttpClient::of_module_owner(version).status_for(status))
        };
        assert_eq!(
            for_version(Some("2017-11-08-preview")),
            [200, 200, 401, 403, 404, 429, 500]
        );
        assert_eq!(for_version(Some("2021-04-12")), statuses);
        assert_eq!(for_version(None), statuses);
    }
}
