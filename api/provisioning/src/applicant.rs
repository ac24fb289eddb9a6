//! Protocol-independent handling of a device's provisioning requests.

mod certificate;
mod delay;
mod est;
mod ownership;
mod payload;
mod register;
mod site;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use roost_admin::provisioning::RegistrationState;
use roost_edge::client_exceptions::provisioning::{needs_object_payload, unquote_object};
use roost_edge::{ClientKind, Credential, Edge};
use roost_model::Timestamp;
use roost_model::issued::IssuanceProtocol;
use roost_model::network::peer_address;
use serde_json::Value;
use tokio::time::Instant;

use self::delay::Delay;
pub(crate) use self::delay::wait_for_rate_limit;
use crate::attest::{Attested, Attester};
use crate::catalog::{self, Catalog};
use crate::error::Error;
use crate::id::{DeviceAddress, Id, excerpt};
use crate::issuance::IssueError;
use crate::operation::{self, RETRY_BACKOFF};
use crate::registration::Registration;
use crate::reply::{Reply, operation_number};
use crate::store::{Row, Store};
use crate::{metrics, random};

/// Maximum body size of a registration request, in bytes.
pub const MAX_REQUEST_BYTES: usize = 64 * 1024;
/// The time after which a device should poll or retry.
pub const RETRY_AFTER_SECONDS: u16 = 1;
/// The idle timeout of a provisioning connection.
pub const SILENCE_TIMEOUT: Duration = Duration::from_secs(60);
/// How long a request waits for a leader. The wait is long because some clients never retry, but it ends before the
/// Python SDK's response timeout of 30 s.
pub(crate) const LEADER_TIMEOUT: Duration = Duration::from_secs(18);

/// A device that claims a registration id. Each of its requests checks the credential again. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Applicant(Arc<Claim>);

#[derive(Debug)]
struct Claim {
    /// The edge handle for the hub that owns the id scope.
    edge: Edge,
    scope: String,
    id: Id,
    credential: Credential,
    delay: Delay,
    needs_object_payload: AtomicBool,
}

/// A device whose credential was accepted, and its registration.
struct AuthenticatedDevice {
    catalog: Arc<Catalog>,
    attested: Attested,
    row: Option<Row<Registration>>,
}

/// The content of a request to register.
#[derive(Default)]
struct Submission {
    payload: Option<Value>,
    /// An unverified signing request in DER, and how it arrived.
    csr: Option<(Vec<u8>, IssuanceProtocol)>,
    /// The only CA whose certificate the client accepts.
    required_ca: Option<String>,
}

/// The number of an operation, its state, and the certificate chain that it has issued.
type OperationState = (u64, RegistrationState, Vec<Vec<u8>>);

impl Applicant {
    /// Selects the hub by the id scope.
    ///
    /// # Errors
    /// 400004 for a malformed registration id, 401002 for an unknown scope, 503001 if a hub here may yet get it.
    pub fn new(
        node: &Edge,
        address: DeviceAddress<'_>,
        credential: Credential,
    ) -> Result<Applicant, Error> {
        let claim = Id::parse("registrationId", address.registration_id).and_then(|id| {
            Ok(Claim {
                edge: catalog::select_hub(node, address.scope)?,
                scope: address.scope.to_owned(),
                id,
                credential,
                delay: Delay::default(),
                needs_object_payload: AtomicBool::new(false),
            })
        });
        let claim = claim.inspect_err(|error| metrics::refused("", error.code()))?;
        Ok(Applicant(Arc::new(claim)))
    }

    /// Returns the edge handle for the hub that owns the id scope.
    pub fn edge(&self) -> &Edge {
        &self.0.edge
    }

    /// Records how the client names its software, for the exceptions of single clients.
    pub fn set_agent(&self, agent: &str) {
        let is_needed = needs_object_payload(agent);
        self.0
            .needs_object_payload
            .store(is_needed, Ordering::Relaxed);
    }

    /// Returns whether an address names this device.
    pub fn has_address(&self, address: DeviceAddress<'_>) -> bool {
        self.0.scope.eq_ignore_ascii_case(address.scope)
            && self.0.id.matches(address.registration_id)
    }

    /// Selects the hub and checks the credential, when a device opens an MQTT or AMQP connection. Failures are logged.
    ///
    /// # Errors
    /// As [`Applicant::new`] and [`Applicant::authenticate`].
    pub async fn connect(
        node: &Edge,
        address: DeviceAddress<'_>,
        credential: Credential,
        peer: &str,
    ) -> Result<Applicant, Error> {
        let node = node.clone().for_peer(peer_address(peer));
        let applicant = Applicant::new(&node, address, credential).inspect_err(|error| {
            log_refusal(None, peer, &excerpt(address.registration_id), error);
        })?;
        let result = applicant.authenticate().await;
        result.inspect_err(|error| drop(applicant.report(peer, error)))?;
        Ok(applicant)
    }

