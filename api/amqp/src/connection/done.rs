//! Asynchronous operations of a connection, and the dispatch of their results.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use roost_actors::client::{EventFollower, EventPage, HubError};
use roost_edge::{CloseReason, Delivery, Refusal, Session};
use roost_model::{Channels, ConnectionEpoch, Identity, PartitionId};
use roost_provisioning::{Applicant, Reply};

use super::Connection;
use crate::backlog::DeliveryGuard;
use crate::engine::{Attaching, DeliveryId, LinkId};
use crate::error;
use crate::grants::{LinkGrant, Scope, Verified};
use crate::link::Service;
use crate::link::reader::Reader;
use crate::request::ReplyTo;

/// An asynchronous operation.
pub(crate) type Work = Pin<Box<dyn Future<Output = Done> + Send>>;

/// The result of an operation.
#[derive(Debug)]
pub(crate) enum Done {
    /// A device's connect attempt finished.
    Connected(Box<ConnectAttempt>),
    /// A device that waits for a leader or for the rate limit may try again.
    RetryConnect(Identity, PartitionId),
    /// The links of disabled devices may be due for their detach.
    CheckDisabledLinks,
    /// A redirected link has waited long enough for a `flow`.
    RedirectDue(LinkId),
    /// The subscription that a link needs was made, or refused.
    Subscribed {
        identity: Identity,
        attaching: Box<Attaching>,
        result: Result<Channels, Refusal>,
    },
    /// The hub has a delivery for a device.
    ForDevice {
        identity: Identity,
        session: Arc<Session>,
        delivery: Delivery,
    },
    /// The hub ended a device's session.
    Ended {
        identity: Identity,
        epoch: ConnectionEpoch,
        reason: CloseReason,
    },
    /// A client's message was stored or refused, or its outcome for a delivery was applied.
    Outcome {
        link: LinkId,
        delivery: DeliveryId,
        result: Result<(), Refusal>,
    },
    /// A twin response is ready.
    Twin {
        identity: Identity,
        response: Bytes,
        request: DeliveryGuard,
        /// The request's delivery, if it is not settled yet.
        unsettled: Option<(LinkId, DeliveryId)>,
    },
    /// A device's password was checked.
    PasswordVerified {
        identity: Identity,
        token: String,
        result: Result<Verified, Refusal>,
    },
    /// A token was checked.
    Token(Box<CheckedToken>),
    /// A round of token renewals finished for a scope.
    Renewed {
        scope: Scope,
        refused: Vec<(Identity, Refusal)>,
    },
    /// A response is ready.
    Response {
        service: Service,
        to: ReplyTo,
        response: Bytes,
    },
    /// Events were read.
    Page {
        link: LinkId,
        follower: Box<EventFollower>,
        result: Result<EventPage, HubError>,
    },
    /// A reader's lease was granted or refused.
    LeaseAcquired {
        attaching: Box<Attaching>,
        grant: Box<LinkGrant>,
        result: Result<Box<Reader>, HubError>,
    },
    /// A reader lost its lease.
    Evicted { link: LinkId, reason: HubError },
    /// A service queue was polled. A message is returned as its lock token and encoded sections.
    ServiceQueue {
        link: LinkId,
        result: Result<Option<(roost_model::LockToken, bytes::Bytes)>, HubError>,
    },
    /// The credential of a provisioning device was checked.
    RegistrantChecked(Result<Applicant, roost_provisioning::Error>),
    /// A provisioning response is ready.
    RegistrationServed(Box<ServedRegistration>),
    /// The lookup of the signing key for a request's JWT finished.
    SigningKey(Box<DelayedRequest>, Result<(), Refusal>),
    /// The connection's hub was deleted.
    HubDeleted(Refusal),
    /// This site is not the primary of the connection's hub.
    NotPrimary(Refusal),
    /// The operation needs no follow-up.
    Nothing,
}

/// How a `put-token` request is answered.
#[derive(Debug)]
pub(crate) struct TokenReply {
    pub(super) to: ReplyTo,
    /// The status to return on success.
    pub(super) success_status: i32,
    /// Whether the client can be told to put the token again.
    pub(super) is_retriable: bool,
}

