//! Handles a service's stream request: checks the limits, issues the tokens and offers the stream to the device.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use roost_model::credential::ServiceCredential;
use roost_model::device_stream::{BridgePath, Side, StreamId, StreamSummary};
use roost_model::document::TunnelSettings;
use roost_model::feed::{Category, Operation};
use roost_model::limits::STREAM_HANDSHAKE_SECONDS;
use roost_model::{ErrorCode, Identity, KeyFingerprint};
use tokio::time::Instant;

use crate::ask;
use crate::client::HubClient;
use crate::node::{Context, random};
use crate::wire::device_stream::{
    CountStreams, FindStreamSession, OfferResult, OfferStream, StreamCounts, StreamRecord,
    StreamSession, StreamToken,
};
use crate::wire::error::HubError;

const TOKEN_LIFETIME: Duration = Duration::from_secs(STREAM_HANDSHAKE_SECONDS);
/// The longest wait for a session within one request to the leader.
const LONG_POLL_TIMEOUT: Duration = Duration::from_secs(4);
/// The backoff when the session that the leader returned no longer exists on the device's node.
const STALE_SESSION_BACKOFF: Duration = Duration::from_millis(50);
/// The Node SDK gives up at exactly the sum of the connect and response timeouts, so the hub responds this much
/// earlier.
const RESPONSE_MARGIN: Duration = Duration::from_millis(250);

/// The parameters of a stream request.
#[derive(Debug, Clone)]
pub struct StreamCall {
    pub target: Identity,
    pub name: String,
    /// The policy that signed the request. The stream ends when the policy loses `policy_key` or `ServiceConnect`.
    pub policy: String,
    pub policy_key: KeyFingerprint,
    /// How long to wait for a device that is not online.
    pub connect_timeout: Duration,
    /// How long the device may take to answer. It is capped at the lifetime of the stream's tokens.
    pub response_timeout: Duration,
    /// The version of multiplexing that the service offers.
    pub multiplex: Option<u8>,
}

/// The path and token with which a service opens its end of an accepted stream.
pub struct StreamTicket {
    pub path: BridgePath,
    pub token: String,
    /// The version of multiplexing that the device chose.
    pub multiplex: Option<u8>,
}

/// A request's entry in this node's table of requested streams. Dropping it removes the entry.
struct Reservation {
    context: Arc<Context>,
    id: StreamId,
}

impl HubClient {
    /// Offers a stream to a device or module, and waits for its answer; `None` if it rejects the stream. If the caller
    /// is a user, `call.policy` is only displayed.
    ///
    /// # Errors
    /// 404001 or 404010 for an unknown identity, 403012 for a disabled one, 404103 when it is not online within the
    /// connect timeout, 504101 when it does not answer, 429001 past a limit of the hub.
    pub async fn request_stream(
        &self,
        call: StreamCall,
        caller: ServiceCredential,
    ) -> Result<Option<StreamTicket>, HubError> {
        let operation = Operation::new(Category::DeviceStreams, "invoke")
            .of(&call.target)
            .with("streamName", &call.name);
        let response = self.negotiate_stream(call, &caller).await;
        self.record(match &response {
            Ok(ticket) => operation.with("accepted", ticket.is_some()),
            Err(error) => operation.failed(error.code(), &error.to_string()),
        });
        response
    }

    async fn negotiate_stream(
        &self,
        call: StreamCall,
        caller: &ServiceCredential,
    ) -> Result<Option<StreamTicket>, HubError> {
        let context = &self.context;
        let started_at = Instant::now();
        self.try_partition_of(&call.target)?;
        let me = context.cluster.me();
        let now = context.cluster.clock().now();
        let device = call.target.device.clone();
        let reservation = Reservation {
            context: Arc::clone(context),
            id: context.streams.rendezvous.reserve(device, me, now),
        };
        let id = reservation.id;
        let checked = self.check_stream_limits(&call.target, id).await;
        checked.inspect_err(|_| context.streams.rendezvous.refund_rate(id))?;
        let token = StreamToken(random::token()?);
        let multiplex = match self
            .offer_when_online(&call, caller, id, &token, started_at)
            .await?
        {
            OfferResult::Accepted { multiplex } => multiplex.min(call.multiplex),
            OfferResult::Rejected => return Ok(None),
            failure => return Err(offer_error(&call.target, failure)),
        };
        context.spawn(async move {
            tokio::time::sleep(TOKEN_LIFETIME).await;
            drop(reservation);
        });
        Ok(Some(StreamTicket {
            path: self.bridge_path(id, Side::Service),
            token: token.0,
            multiplex,
        }))
    }