    /// Checks the credential, and writes nothing.
    ///
    /// # Errors
    /// 401002 for a credential that matches no enrollment, 503001 without a leader.
    pub async fn authenticate(&self) -> Result<(), Error> {
        self.serve(|claim, token_time| async move { claim.attest(token_time).await.map(drop) })
            .await
    }

    /// Registers the device, or joins the operation that is in progress. The response is always `assigning`, with
    /// status 202, because several clients accept nothing else.
    ///
    /// # Errors
    /// As [`Applicant::authenticate`]; 400004 for an invalid body, 429001 if the hub's connection rate limit
    /// does not admit it within 20 s, 503001 if this site lacks the device's linked hub.
    pub async fn register(&self, body: &[u8]) -> Result<Reply, Error> {
        let number = self.submit(self.0.parse_body(body)).await?;
        Ok(Reply::new(
            number,
            self.0.minimal_state("assigning"),
            Vec::new(),
        ))
    }

    /// Returns the number of the operation. An invalid request is reported only to an authenticated device.
    async fn submit(&self, request: Result<Submission, Error>) -> Result<u64, IssueError> {
        let request = Arc::new(request);
        let was_admitted = Arc::new(AtomicBool::new(false));
        let number = self.serve(move |claim, token_time| {
            let request = Arc::clone(&request);
            let was_admitted = Arc::clone(&was_admitted);
            async move {
                let mut caller = claim.attest(token_time).await?;
                let request = Result::as_ref(&request).map_err(Error::clone)?;
                // A repeated attempt neither counts nor waits again.
                if !was_admitted.swap(true, Ordering::Relaxed)
                    && wait_for_rate_limit(&claim.edge, &caller.attested.device).await?
                {
                    // The enrollment may have changed meanwhile.
                    caller = claim.attest(token_time).await?;
                }
                let order = match caller.check_hubs(&claim.edge) {
                    Ok(()) => claim.order(&mut caller, request).await,
                    Err(error) => Err(IssueError::Other(error)),
                };
                match order {
                    Ok(order) => claim
                        .register_boxed(caller, request.payload.as_ref(), order.as_ref())
                        .await
                        .map(Ok),
                    // `serve` must not retry these refusals, which last until an operator acts.
                    Err(error) => {
                        metrics::refused(claim.edge.hub_label(), Error::from(error.clone()).code());
                        Ok(Err(error))
                    }
                }
            }
        });
        number.await?
    }

    /// Returns the state of an operation, or of a later one that has replaced it.
    ///
    /// # Errors
    /// As [`Applicant::authenticate`]; 404201 for an unknown operation.
    pub async fn poll(&self, operation_id: &str) -> Result<Reply, Error> {
        let requested = operation_number(operation_id);
        let id = excerpt(operation_id);
        self.serve(move |claim, token_time| {
            let id = id.clone();
            async move {
                match (claim.state(token_time).await?, requested) {
                    (Some((number, state, chain)), Some(requested)) if requested <= number => {
                        Ok(Reply::new(requested, state, chain))
                    }
                    _ => Err(Error::not_found("operation", &id)),
                }
            }
        })
        .await
    }

    /// Returns the state of the last registration.
    ///
    /// # Errors
    /// As [`Applicant::authenticate`]; 404201 if the device has not registered.
    pub async fn last_state(&self) -> Result<RegistrationState, Error> {
        self.serve(|claim, token_time| async move {
            let state = claim.state(token_time).await?.map(|(_, state, _)| state);
            state.ok_or_else(|| Error::not_found("registration", claim.id.as_str()))
        })
        .await
    }

    /// Like [`Applicant::last_state`], for a request with a body. Fails with 400004 if that has a `csr`.
    pub async fn look_up(&self, body: &[u8]) -> Result<RegistrationState, Error> {
        if serde_json::from_slice::<Value>(body).is_ok_and(|body| !body["csr"].is_null()) {
            self.authenticate().await?;
            return Err(Error::field(
                "csr",
                "a status lookup issues no certificate: register instead",
            ));
        }
        self.last_state().await
    }

    /// Logs a refused MQTT or AMQP request, and returns the error body for the device.
    pub fn report(&self, peer: &str, error: &Error) -> String {
        let tracking_id = log_refusal(
            Some(self.0.edge.hub_label()),
            peer,
            self.0.id.as_str(),
            error,
        );
        error.body(&tracking_id, self.0.edge.now())
    }

