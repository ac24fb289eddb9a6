//! Provisioning connections, which have two links at `{scope}/registrations/{id}` and no other access.
//!
//! The credential is the password of SASL PLAIN, or a certificate, which is checked at the first link.

use bytes::Bytes;
use roost_edge::{Credential, Refusal};
use roost_model::ErrorCode;
use roost_provisioning::{Applicant, DeviceAddress, Error, RETRY_AFTER_SECONDS, Reply};

use super::attach::address_of;
use super::done::ServedRegistration;
use super::{Connection, Done};
use crate::backlog::DeliveryGuard;
use crate::codec::delivery_state::DeliveryState;
use crate::codec::message::{Body, Message, Properties};
use crate::codec::performative::{AmqpError, condition};
use crate::codec::sasl::SaslCode;
use crate::codec::{Encode as _, Map, Value};
use crate::engine::{Attaching, Delivery};
use crate::link::Service;
use crate::request::{ReplyTo, property};
use crate::{error, limits, metrics};

/// The operation type of a registration request.
const REGISTER: &str = "iotdps-register";

/// The authentication state of a provisioning device.
#[derive(Debug)]
pub(super) enum Registrant {
    /// The device's credential is being verified. These links are waiting for the result.
    Checking(Vec<Attaching>),
    Accepted(Applicant),
}

impl Connection {
    /// Starts verifying a provisioning device's credential. The connection accepts no other credential afterwards.
    pub(super) fn check_registrant(
        &mut self,
        address: &str,
        credential: Credential,
        waiting: Vec<Attaching>,
    ) {
        self.registrant = Some(Box::new(Registrant::Checking(waiting)));
        let edge = self.context.edge.clone();
        let peer = self.peer.clone();
        let address = address.to_owned();
        self.start_work(async move {
            Done::RegistrantChecked(match DeviceAddress::parse(&address) {
                Some(address) => Applicant::connect(&edge, address, credential, &peer).await,
                None => Err(Error::unauthorized("the address has no id scope")),
            })
        });
    }

    pub(super) fn on_registrant_checked(&mut self, result: Result<Applicant, Error>) {
        let Some(Registrant::Checking(waiting)) = self.registrant.take().map(|boxed| *boxed) else {
            return;
        };
        match result {
            Ok(applicant) => {
                self.drop_at_failover(applicant.edge().clone());
                self.registrant = Some(Box::new(Registrant::Accepted(applicant)));
                self.restart_proof_timeout();
                // A no-op if the SASL exchange is over.
                self.engine.authenticate(SaslCode::Ok);
                for attaching in waiting {
                    self.on_attaching(attaching);
                }
            }
            Err(refused) => {
                metrics::refused(refused.code().name());
                let is_transient = refused.is_transient();
                self.engine.authenticate(if is_transient {
                    SaslCode::SysTemp
                } else {
                    SaslCode::Auth
                });
                for attaching in waiting {
                    let _ = self
                        .engine
                        .refuse(attaching.link, amqp_error(&refused, refused.message()));
                }
            }
        }
    }

    /// Handles an attach that names a registration address, or that comes from a provisioning device.
    pub(super) fn attach_registration(&mut self, attaching: Attaching) -> Result<(), Refusal> {
        let refused = |reason: &str| Err(Refusal::new(ErrorCode::IotHubUnauthorizedAccess, reason));
        let text = address_of(&attaching).unwrap_or_default().to_owned();
        let address = DeviceAddress::parse(&text);
        match self.registrant.as_deref_mut() {
            Some(Registrant::Accepted(applicant))
                if address.is_some_and(|address| applicant.has_address(address)) =>
            {
                let properties = attaching.properties.as_ref();
                let agent = properties.and_then(|map| map.get("com.microsoft:client-version"));
                if let Some(agent) = agent.and_then(Value::as_text) {
                    applicant.set_agent(agent);
                }
                self.attach_service(attaching, Service::Registration);
            }
            Some(Registrant::Checking(waiting)) if waiting.len() < limits::MAX_UNPROVEN_LINKS => {
                waiting.push(attaching)
            }
            Some(_) => {
                return refused(
                    "a provisioning device may attach only the links of its registration",
                );
            }
            None if self.is_bound || !self.links.is_empty() => {
                return refused("provisioning requires a separate connection");
            }
            None => {
                let credential = self.grants.certificate();
                self.check_registrant(&text, credential, vec![attaching]);
            }
        }
        Ok(())
    }

