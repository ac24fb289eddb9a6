//! Attaching and detaching links.

use std::time::Duration;

use roost_actors::client::HubClient;
use roost_edge::{Answer, Cause, Place, Refusal};
use roost_model::{Action, ErrorCode, shorten};
use roost_provisioning::DeviceAddress;

use super::{Connection, Done};
use crate::address::{Address, EventsNode, IdEncoding};
use crate::codec::performative::{AmqpError, condition};
use crate::codec::{Map, Role, SenderSettleMode};
use crate::engine::{Accept, Attaching, LinkId};
use crate::grants::LinkGrant;
use crate::link::service_queue::{QueueLink, ServiceQueue};
use crate::link::{Kind, Link, Service};
use crate::{address, entity, error, limits, metrics};

/// How long a redirect waits for the link's first `flow`.
const REDIRECT_DELAY: Duration = Duration::from_secs(1);

impl Connection {
    pub(super) fn on_attaching(&mut self, attaching: Attaching) {
        if let Some(version) = string_property(&attaching, "com.microsoft:client-version") {
            self.client = self.client.with_version(version);
        }
        self.engine
            .set_settles_rejections(!self.client.needs_unsettled_rejections());
        if let Err(refusal) = self.try_attach(attaching.clone()) {
            self.refuse(&attaching, &self.edge.unless_outdated(refusal));
        }
    }

    fn try_attach(&mut self, attaching: Attaching) -> Result<(), Refusal> {
        if self.is_anonymous() && self.engine.links() > limits::MAX_UNPROVEN_LINKS {
            let reason = "there are too many links for an unauthenticated client";
            return Err(Refusal::new(ErrorCode::IotHubUnauthorized, reason));
        }
        let text = address_of(&attaching).unwrap_or_default();
        if self.registrant.is_some() || DeviceAddress::parse(text).is_some() {
            return self.attach_registration(attaching);
        }
        self.check_same_hub(address::host(text))?;
        let address = self.resolve_address(text, &attaching);
        let is_sender = attaching.role == Role::Sender;
        let address = address.ok_or_else(|| match address::entity(text) {
            name if is_sender && self.edge.is_event_stream(name) => entity::read_only(name),
            _ => entity::no_address(text),
        })?;
        match address {
            Address::Cbs => self.attach_service(attaching, Service::Cbs),
            Address::Management => self.attach_service(attaching, Service::Management),
            Address::Device(identity, node) => self.attach_device(identity, node, attaching)?,
            Address::Commands if is_sender => {
                let grant =
                    self.authorize_link(&["messages", "devicebound"], Action::SendMessages)?;
                let id_encoding = IdEncoding::of(attaching.properties.as_ref());
                self.accept(attaching, Kind::Commands(id_encoding), Some(grant));
            }
            Address::Feedback if !is_sender => {
                self.attach_queue(ServiceQueue::Feedback, attaching)?
            }
            Address::FileNotifications if !is_sender => {
                self.attach_queue(ServiceQueue::FileNotifications, attaching)?;
            }
            Address::Events(node) if !is_sender => self.attach_reader(&node, attaching)?,
            Address::Redirected(path) => self.redirect(attaching, &path)?,
            _ => {
                let reason = format!("{text} does not support links in this direction");
                return Err(Refusal::new(
                    ErrorCode::OperationNotAvailableInCurrentTier,
                    reason,
                ));
            }
        }
        Ok(())
    }

    /// Parses a link address. An id with `%` is ambiguous: a device known to this connection is preferred, and
    /// otherwise the client's SDK determines the encoding.
    fn resolve_address(&self, text: &str, attaching: &Attaching) -> Option<Address> {
        let encoded = Address::parse(text);
        if !text.contains('%') {
            return encoded;
        }
        match (encoded, Address::parse_with(text, IdEncoding::Plain)) {
            (Some(Address::Device(decoded, node)), Some(Address::Device(literal, _))) => {
                let is_literal = match (self.is_known(&literal), self.is_known(&decoded)) {
                    (true, _) => true,
                    (false, true) => false,
                    _ => IdEncoding::of(attaching.properties.as_ref()) == Some(IdEncoding::Plain),
                };
                let identity = if is_literal { literal } else { decoded };
                Some(Address::Device(identity, node))
            }
            (encoded, plain) => encoded.or(plain),
        }
    }

    fn attach_queue(&mut self, queue: ServiceQueue, attaching: Attaching) -> Result<(), Refusal> {
        let (name, action) = match queue {
            ServiceQueue::Feedback => ("feedback", Action::ReceiveFeedback),
            ServiceQueue::FileNotifications => {
                ("filenotifications", Action::ReceiveFileNotifications)
            }
        };
        let grant = self.authorize_link(&["messages", "servicebound", name], action)?;
        self.accept(
            attaching,
            Kind::ServiceQueue(QueueLink::new(queue)),
            Some(grant),
        );
        Ok(())
    }