    /// Runs a request to completion on the hub's runtime. Retries after conflicts and while there is no leader.
    /// `request` gets the time at which the token must have been valid.
    async fn serve<T, F>(
        &self,
        request: impl Fn(Arc<Claim>, Timestamp) -> F + Send + 'static,
    ) -> Result<T, Error>
    where
        T: Send + 'static,
        F: Future<Output = Result<T, Error>> + Send + 'static,
    {
        let claim = Arc::clone(&self.0);
        let token_time = claim.delay.token_time(claim.edge.now());
        let started = Instant::now();
        let task = self.0.edge.runtime().spawn(async move {
            let deadline = started + LEADER_TIMEOUT;
            loop {
                let checked = claim.edge.check_primary();
                let attempt = checked.map(|()| Box::pin(request(Arc::clone(&claim), token_time)));
                let outcome = match attempt {
                    Ok(attempt) => attempt.await,
                    Err(refusal) => Err(refusal.into()),
                };
                let error = match outcome {
                    Err(error) if error.should_retry() => error,
                    result => return result,
                };
                // A promotion is worth the wait, but a standby stays one.
                if Instant::now() >= deadline
                    || !claim.edge.cluster_hub().site_role().claims_primary()
                {
                    return Err(Error::unavailable(&error.to_string()));
                }
                tokio::time::sleep(RETRY_BACKOFF).await;
            }
        });
        let result = task
            .await
            .unwrap_or_else(|_| Err(Error::unavailable("the node is stopping")));
        self.0.delay.add(started.elapsed());
        result.inspect_err(|error| metrics::refused(self.0.edge.hub_label(), error.code()))
    }
}

impl Claim {
    async fn attest(&self, token_time: Timestamp) -> Result<AuthenticatedDevice, Error> {
        self.edge
            .check_peer(ClientKind::Device)
            .map_err(Error::unauthorized)?;
        if matches!(self.credential, Credential::None) {
            return Err(Error::unauthorized(
                "neither a token nor a certificate was given",
            ));
        }
        let (individual, row) = Store(&self.edge)
            .enrollment_and_registration(&self.id)
            .await?;
        let catalog = Catalog::of(&self.edge)?;
        let now = self.edge.now();
        let attester = Attester {
            catalog: &catalog,
            scope: &self.scope,
            id: &self.id,
            now,
            clock_skew: self.edge.token_clock_skew() + now.since(token_time),
        };
        let last_group = row.as_ref().and_then(|row| row.value.group.as_ref());
        let attested = attester.attest(&self.credential, individual, last_group)?;
        self.check_not_revoked(&catalog).await?;
        Ok(AuthenticatedDevice {
            catalog,
            attested,
            row,
        })
    }

    /// Returns the number of the last operation and its state. Resumes the operation if it has stalled.
    async fn state(&self, token_time: Timestamp) -> Result<Option<OperationState>, Error> {
        let caller = self.attest(token_time).await?;
        let Some(registration) = caller.own_registration() else {
            if !caller.attested.enrollment.is_enabled {
                return Ok(Some((0, self.minimal_state("disabled"), Vec::new())));
            }
            return Ok(caller.takeover_refusal(&self.edge).await?.map(|error| {
                let mut state = self.minimal_state("failed");
                state.error_code = Some(error.code().number());
                state.error_message = Some(error.to_string());
                (0, state, Vec::new())
            }));
        };
        operation::resume_if_stalled(&self.edge, registration);
        let mut state = registration.state_for_device(&self.edge);
        state.registration_id = self.id.as_str().to_owned();
        if let Some(payload) = &mut state.payload
            && self.needs_object_payload.load(Ordering::Relaxed)
        {
            unquote_object(payload);
        }
        let chain = caller.issued_chain(&self.edge, registration)?;
        Ok(Some((registration.number, state, chain)))
    }

    fn minimal_state(&self, status: &str) -> RegistrationState {
        RegistrationState {
            registration_id: self.id.as_str().to_owned(),
            status: status.to_owned(),
            ..RegistrationState::default()
        }
    }
}

/// Logs a refusal and returns its tracking id.
fn log_refusal(hub: Option<&str>, peer: &str, id: &str, error: &Error) -> String {
    let tracking = random::tracking_id();
    let code = error.code();
    if error.is_transient() {
        tracing::debug!(hub, %peer, ?id, %code, %tracking, "registration refused: {error}");
    } else {
        tracing::warn!(hub, %peer, ?id, %code, %tracking, "registration refused: {error}");
    }
    tracking
}
