//! Delivers a stream offer to the device's session.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::oneshot;

use crate::node::device_stream::offer::{StreamOffer, StreamReply};
use crate::node::{Context, Delivery, ServeAtNode};
use crate::wire::device_stream::{OfferResult, OfferStream};
use crate::wire::reply::ReplyPort;

impl ServeAtNode for OfferStream {
    fn serve(self, context: &Arc<Context>, reply: ReplyPort<Self::Answer>) {
        let Some(session) = context.session(&self.identity, self.epoch) else {
            return reply.send(OfferResult::NoSession);
        };
        let (sender, response) = oneshot::channel();
        let offer = Delivery::Stream(Box::new(StreamOffer {
            name: self.name,
            path: self.path,
            token: self.token.0,
            multiplex: self.multiplex,
            reply: StreamReply(sender),
        }));
        if session.inbox.push(offer).is_err() {
            return reply.send(OfferResult::InboxFull);
        }
        let timeout = Duration::from_millis(self.response_ms.into());
        context.spawn(async move {
            reply.send(match tokio::time::timeout(timeout, response).await {
                Ok(response) => response.unwrap_or(OfferResult::ConnectionLost),
                Err(_) => OfferResult::TimedOut,
            });
        });
    }
}
