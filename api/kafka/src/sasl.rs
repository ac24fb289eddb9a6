//! Authentication: SASL PLAIN (RFC 4616), with a policy's connection string as the password.

use std::time::Duration;

use kafka_protocol::ResponseError;
use kafka_protocol::messages::{SaslAuthenticateResponse, SaslHandshakeResponse};
use kafka_protocol::protocol::StrBytes;
use roost_edge::Refusal;
use roost_model::text::tidy;
use roost_model::{
    Action, ConnectionString, ConnectionSubject, ErrorCode, InvalidConnectionString,
    encode_resource, sign,
};
use tokio::io::{AsyncRead, AsyncWrite};

use crate::error::ConnectionError;
use crate::frame::{Frames, MAX_ANONYMOUS_BYTES};
use crate::request::{self, Request};
use crate::response::{self, Response};
use crate::session::{MAX_CLIENT_ID_CHARS, Peer, Session};
use crate::topic::Topic;

const MECHANISM: &str = "PLAIN";
const USER: &str = "$ConnectionString";
/// The token that is signed with the client's key is verified once, immediately.
const TOKEN_LIFETIME: Duration = Duration::from_secs(3600);
/// librdkafka reconnects at once after a refusal.
const REFUSAL_DELAY: Duration = Duration::from_secs(2);

/// Serves a connection until the client is authenticated. Pins `peer` to the hub that the password names.
pub(crate) async fn authenticate<S: AsyncRead + AsyncWrite + Unpin>(
    frames: &mut Frames<S>,
    peer: &mut Peer,
) -> Result<Session, ConnectionError> {
    let mut has_mechanism = false;
    loop {
        let (header, request) = request::decode(frames.read(MAX_ANONYMOUS_BYTES).await?)?;
        peer.client_id = Some(header.client_id.chars().take(MAX_CLIENT_ID_CHARS).collect());
        match request {
            Request::ApiVersions => frames.write(response::api_versions(&header)?).await?,
            Request::SaslHandshake(request) if !has_mechanism => {
                has_mechanism = request.mechanism.as_str() == MECHANISM;
                let error = ResponseError::UnsupportedSaslMechanism;
                let body = SaslHandshakeResponse::default()
                    .with_error_code(if has_mechanism { 0 } else { error.code() })
                    .with_mechanisms(vec![StrBytes::from_static_str(MECHANISM)]);
                frames.write(response::encode(&header, &body)?).await?;
                if !has_mechanism {
                    let mechanism = request.mechanism;
                    let cause =
                        format!("the SASL mechanism must be {MECHANISM}, not {mechanism:?}");
                    return Err(ConnectionError::Refused(error, cause));
                }
                // Version 0 continues with frames that have neither a header nor a place for an error.
                if header.version == 0 {
                    let message = frames.read(MAX_ANONYMOUS_BYTES).await?;
                    let session = verify_or_delay(peer, &message)
                        .await
                        .map_err(connection_error)?;
                    frames.write(Response::new()).await?;
                    return Ok(session);
                }
            }
            Request::SaslAuthenticate(request) if has_mechanism => {
                let verified = verify_or_delay(peer, &request.auth_bytes).await;
                if let Some(body) = outcome(verified.as_ref().err()) {
                    frames.write(response::encode(&header, &body)?).await?;
                }
                return verified.map_err(connection_error);
            }
            _ => {
                let api = header.api;
                let cause = format!(
                    "unexpected {api:?} before authentication: set security.protocol=SASL_SSL"
                );
                return Err(ConnectionError::Refused(
                    ResponseError::IllegalSaslState,
                    cause,
                ));
            }
        }
    }
}

/// Returns the response to SaslAuthenticate. A transient refusal gets none: clients retry a closed connection, but
/// treat an error as final.
fn outcome(refusal: Option<&Refusal>) -> Option<SaslAuthenticateResponse> {
    let response = SaslAuthenticateResponse::default();
    match refusal {
        None => Some(response.with_error_message(None)),
        Some(refusal) if refusal.is_transient() => None,
        Some(refusal) => {
            let text = refusal.clone().without_token_details().to_string();
            let response = response.with_error_message(Some(StrBytes::from_string(text)));
            Some(response.with_error_code(ResponseError::SaslAuthenticationFailed.code()))
        }
    }
}

fn connection_error(refusal: Refusal) -> ConnectionError {
    if refusal.is_transient() {
        ConnectionError::Unavailable(refusal)
    } else {
        ConnectionError::Refused(ResponseError::SaslAuthenticationFailed, refusal.to_string())
    }
}