/// A device's token and the result of its verification.
#[derive(Debug)]
pub(crate) struct CheckedToken {
    pub(super) reply: TokenReply,
    /// The likelier of the identities that the token may be for.
    pub(super) claimed: Identity,
    pub(super) identity: Identity,
    pub(super) token: String,
    /// How long the verification took.
    pub(super) waited: Duration,
    /// Whether the token may have waited in the socket of a paused node.
    pub(super) was_paused: bool,
    pub(super) result: Result<Verified, Refusal>,
}

/// A finished attempt to connect a device.
#[derive(Debug)]
pub(crate) struct ConnectAttempt {
    pub(super) identity: Identity,
    pub(super) partition: PartitionId,
    pub(super) started_at: Instant,
    pub(super) result: Result<Session, Refusal>,
}

/// A request on `$cbs` or `$management` that waits for the key of its JWT.
#[derive(Debug)]
pub(crate) struct DelayedRequest {
    pub(super) service: Service,
    pub(super) to: ReplyTo,
    /// The request message. It is kept encoded, because a decoded message can be many times larger.
    pub(super) payload: Bytes,
}

/// A provisioning request and its result.
#[derive(Debug)]
pub(crate) struct ServedRegistration {
    pub(super) link: LinkId,
    pub(super) delivery: DeliveryId,
    pub(super) to: ReplyTo,
    pub(super) result: Result<Reply, roost_provisioning::Error>,
}

impl Connection {
    pub(super) fn start_work(&self, work: impl Future<Output = Done> + Send + 'static) {
        self.work.push(Box::pin(work));
    }

    pub(super) fn on_done(&mut self, done: Done) {
        match done {
            Done::Connected(attempt) => self.on_connected(*attempt),
            Done::RetryConnect(identity, partition) => self.connect(identity, partition),
            Done::CheckDisabledLinks => self.check_disabled_links(),
            Done::RedirectDue(link) => drop(self.engine.detach(link, None)),
            Done::Subscribed {
                identity,
                attaching,
                result,
            } => self.on_subscribed(&identity, *attaching, result),
            Done::ForDevice {
                identity,
                session,
                delivery,
            } => self.on_device_delivery(identity, session, delivery),
            Done::Ended {
                identity,
                epoch,
                reason,
            } => self.on_session_ended(&identity, epoch, reason),
            Done::Outcome {
                link,
                delivery,
                result,
            } => self.send_outcome(link, delivery, result),
            Done::Twin {
                identity,
                response,
                request,
                unsettled,
            } => {
                if let Some((link, delivery)) = unsettled {
                    self.send_outcome(link, delivery, Ok(()));
                }
                self.send_twin_message(&identity, response, Some(request));
            }
            Done::PasswordVerified {
                identity,
                token,
                result,
            } => self.on_password_verified(identity, token, result),
            Done::Token(checked) => self.on_token_checked(*checked),
            Done::Renewed { scope, refused } => self.on_renewed(&scope, &refused),
            Done::Response {
                service,
                to,
                response,
            } => self.reply(service, to, response),
            Done::Page {
                link,
                follower,
                result,
            } => self.on_page(link, follower, result),
            Done::LeaseAcquired {
                attaching,
                grant,
                result,
            } => self.on_lease_acquired(*attaching, *grant, result),
            Done::Evicted { link, reason } => self.on_evicted(link, reason),
            Done::ServiceQueue { link, result } => self.on_service_queue_polled(link, result),
            Done::RegistrantChecked(result) => self.on_registrant_checked(result),
            Done::RegistrationServed(served) => self.on_registration_served(*served),
            Done::HubDeleted(refusal) => self.close(error::error(&refusal)),
            Done::NotPrimary(refusal) => self.give_up_waiting(&refusal),
            Done::SigningKey(request, result) => self.on_signing_key(*request, result),
            Done::Nothing => {}
        }
    }
}
