//! Renews a device's certificate, and defines the bodies of that exchange over MQTT.

use std::time::Duration;

use futures::future::BoxFuture;
use roost_actors::Requester;
use roost_edge::Edge;
use roost_model::issued::{IssuanceProtocol, MAX_CSR_BYTES};
use roost_model::{
    Authentication, AuthorityGrant, ConnectionEpoch, ErrorCode, Grant, Identity, Timestamp,
};
use serde::Deserialize;
use serde_json::json;
use tokio::time::Instant;
use tokio_util::task::AbortOnDropHandle;

use crate::applicant::{LEADER_TIMEOUT, wait_for_rate_limit};
use crate::error::Error;
use crate::id::excerpt;
use crate::issuance::{
    IssueError, Order, Signer, SigningRequest, StoredCertificates, check_required_ca, decode_csr,
    feed_operation, issue, run_blocking, with_chain,
};
use crate::operation::RETRY_BACKOFF;
use crate::reply::chain_json;
use crate::{metrics, random};

/// Leaves room for the other fields, and for JSON escapes in the request.
const MAX_BODY_BYTES: usize = 2 * MAX_CSR_BYTES;
/// The time until `operationExpires`. No operation stays open, but clients require the field.
const OPERATION_LIFETIME: Duration = Duration::from_secs(3600);
const NEEDS_CERTIFICATE: &str =
    "a renewal needs a device that has authenticated with its own CA-signed certificate";

/// The status and the JSON body of a response over MQTT.
pub type Response = (u16, String);

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RequestBody {
    id: String,
    csr: String,
    /// Names an open operation, of which there are none.
    #[serde(rename = "replace")]
    _replace: Option<String>,
}

/// A request for the successor of the certificate that authenticates it.
pub(crate) struct Renewal<'a> {
    pub(crate) hub: &'a Edge,
    pub(crate) identity: &'a Identity,
    pub(crate) requester: Requester,
    /// The signing request in DER.
    pub(crate) csr: Vec<u8>,
    pub(crate) protocol: IssuanceProtocol,
    pub(crate) required_ca: Option<&'a str>,
}

/// Serves the request of an MQTT session on the hub's runtime. Resolves to the responses in order: 202 and 200, or an
/// error. Dropping the future cancels the request.
pub fn serve(
    hub: Edge,
    identity: Identity,
    session: ConnectionEpoch,
    peer: String,
    body: &[u8],
) -> BoxFuture<'static, Vec<Response>> {
    let csr = parse_body(body, &identity);
    let (runtime, received_at) = (hub.runtime().clone(), hub.now());
    let protocol = IssuanceProtocol::Mqtt;
    let task = AbortOnDropHandle::new(runtime.spawn(async move {
        let renewed = match csr {
            Ok(csr) => {
                let renewal = Renewal {
                    hub: &hub,
                    identity: &identity,
                    requester: Requester::Session(session),
                    csr,
                    protocol,
                    required_ca: None,
                };
                renewal.run().await
            }
            Err(error) => Err(error),
        };
        match renewed {
            Ok(chain) => {
                let id = random::tracking_id();
                let expiry = hub.now().saturating_add(OPERATION_LIFETIME).to_iso();
                let accepted = json!({ "correlationId": id, "operationExpires": expiry });
                let issued = json!({ "correlationId": id, "certificates": chain_json(&chain) });
                vec![(202, accepted.to_string()), (200, issued.to_string())]
            }
            Err(error) => {
                let tracking_id = report_refusal(&hub, Some(&identity), protocol, &peer, &error);
                vec![error_response(&error, &tracking_id, hub.now())]
            }
        }
    }));
    Box::pin(async move {
        task.await
            .unwrap_or_else(|_| vec![interrupted(received_at)])
    })
}

/// Returns the response (503001) to a request whose connection is about to close.
pub fn interrupted(now: Timestamp) -> Response {
    let error = Error::unavailable("the connection is closing: repeat the request on a new one");
    error_response(&IssueError::Other(error), &random::tracking_id(), now)
}

impl Renewal<'_> {
    /// Returns the new certificate with its chain. Retries after conflicts and while there is no leader.
    pub(crate) async fn run(&self) -> Result<Vec<Vec<u8>>, IssueError> {
        let deadline = Instant::now() + LEADER_TIMEOUT;
        let mut was_admitted = false;
        loop {
            self.hub.check_primary().map_err(Error::from)?;
            let error = match Box::pin(self.attempt(&mut was_admitted)).await {
                Err(IssueError::Other(error)) if error.should_retry() => error,
                result => return result,
            };
            if Instant::now() >= deadline {
                return Err(Error::unavailable(&error.to_string()).into());
            }
            tokio::time::sleep(RETRY_BACKOFF).await;
        }
    }

    async fn attempt(&self, was_admitted: &mut bool) -> Result<Vec<Vec<u8>>, IssueError> {
        let (hub, device) = (self.hub, &self.identity.device);
        let mut grant = self.authenticate().await?;
        if !std::mem::replace(was_admitted, true) && wait_for_rate_limit(hub, device).await? {
            // The certificate may have been revoked meanwhile.
            grant = self.authenticate().await?;
        }
        let ca = Signer::for_renewal(hub, &grant.authority)?.authority.name;
        check_required_ca(hub, self.required_ca, &ca)?;
        let record = hub.client().identity(self.identity).await?.record;
        if record.authentication != Authentication::CertificateAuthority {
            return Err(IssueError::forbidden(NEEDS_CERTIFICATE));
        }
        let stored = StoredCertificates::read(hub, device).await?;
        let mut names = vec![device.to_string()];
        names.extend(
            stored
                .registrant_of(&record)
                .map(|registrant| registrant.id.clone()),
        );
        let der = self.csr.clone();
        let request = run_blocking(move || SigningRequest::parse(&der, &names)).await?;
        let order = Order {
            request,
            ca,
            protocol: self.protocol,
            presented: grant.path.into_iter().next(),
        };
        let leaf = issue(hub, &record, stored, &order, None).await?;
        Ok(with_chain(hub, &order.ca, leaf)?)
    }

    async fn authenticate(&self) -> Result<AuthorityGrant, IssueError> {
        let client = self.hub.client();
        match client
            .device_grant(self.identity, self.requester.clone())
            .await
        {
            Ok(Grant::Authority(grant)) => Ok(grant),
            Ok(_) => Err(IssueError::forbidden(NEEDS_CERTIFICATE)),
            // A stranger must not learn whether the device exists.
            Err(error) if matches!(error.code().http_status(), 401 | 404) => {
                Err(Error::unauthorized(error).into())
            }
            Err(error) => Err(error.into()),
        }
    }
}

