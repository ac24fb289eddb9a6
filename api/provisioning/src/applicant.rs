//! Protocol-independent handling of a device's provisioning requests.

mod delay;
mod ownership;
mod payload;
mod site;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::future::BoxFuture;
use roost_admin::provisioning::RegistrationState;
use roost_edge::client_exceptions::provisioning::{needs_object_payload, unquote_object};
use roost_edge::{ClientKind, Credential, Edge};
use roost_model::Timestamp;
use roost_model::network::peer_address;
use serde_json::Value;
use tokio::time::Instant;

use self::delay::{Delay, wait_for_rate_limit};
use crate::attest::{Attested, Attester};
use crate::catalog::{self, Catalog};
use crate::enrollment::AllocationPolicy;
use crate::error::Error;
use crate::id::{DeviceAddress, Id, excerpt};
use crate::operation::{self, Placement, RETRY_BACKOFF};
use crate::registration::{Operation, Progress, Registration, Step};
use crate::reply::{Reply, operation_number};
use crate::settings::{HubRef, Settings};
use crate::store::{Row, Store};
use crate::webhook::WebhookCall;
use crate::{allocation, metrics, random};

/// Maximum body size of a registration request, in bytes.
pub const MAX_REQUEST_BYTES: usize = 64 * 1024;
/// The time after which a device should poll or retry.
pub const RETRY_AFTER_SECONDS: u16 = 1;
/// The idle timeout of a provisioning connection.
pub const SILENCE_TIMEOUT: Duration = Duration::from_secs(60);
/// How long a request waits for a leader. The wait is long because some clients never retry, but it ends before the
/// Python SDK's response timeout of 30 s.
const LEADER_TIMEOUT: Duration = Duration::from_secs(18);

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
    #[doc(hidden)]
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
        let payload = Arc::new(self.0.parse_payload(body));
        let was_admitted = Arc::new(AtomicBool::new(false));
        let number = self.serve(move |claim, token_time| {
            let payload = Arc::clone(&payload);
            let was_admitted = Arc::clone(&was_admitted);
            async move {
                let mut caller = claim.attest(token_time).await?;
                let payload = Result::as_ref(&payload).map_err(Error::clone)?;
                // A repeated attempt neither counts nor waits again.
                if !was_admitted.swap(true, Ordering::Relaxed)
                    && wait_for_rate_limit(&claim.edge, &caller.attested.device).await?
                {
                    // The enrollment may have changed meanwhile.
                    caller = claim.attest(token_time).await?;
                }
                // `serve` must not retry this refusal, which lasts until an operator acts.
                if let Err(error) = caller.check_hubs(&claim.edge) {
                    metrics::refused(claim.edge.hub_label(), error.code());
                    return Ok(Err(error));
                }
                claim.register_boxed(caller, payload.as_ref()).await.map(Ok)
            }
        });
        Ok(Reply::new(
            number.await??,
            self.0.minimal_state("assigning"),
        ))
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
                    (Some((number, state)), Some(requested)) if requested <= number => {
                        Ok(Reply::new(requested, state))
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
            let state = claim.state(token_time).await?.map(|(_, state)| state);
            state.ok_or_else(|| Error::not_found("registration", claim.id.as_str()))
        })
        .await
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
                    Err(error) if error.is_conflict() || error.code().http_status() == 503 => error,
                    result => return result,
                };
                // A promotion is worth the wait, but a standby stays one.
                if Instant::now() >= deadline || !claim.edge.unit().site_role().claims_primary() {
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
    /// Boxes [`Claim::register`], so that the protocol crates do not compile it.
    fn register_boxed<'a>(
        &'a self,
        caller: AuthenticatedDevice,
        payload: Option<&'a Value>,
    ) -> BoxFuture<'a, Result<u64, Error>> {
        Box::pin(self.register(caller, payload))
    }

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
        Ok(AuthenticatedDevice {
            catalog,
            attested,
            row,
        })
    }

    /// Returns the number of the last operation and its state. Resumes the operation if it has stalled.
    async fn state(
        &self,
        token_time: Timestamp,
    ) -> Result<Option<(u64, RegistrationState)>, Error> {
        let caller = self.attest(token_time).await?;
        let Some(registration) = caller.own_registration() else {
            if !caller.attested.enrollment.is_enabled {
                return Ok(Some((0, self.minimal_state("disabled"))));
            }
            return Ok(caller.takeover_refusal(&self.edge).await?.map(|error| {
                let mut state = self.minimal_state("failed");
                state.error_code = Some(error.code().number());
                state.error_message = Some(error.to_string());
                (0, state)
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
        Ok(Some((registration.number, state)))
    }

    fn minimal_state(&self, status: &str) -> RegistrationState {
        RegistrationState {
            registration_id: self.id.as_str().to_owned(),
            status: status.to_owned(),
            ..RegistrationState::default()
        }
    }

    /// Starts or joins a registration and returns the number of the operation to poll.
    async fn register(
        &self,
        caller: AuthenticatedDevice,
        payload: Option<&Value>,
    ) -> Result<u64, Error> {
        let edge = &self.edge;
        let row = caller.row.as_ref();
        let before = row.map(|row| &row.value);
        let enrollment = &caller.attested.enrollment;
        let is_own = caller.own_registration().is_some();
        if !is_own && !enrollment.is_enabled && enrollment.group().is_some() {
            // A group is disabled when its key has leaked, and that key must neither add rows nor change those of other
            // enrollments.
            metrics::finished(edge, Progress::Disabled.name());
            return Ok(0);
        }
        if let Some(pending) = before.filter(|before| before.operation().is_some()) {
            operation::resume_if_stalled(edge, pending);
            let busy = || Error::unavailable("another enrollment is registering this id");
            return is_own.then_some(pending.number).ok_or_else(busy);
        }
        if let Some(error) = caller.takeover_refusal(edge).await? {
            log_refusal(Some(edge.hub_label()), "", self.id.as_str(), &error);
            metrics::finished(edge, Progress::Failed(error).name());
            return Ok(0);
        }
        let mut after = Registration::begin(
            &self.id,
            enrollment.group(),
            before,
            Progress::Disabled,
            edge.now(),
        );
        let mut has_written = false;
        if enrollment.is_enabled {
            match self.assign(&caller, payload, &mut after).await {
                Ok(written) => has_written = written,
                Err(error) if error.is_transient() || error.is_conflict() => return Err(error),
                Err(error) => after.progress = Progress::Failed(error),
            }
        }
        if let Some(before) =
            before.filter(|before| !has_written && is_same_outcome(before, &after))
        {
            let is_assigned = matches!(before.progress, Progress::Assigned { .. });
            metrics::finished(
                edge,
                if is_assigned {
                    "unchanged"
                } else {
                    before.progress.name()
                },
            );
            return Ok(before.number);
        }
        operation::store(edge, row, &after).await?;
        if after.operation().is_some() {
            operation::start(edge, &after);
        }
        Ok(after.number)
    }

    /// Assigns the device at once, or records a pending operation in `after`, the new registration row. Returns whether
    /// an identity was written.
    async fn assign(
        &self,
        caller: &AuthenticatedDevice,
        payload: Option<&Value>,
        after: &mut Registration,
    ) -> Result<bool, Error> {
        let settings = caller.catalog.settings()?;
        let mut operation = self.plan(settings, &caller.attested, after, payload)?;
        if !matches!(operation.step, Step::Allocate(_)) {
            let placement = Placement {
                own_hub: &self.edge,
                settings,
                id: &self.id,
                row: caller.row.as_ref(),
                operation: &operation,
            };
            if let Some((placed, has_written)) = placement.try_assign_directly().await? {
                after.assignment = Some(placement.assignment(placed));
                after.progress = Progress::Assigned {
                    substatus: placed.substatus,
                    payload: None,
                };
                return Ok(has_written);
            }
            operation.step = placement.first_step();
        }
        after.progress = Progress::Assigning(Box::new(operation));
        Ok(false)
    }

    fn plan(
        &self,
        settings: &Settings,
        attested: &Attested,
        registration: &Registration,
        payload: Option<&Value>,
    ) -> Result<Operation, Error> {
        let enrollment = &attested.enrollment;
        let current = registration.assignment.as_ref();
        let hubs = allocation::candidates(&self.edge, settings, enrollment, current)?;
        let call = match enrollment.policy {
            AllocationPolicy::Custom => {
                WebhookCall::new(&self.edge, &self.id, attested, current, &hubs, payload)
            }
            _ => None,
        };
        let (target, step) = match call {
            Some(call) => (HubRef::Own, Step::Allocate(call)),
            None => (allocation::by_hash(&self.id, hubs), Step::Create),
        };
        // A device that sends its id in a different letter case keeps its identity.
        let is_same = |device: &&roost_model::DeviceId| {
            enrollment.device_id.is_none()
                && device
                    .as_str()
                    .eq_ignore_ascii_case(attested.device.as_str())
        };
        let device = current.map(|current| &current.device).filter(is_same);
        Ok(Operation {
            device: device.unwrap_or(&attested.device).clone(),
            proof: attested.proof.clone(),
            iot_edge: enrollment.iot_edge,
            migrates_data: enrollment.migrates_data,
            target,
            twin: enrollment.twin.clone(),
            payload: None,
            step,
        })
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

/// Returns `true` if `after` adds nothing to the stored row, so that the write can be skipped.
fn is_same_outcome(before: &Registration, after: &Registration) -> bool {
    let is_same = match (&before.progress, &after.progress) {
        (Progress::Assigned { payload, .. }, Progress::Assigned { .. }) => payload.is_none(),
        (before, after) => before == after,
    };
    is_same && before.assignment == after.assignment && before.group == after.group
}
