//! A stream request, as delivered to the device's protocol handler.

use std::fmt;

use roost_model::device_stream::BridgePath;
use tokio::sync::oneshot;

use crate::wire::device_stream::OfferResult;

/// A service's stream request, which the device accepts or rejects.
pub struct StreamOffer {
    /// The name that the service chose.
    pub name: String,
    /// Where the device opens its WebSocket.
    pub path: BridgePath,
    /// The bearer token for the WebSocket.
    pub token: String,
    /// The version of multiplexing that the service offers.
    pub multiplex: Option<u8>,
    pub reply: StreamReply,
}

/// Sends the device's response. Dropping it reports that the connection was lost.
#[derive(Debug)]
pub struct StreamReply(pub(crate) oneshot::Sender<OfferResult>);

impl StreamReply {
    /// Accepts the stream, with the version of multiplexing that the device chose.
    pub fn accept(self, multiplex: Option<u8>) {
        let _ = self.0.send(OfferResult::Accepted { multiplex });
    }

    /// Rejects the stream.
    pub fn reject(self) {
        let _ = self.0.send(OfferResult::Rejected);
    }

    /// Returns whether the response timeout has passed.
    pub fn is_over(&self) -> bool {
        self.0.is_closed()
    }
}

/// Leaves out the token.
impl fmt::Debug for StreamOffer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("StreamOffer")
            .field("name", &self.name)
            .field("path", &self.path)
            .finish_non_exhaustive()
    }
}