    /// Returns the authorization for a service link to `resource`.
    pub(super) fn authorize_link(
        &self,
        resource: &[&str],
        action: Action,
    ) -> Result<LinkGrant, Refusal> {
        self.grants.authorize_link(&self.edge, resource, action)
    }

    pub(super) fn attach_service(&mut self, attaching: Attaching, service: Service) {
        let kind = if attaching.role == Role::Sender {
            Kind::Requests(service)
        } else {
            Kind::Replies(service, reply_address(&attaching))
        };
        self.accept(attaching, kind, None);
        for (service, to, response) in std::mem::take(&mut self.pending_responses) {
            self.reply(service, to, response);
        }
    }

    /// Redirects an Event Hubs client that uses the hub's connection string to the event stream, on the same host.
    fn redirect(&mut self, attaching: Attaching, path: &str) -> Result<(), Refusal> {
        self.authorize_link(&["messages", "events"], Action::ReadEvents)?;
        let hub = self.edge.hub();
        let authority = Some(self.host.as_str()).filter(|host| self.edge.is_hub(host));
        let authority = authority.unwrap_or(hub.as_str());
        let host = authority
            .split_once(':')
            .map_or(authority, |(host, _)| host);
        let stream = hub.event_stream();
        let address = format!("amqps://{host}:5671/{stream}/{path}");
        let info = Map::new()
            .symbol("hostname", host)
            .symbol("network-host", host)
            .symbol("port", 5671_i32)
            .symbol("address", address);
        let error = AmqpError::new(
            condition::LINK_REDIRECT,
            "the event stream is served at another address",
        );
        // The Go client recognizes a redirect only if the attach has no source and target. Programs that use rhea listen
        // for the error only after the attach.
        let link = attaching.link;
        let _ = self.engine.begin_refusal(link, error.with_info(info));
        self.start_work(async move {
            tokio::time::sleep(REDIRECT_DELAY).await;
            Done::RedirectDue(link)
        });
        Ok(())
    }

    /// Attaches a link and grants initial credit to a sender. Returns `false` if the link is gone.
    pub(super) fn accept(
        &mut self,
        mut attaching: Attaching,
        kind: Kind,
        grant: Option<LinkGrant>,
    ) -> bool {
        let id = attaching.link;
        let session = attaching.session;
        let role = attaching.role;
        let sends_settled = attaching.snd_settle_mode == SenderSettleMode::Settled;
        let accept = Accept {
            max_message_size: Some(kind.max_message_size(role, &self.edge.limits())),
            ignore_outcomes: !kind.tracks_outcomes(),
            ..Accept::as_asked(&mut attaching)
        };
        if self.engine.accept(id, accept).is_err() {
            // The client has already detached the link.
            return false;
        }
        // Requests arrive before authentication, so their size limit is strict.
        if !matches!(kind, Kind::Requests(_)) {
            self.engine
                .tolerate_message_size(id, limits::MAX_MESSAGE_SIZE);
        }
        let open = metrics::attached(kind.label());
        let credit = kind.window();
        let link = Link {
            session,
            kind,
            outbox: std::collections::VecDeque::new(),
            in_flight: 0,
            received: None,
            sends_settled: sends_settled && role == Role::Receiver,
            grant: grant.map(Box::new),
            _open: open,
        };
        if let Kind::Replies(service, address) = &link.kind {
            self.replies
                .insert(*service, session, address.as_deref(), id);
        }
        self.links.insert(id, link);
        if role == Role::Sender {
            let _ = self.engine.grant(id, credit);
        }
        true
    }

    pub(super) fn refuse(&mut self, attaching: &Attaching, refusal: &Refusal) {
        if self.drops_unless_primary() {
            return self.answer_without_credit(attaching.clone());
        }
        let peer = &self.peer;
        let full_address = address_of(attaching).unwrap_or_default();
        let address = shorten(full_address, 260);
        let code = refusal.code();
        if error::is_overload(refusal) {
            tracing::debug!(hub = self.hub_label(), %peer, address, %code, "link refused: {refusal}");
        } else {
            tracing::warn!(hub = self.hub_label(), %peer, address, %code, "link refused: {refusal}");
        }
        metrics::link_refused(code.name());
        let must_drop =
            self.client.retries_only_tokens() && refusal.cause() == Cause::ConnectionLimit;
        let amqp_error = match self.resolve_address(full_address, attaching) {
            Some(Address::Device(..)) => match refusal.answer(Place::DeviceAttach) {
                Answer::Condition(condition) if !must_drop => {
                    error::with_condition(refusal, condition)
                }
                Answer::DetachLater(condition) => {
                    let error = error::with_condition(refusal, condition);
                    return self.refuse_disabled(attaching.clone(), error);
                }
                _ => {
                    self.give_up_waiting(refusal);
                    return self.answer_without_credit(attaching.clone());
                }
            },
            Some(Address::Events(_)) => {
                error::adapted(refusal, self.reader_client.condition(refusal))
            }
            _ => error::error(refusal),
        };
        let _ = self.engine.refuse(attaching.link, amqp_error);
    }