/// Returns the signing request in the body of an MQTT request, in DER.
fn parse_body(body: &[u8], identity: &Identity) -> Result<Vec<u8>, IssueError> {
    if identity.is_module() {
        return Err(IssueError::forbidden(
            "the hub issues no certificates to modules",
        ));
    }
    if body.len() > MAX_BODY_BYTES {
        return Err(
            Error::field("body", format!("must have at most {MAX_BODY_BYTES} bytes")).into(),
        );
    }
    // C clients may include the terminating NUL.
    let body = body.strip_suffix(&[0]).unwrap_or(body);
    let request: RequestBody = serde_json::from_slice(body).map_err(|error| {
        let code = if error.is_data() {
            ErrorCode::ArgumentInvalid
        } else {
            ErrorCode::IotHubFormatError
        };
        Error::new(
            code,
            format!("invalid body: {:?}", excerpt(&error.to_string())),
        )
    })?;
    let device = identity.device.as_str();
    if request.id != device {
        let problem = format!(
            "the body has {:?}; it must be the device id {device:?}",
            excerpt(&request.id)
        );
        return Err(Error::field("id", problem).into());
    }
    Ok(decode_csr(request.csr.as_bytes())?)
}

/// Records a refusal in the log, the feed and the metrics, and returns its tracking id.
pub(crate) fn report_refusal(
    edge: &Edge,
    identity: Option<&Identity>,
    protocol: IssuanceProtocol,
    peer: &str,
    error: &IssueError,
) -> String {
    let tracking = random::tracking_id();
    let (hub, code) = (edge.hub_label(), error.number());
    let id = identity.map(Identity::to_string).unwrap_or_default();
    if error.retry_after().is_some() {
        tracing::debug!(hub, %peer, ?id, code, %tracking, "certificate request refused: {error}");
    } else {
        tracing::warn!(hub, %peer, ?id, code, %tracking, "certificate request refused: {error}");
    }
    metrics::certificate_refused(edge, protocol.name(), error.http_status());
    if let Some(identity) = identity.filter(|_| error.http_status() != 401) {
        let closest = Error::from(error.clone()).code();
        let mut operation = feed_operation(protocol)
            .of(identity)
            .failed(closest, &error.message());
        operation.code = Some(code);
        edge.client().record(operation);
    }
    tracking
}

/// The SDK for Java ignores an error that lacks one of these fields.
fn error_response(error: &IssueError, tracking_id: &str, now: Timestamp) -> Response {
    let mut body = json!({
        "errorCode": error.number(),
        "message": error.message(),
        "trackingId": tracking_id,
        "timestampUtc": now.to_iso(),
        "info": null,
    });
    if let Some(seconds) = error.retry_after() {
        body["retryAfter"] = json!(seconds);
    }
    (error.http_status(), body.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bad_body_gets_the_code_that_clients_expect() {
        for (client, body, expected) in [
            ("d", r#"{"id":"d","csr":"AA=="}"#, None),
            ("d", r#"{"id":"d","csr":"AA==","replace":"*"}"#, None),
            ("d", r#"{"id":"d","csr":"AA==","replace":null}"#, None),
            ("d", r#"{"id":"d""#, Some(400_006)),
            ("d", r#"{"id":"d","csr":"AA==","ca":1}"#, Some(400_004)),
            ("d", r#"{"id":"e","csr":"AA=="}"#, Some(400_004)),
            ("d", r#"{"id":"d","csr":"?"}"#, Some(400_004)),
            ("d/m", r#"{"id":"d","csr":"AA=="}"#, Some(403_000)),
        ] {
            let identity: Identity = client.parse().unwrap();
            let error = parse_body(body.as_bytes(), &identity).err();
            assert_eq!(error.map(|error| error.number()), expected, "{body}");
        }
    }

    #[test]
    fn an_interrupted_request_is_told_when_to_retry() {
        let (status, body) = interrupted(Timestamp(1000));
        let body: serde_json::Value = serde_json::from_str(&body).unwrap();
        assert_eq!(status, 503);
        assert_eq!(body["errorCode"], 503_001);
        assert_eq!(body["retryAfter"], 1);
        assert!(body.get("info").is_some());
    }
}