async fn verify_or_delay(peer: &mut Peer, message: &[u8]) -> Result<Session, Refusal> {
    let verified = verify(peer, message);
    if verified.is_err() {
        tokio::time::sleep(REFUSAL_DELAY).await;
    }
    verified
}

fn verify(peer: &mut Peer, message: &[u8]) -> Result<Session, Refusal> {
    let ConnectionString { host, subject, key } = parse(message)?;
    let ConnectionSubject::Policy(policy) = subject else {
        return Err(invalid(
            "the password must be the connection string of a policy, not of a device",
        ));
    };
    peer.edge = match peer.edge.named(host.as_str()) {
        Ok(edge) => edge,
        Err(refusal) => {
            // A standby may lack the hub's newest names.
            peer.edge.check_primary()?;
            return Err(peer.edge.unless_outdated(refusal));
        }
    };
    let edge = &peer.edge;
    edge.check_primary()?;
    let expiry = edge.now().saturating_add(TOKEN_LIFETIME);
    let token = sign(&encode_resource(&host, &[]), &key, expiry, Some(&policy));
    let mut principal = edge
        .authorize_actions(Some(&token), &[], Action::ReadEvents.into())
        .map_err(|refusal| edge.unless_outdated(refusal))?;
    // Losing this action must also end a JoinGroup that is waiting.
    principal.rely_on(Action::ConsumeEvents.into());
    let topic = Topic::of(edge)
        .ok_or_else(|| Refusal::new(ErrorCode::IotHubNotFound, "the hub was deleted"))?;
    Ok(Session::new(peer.clone(), principal, topic, &host))
}

/// Returns the password of a PLAIN message. Errors do not quote the user name, which may be a misplaced password.
fn parse(message: &[u8]) -> Result<ConnectionString, Refusal> {
    let text = str::from_utf8(message).unwrap_or_default();
    let fields: Vec<&str> = text.splitn(4, '\0').collect();
    let [_, user, password] = fields[..] else {
        return Err(invalid("the SASL PLAIN message is malformed"));
    };
    if user != USER {
        return Err(invalid(format!(
            "the user name must be {USER}; in a shell, put it in single quotes"
        )));
    }
    let password = tidy(password);
    let parsed = match ConnectionString::parse(password) {
        Err(InvalidConnectionString::EventHubs) => {
            let (_, url) = password.split_once("://").unwrap_or_default();
            let host = url.split(['/', ':', ';']).next().unwrap_or_default();
            ConnectionString::parse(&format!("HostName={host};{password}"))
        }
        parsed => parsed,
    };
    parsed.map_err(|error| {
        invalid(format!(
            "the password is not a valid connection string: {error}"
        ))
    })
}

fn invalid(cause: impl Into<String>) -> Refusal {
    Refusal::new(ErrorCode::ArgumentInvalid, cause)
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::ApiKey;

    use super::*;
    use crate::request::tests::headers;

    const KEY: &str = "SharedAccessKeyName=p;SharedAccessKey=c2VjcmV0c2VjcmV0c2VjcmV0";

    #[test]
    fn both_forms_of_a_connection_string_are_accepted() {
        for start in [
            "HostName=hub.example",
            "Endpoint=sb://hub.example/",
            "EntityPath=hub;Endpoint=sb://hub.example:9093",
        ] {
            let parsed = parse(format!("\0{USER}\0{start};{KEY}").as_bytes()).unwrap();
            assert_eq!(parsed.to_string(), format!("HostName=hub.example;{KEY}"));
        }
    }

    #[test]
    fn an_invalid_message_is_refused_without_quoting_the_key() {
        for (message, cause) in [
            (KEY.to_owned(), "malformed"),
            (format!("\0{KEY}\0{USER}"), "user name"),
            (format!("\0{USER}\0{KEY}"), "lacks HostName"),
        ] {
            let text = parse(message.as_bytes()).unwrap_err().to_string();
            assert!(text.contains(cause) && !text.contains("c2Vj"), "{text}");
        }
    }

    #[test]
    fn only_a_final_refusal_gets_a_response() {
        assert!(
            outcome(Some(&Refusal::new(
                ErrorCode::ServiceUnavailable,
                "starting"
            )))
            .is_none()
        );
        let body = outcome(Some(&invalid("wrong"))).unwrap();
        for header in headers(ApiKey::SaslAuthenticate) {
            assert!(response::encode(&header, &body).unwrap()[0].starts_with(&[0, 0, 0, 7, 0, 58]));
        }
    }
}