    /// Detaches a link from this side.
    pub(super) fn detach(&mut self, id: LinkId, error: AmqpError) {
        self.note_link_error(id, &error);
        let _ = self.engine.detach(id, Some(error));
        self.on_detached(id);
    }

    /// Records `error` as the session's close cause if this is the device's last link.
    pub(super) fn note_link_error(&self, id: LinkId, error: &AmqpError) {
        if let Some(Kind::Device(identity, ..)) = self.links.get(&id).map(|link| &link.kind)
            && let Some(device) = self.devices.get(identity)
            && device.links.len() == 1
            && device.waiting.is_empty()
            && let Some(session) = &device.session
        {
            let description = error.description.as_deref().unwrap_or("no description");
            session.set_close_cause(format_args!(
                "its last link was detached with an error: {description:.200}"
            ));
        }
    }

    /// Cleans up after a link that either side has detached.
    pub(super) fn on_detached(&mut self, id: LinkId) {
        let Some(link) = self.links.remove(&id) else {
            self.pending_readers.remove(&id);
            self.forget_disabled_link(id);
            self.on_pending_link_detached(id);
            return;
        };
        match link.kind {
            Kind::Device(identity, node, role) => {
                self.on_device_link_detached(&identity, node, role, id);
            }
            Kind::Replies(service, address) => {
                self.replies
                    .remove(service, link.session, address.as_deref(), id);
            }
            _ => {}
        }
    }

    /// Detaches a service link, with the reason.
    pub(super) fn end_link(&mut self, id: LinkId, refusal: &Refusal) {
        let is_reader = |link: &Link| matches!(link.kind, Kind::Events(_));
        let amqp_error = if self.links.get(&id).is_some_and(is_reader) {
            error::adapted(refusal, self.reader_client.condition(refusal))
        } else {
            error::error(refusal)
        };
        self.detach(id, amqp_error);
    }
}

/// Returns the address of the link's server-side terminus.
pub(super) fn address_of(attaching: &Attaching) -> Option<&str> {
    match attaching.role {
        Role::Sender => attaching.target.as_ref()?.address(),
        Role::Receiver => attaching.source.as_ref()?.address(),
    }
}

/// Returns a link property as a string. An empty one counts as absent.
pub(super) fn string_property<'a>(attaching: &'a Attaching, name: &str) -> Option<&'a str> {
    let text = attaching.properties.as_ref()?.get(name)?.as_text()?;
    (!text.is_empty()).then_some(text)
}

/// Returns the target address of a client's receiver, which requests may name in `reply-to`. An overlong address is
/// ignored, because responses can also be routed by session.
fn reply_address(attaching: &Attaching) -> Option<String> {
    let address = attaching.target.as_ref()?.address()?;
    (address.len() <= limits::MAX_LINK_NAME).then(|| address.to_owned())
}

/// Looks up a consumer group and returns its name as spelled in the hub's settings.
pub(super) fn find_group(hub: &HubClient, name: &str) -> Result<String, Refusal> {
    hub.consumer_group(name)
        .ok_or_else(|| entity::no_group(name, &hub.consumer_groups()))
}

/// Returns the path of a partition's events, as it appears in a token's resource.
pub(super) fn events_path(node: &EventsNode) -> [String; 5] {
    [
        node.entity.clone(),
        "ConsumerGroups".to_owned(),
        node.group.clone(),
        "Partitions".to_owned(),
        node.partition.to_string(),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec::terminus::Target;
    use crate::engine::SessionId;

    fn receiver(address: &str) -> Attaching {
        Attaching {
            link: LinkId::for_test(0),
            session: SessionId::for_test(0),
            name: "replies".to_owned(),
            role: Role::Receiver,
            source: None,
            target: Some(Target::at(address)),
            snd_settle_mode: SenderSettleMode::Mixed,
            rcv_settle_mode: Default::default(),
            max_message_size: None,
            desired_capabilities: Default::default(),
            properties: None,
        }
    }

    #[test]
    fn an_overlong_reply_address_is_ignored() {
        assert_eq!(reply_address(&receiver("cbs")).as_deref(), Some("cbs"));
        let longest = "x".repeat(limits::MAX_LINK_NAME);
        assert_eq!(reply_address(&receiver(&longest)), Some(longest.clone()));
        assert_eq!(reply_address(&receiver(&(longest + "x"))), None);
    }
}
