//! Delays a request whose JWT has an unknown key until the hub has tried to fetch that key from the identity provider.

use bytes::Bytes;
use roost_edge::Refusal;

use super::done::DelayedRequest;
use super::management::error_response;
use super::{Connection, Done};
use crate::codec::message::Message;
use crate::link::Service;
use crate::request::ReplyTo;

impl Connection {
    /// Returns `to` if a request with this token can be served now. Otherwise it is served later.
    pub(super) fn delay_for_signing_key(
        &self,
        service: Service,
        to: ReplyTo,
        payload: &Bytes,
        token: Option<&str>,
    ) -> Option<ReplyTo> {
        let Some(loading) = token.and_then(|token| self.edge.load_signing_key(token)) else {
            return Some(to);
        };
        let payload = payload.clone();
        let request = Box::new(DelayedRequest {
            service,
            to,
            payload,
        });
        self.start_work(async move { Done::SigningKey(request, loading.await) });
        None
    }

    pub(super) fn on_signing_key(&mut self, request: DelayedRequest, result: Result<(), Refusal>) {
        let DelayedRequest {
            service,
            to,
            payload,
        } = request;
        if let Err(refusal) = result {
            if self.drops_unless_primary() {
                return;
            }
            let response = error_response(&to, &refusal);
            return self.reply(service, to, response);
        }
        // The payload was decoded once before, so this does not fail.
        let message = Message::decode(&payload).unwrap_or_default();
        match service {
            Service::Cbs => self.serve_put_token(to, &message),
            _ => self.serve_management(to, &message),
        }
    }
}