    pub(super) fn applicant(&self) -> Option<&Applicant> {
        match self.registrant.as_deref()? {
            Registrant::Accepted(applicant) => Some(applicant),
            Registrant::Checking(_) => None,
        }
    }

    /// Handles a provisioning request. It is settled only after it is served, so that an error can be its outcome.
    pub(super) fn on_registration_request(&mut self, delivery: &Delivery, guard: DeliveryGuard) {
        let link = delivery.link;
        let id = delivery.delivery;
        let (Some(applicant), Some(session)) = (
            self.applicant().cloned(),
            self.links.get(&link).map(|link| link.session),
        ) else {
            return;
        };
        let message = match Message::decode(&delivery.payload) {
            Ok(message) => message,
            Err(error) => {
                let refusal = Refusal::new(ErrorCode::ArgumentInvalid, error.to_string());
                return self.send_outcome(link, id, Err(refusal));
            }
        };
        self.restart_proof_timeout();
        let mut to = ReplyTo::of(session, &message, guard);
        let correlation = message
            .properties
            .as_ref()
            .and_then(|properties| properties.correlation_id.clone());
        to.correlation = correlation.or(to.correlation.take());
        self.start_work(async move {
            let result = match property(&message, "iotdps-operation-type") {
                Some(REGISTER) => applicant.register(&body_of(&message.body)).await,
                Some("iotdps-get-operationstatus") => {
                    applicant.poll(property(&message, "iotdps-operation-id").unwrap_or_default()).await
                }
                _ => Err(Error::invalid(
                    "invalid iotdps-operation-type: expected iotdps-register or iotdps-get-operationstatus",
                )),
            };
            Done::RegistrationServed(Box::new(ServedRegistration { link, delivery: id, to, result }))
        });
    }

    pub(super) fn on_registration_served(&mut self, served: ServedRegistration) {
        let ServedRegistration {
            link,
            delivery,
            to,
            result,
        } = served;
        self.restart_proof_timeout();
        match result {
            Ok(reply) => {
                self.send_outcome(link, delivery, Ok(()));
                let response = response(&to, &reply);
                self.reply(Service::Registration, to, response);
            }
            Err(refused) => {
                let body = self
                    .applicant()
                    .map(|applicant| applicant.report(&self.peer, &refused));
                // The SDK for C# parses the description as JSON.
                let state =
                    DeliveryState::rejected(amqp_error(&refused, &body.unwrap_or_default()));
                let _ = self.engine.settle(link, delivery, state);
            }
        }
    }
}

fn body_of(body: &Body) -> Vec<u8> {
    match (body, body.to_value()) {
        (Body::Data(sections), _) => sections.concat(),
        // Until April 2019, the SDK for C# sent the operation type as the body of a request without a payload.
        (_, Some(Ok(Value::String(text)))) if text == REGISTER => Vec::new(),
        (_, Some(Ok(Value::String(text)))) => text.into_bytes(),
        (_, Some(Ok(Value::Binary(bytes)))) => bytes.to_vec(),
        _ => Vec::new(),
    }
}

fn response(to: &ReplyTo, reply: &Reply) -> Bytes {
    let message = Message {
        properties: Some(Properties {
            correlation_id: to.correlation.clone(),
            ..Properties::default()
        }),
        application_properties: (reply.status() == 202)
            .then(|| Map::new().string("retry-after", RETRY_AFTER_SECONDS.to_string())),
        body: Body::Data(vec![reply.body().into()]),
        ..Message::default()
    };
    message.to_bytes()
}

/// Converts a provisioning error. The Node.js SDK retries only after `amqp:internal-error` and after throttling.
/// Source: azure-iot-sdk-node, `provisioning/transport/amqp/src/amqp.ts`.
fn amqp_error(refused: &Error, description: &str) -> AmqpError {
    let condition = match refused.code().http_status() {
        500.. => condition::INTERNAL_ERROR,
        _ => error::condition_of(refused.code()),
    };
    let error = AmqpError::new(condition, description);
    if refused.is_transient() {
        error.with_info(Map::new().symbol("retry-after", RETRY_AFTER_SECONDS.to_string()))
    } else {
        error
    }
}
