//! Tests of the errors that clients see when their credential is refused.

use roost_model::{CertificateChain, ErrorCode};

use super::super::stranger::uniform_refusal;
use super::*;
use crate::wire::error::HubError;

/// The leader's errors for a wrong key, an unknown identity and the wrong kind of authentication.
fn refusals() -> [HubError; 3] {
    [
        HubError::new(
            ErrorCode::IotHubUnauthorized,
            "the token's signature is wrong",
        ),
        HubError::new(ErrorCode::DeviceNotFound, "dev1 is not registered"),
        HubError::new(
            ErrorCode::IotHubUnauthorized,
            AuthError::OtherAuthentication.to_string(),
        ),
    ]
}

/// Returns the client-visible error for each of `refusals()`.
fn client_errors(credential: &Credential) -> [HubError; 3] {
    let identity = "dev1".parse().unwrap();
    refusals().map(|error| {
        let response = uniform_refusal(
            &settings(),
            &identity,
            credential,
            &error,
            TokenRules::default(),
            NOW,
        );
        response.unwrap_or(error)
    })
}

#[test]
fn an_invalid_credential_gets_the_same_error_whether_or_not_the_device_exists() {
    let path = ["devices", "dev1"];
    let policy_token = |name: &str, key: &SymmetricKey| token("hub.local", &path, key, Some(name));
    let credentials = [
        Credential::Sas("x".into()),
        Credential::Sas(token("hub.local", &path, &key(9), None)),
        Credential::Sas(token("hub.local", &["devices", "other"], &key(9), None)),
        Credential::Sas(policy_token("device", &key(9))),
        Credential::Sas(policy_token("service", &policy_key("service"))),
        Credential::Sas(policy_token("nobody", &key(9))),
        Credential::Certificate(CertificateChain::from_der(vec![vec![1]]).unwrap()),
        Credential::None,
    ];
    for credential in credentials {
        let [known, unknown, other] = client_errors(&credential);
        assert_eq!(known.code(), ErrorCode::IotHubUnauthorized);
        assert_eq!((&known, &known), (&unknown, &other), "{credential:?}");
    }
}

#[test]
fn a_policy_that_may_connect_any_device_gets_the_real_cause() {
    let path = ["devices", "dev1"];
    let token = token("hub.local", &path, &policy_key("device"), Some("device"));
    assert_eq!(client_errors(&Credential::Sas(token)), refusals());
}

#[test]
fn only_credential_and_not_found_errors_are_concealed() {
    let identity = "dev1".parse().unwrap();
    for code in [ErrorCode::ServiceUnavailable, ErrorCode::DeviceDisabled] {
        let error = HubError::new(code, "original message");
        let response = uniform_refusal(
            &settings(),
            &identity,
            &Credential::None,
            &error,
            TokenRules::default(),
            NOW,
        );
        assert_eq!(response, None);
    }
}