    async fn check_stream_limits(&self, target: &Identity, id: StreamId) -> Result<(), HubError> {
        let limits: TunnelSettings = self.section()?;
        let request = CountStreams {
            device: target.device.clone(),
            before: id,
        };
        let counts = self.ask_stream_hosts(request).await;
        let sum = |count: fn(&StreamCounts) -> u32| counts.iter().map(count).sum::<u32>();
        let (resource, setting, limit) = if sum(|node| node.open) >= limits.max_open {
            ("open streams in the hub", "max_open", limits.max_open)
        } else if sum(|node| node.of_device) >= limits.max_per_device {
            let limit = limits.max_per_device;
            ("open streams to the device", "max_per_device", limit)
        } else if sum(|node| node.last_second) >= limits.max_new_per_second {
            let limit = limits.max_new_per_second;
            ("requests for streams", "max_new_per_second", limit)
        } else {
            return Ok(());
        };
        let reason = format!("too many {resource}: tunnels.{setting} is {limit}");
        Err(HubError::new(ErrorCode::ThrottlingException, reason))
    }

    async fn offer_when_online(
        &self,
        call: &StreamCall,
        caller: &ServiceCredential,
        id: StreamId,
        service_token: &StreamToken,
        started_at: Instant,
    ) -> Result<OfferResult, HubError> {
        let connect_deadline = started_at + call.connect_timeout;
        let response_deadline =
            connect_deadline + call.response_timeout.saturating_sub(RESPONSE_MARGIN);
        let partition = self.try_partition_of(&call.target)?;
        loop {
            let wait = connect_deadline.saturating_duration_since(Instant::now());
            let request = FindStreamSession {
                identity: call.target.clone(),
                wait_ms: wait.min(LONG_POLL_TIMEOUT).as_millis() as u32,
            };
            if let Some(session) = self.ask(partition, request).await? {
                let remaining = response_deadline.saturating_duration_since(Instant::now());
                let timeout = remaining.min(call.response_timeout).min(TOKEN_LIFETIME);
                match self
                    .offer(call, caller, id, service_token, session, timeout)
                    .await?
                {
                    OfferResult::NoSession => tokio::time::sleep(STALE_SESSION_BACKOFF).await,
                    result => return Ok(result),
                }
            }
            if Instant::now() >= connect_deadline {
                return Ok(OfferResult::NoSession);
            }
        }
    }

    /// Issues the tokens, then sends the offer. The order matters: the C SDK opens its WebSocket before it accepts.
    async fn offer(
        &self,
        call: &StreamCall,
        caller: &ServiceCredential,
        id: StreamId,
        service_token: &StreamToken,
        session: StreamSession,
        timeout: Duration,
    ) -> Result<OfferResult, HubError> {
        let token = StreamToken(random::token()?);
        let record = StreamRecord {
            summary: StreamSummary {
                id,
                target: call.target.clone(),
                name: call.name.clone(),
                policy: call.policy.clone(),
                service_peer: None,
                device_peer: None,
                requested_at: self.now(),
                bytes_to_device: 0,
                bytes_from_device: 0,
                end: None,
            },
            caller: caller.clone(),
            credential: session.credential,
        };
        let tokens = [service_token.clone(), token.clone()];
        self.context.streams.rendezvous.issue(record, tokens);
        let offer = OfferStream {
            identity: call.target.clone(),
            epoch: session.epoch,
            name: call.name.clone(),
            path: self.bridge_path(id, Side::Device),
            token,
            multiplex: call.multiplex,
            response_ms: timeout.as_millis() as u32,
        };
        if !self.context.is_reachable(session.node) {
            return Ok(OfferResult::NoSession);
        }
        let deadline = timeout + RESPONSE_MARGIN / 2;
        let response = ask::node(&self.context, session.node, offer, deadline).await;
        Ok(response.unwrap_or(OfferResult::ConnectionLost))
    }

    fn bridge_path(&self, stream: StreamId, side: Side) -> BridgePath {
        BridgePath {
            hub: self.context.hub.id(),
            node: self.context.cluster.me(),
            stream,
            side,
        }
    }
}

fn offer_error(target: &Identity, failure: OfferResult) -> HubError {
    let (code, reason) = match failure {
        OfferResult::NoSession => (
            ErrorCode::DeviceNotOnline,
            format!("{target} is not online: it has no subscription to device streams"),
        ),
        OfferResult::ConnectionLost => (
            ErrorCode::GatewayTimeout,
            format!("the connection of {target} ended before it answered"),
        ),
        OfferResult::InboxFull => (
            ErrorCode::GatewayTimeout,
            format!("{target} is not reading from its connection"),
        ),
        _ => (
            ErrorCode::GatewayTimeout,
            format!("{target} did not answer in time"),
        ),
    };
    HubError::new(code, reason)
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.context.streams.rendezvous.remove(self.id);
    }
}

/// Leaves out the token.
impl fmt::Debug for StreamTicket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("StreamTicket")
            .field("path", &self.path)
            .finish_non_exhaustive()
    }
}
