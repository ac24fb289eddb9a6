//! The hub's side of device streams: it relays the messages of two WebSockets, which may be at different nodes.
//!
//! ```text
//!  first end ══ socket ─ pipe ─ splice ─ pipe ─ socket ══ second end
//!               └───── the host's node ─────┘   └─ any node
//! ```
//!
//! | module | job |
//! |---|---|
//! | `frame` | WebSocket frames: checks and unmasks those of a client |
//! | `socket` | one WebSocket: data, pings and the closing handshake |
//! | `message` | the messages in a pipe, and the causes of a stream's end |
//! | `splice` | both pipes at the host: pairing, counting, limits and revocation |
//! | `audit`, `metrics` | log lines, events and metrics |
//!
//! The host is the node to which the first end connected. A pipe is a two-way message channel, which may cross nodes.
//! Each stage buffers at most one message of about 64 KiB, so an end that stops reading applies back-pressure to the
//! other. The requests between nodes, the tokens and the counts of open streams are in `roost_actors`.

mod audit;
mod frame;
mod message;
mod metrics;
mod socket;
mod splice;

use std::future::pending;

use roost_actors::{HubClient, HubError, JoinedStream, StreamCall, StreamPipe, StreamTicket};
use roost_model::credential::ServiceCredential;
use roost_model::device_stream::Side;
use tokio::io::{AsyncRead, AsyncWrite};

use audit::Audit;
use message::Cause;
pub use metrics::describe;

/// Calls [`HubClient::request_stream`] and counts the result in the metrics.
///
/// # Errors
/// As [`HubClient::request_stream`].
pub async fn request(
    hub: &HubClient,
    call: StreamCall,
    caller: ServiceCredential,
) -> Result<Option<StreamTicket>, HubError> {
    let response = hub.request_stream(call, caller).await;
    let result = match &response {
        Ok(Some(_)) => "Accepted",
        Ok(None) => "Rejected",
        Err(error) => error.code().name(),
    };
    metrics::requested(hub.cluster_hub().label(), result);
    response
}

/// Relays one end of a stream until the stream ends. `socket` has completed the WebSocket handshake, and `stop`
/// resolves when the node ends its streams.
pub async fn relay(
    hub: HubClient,
    stream: JoinedStream,
    side: Side,
    socket: impl AsyncRead + AsyncWrite,
    stop: impl Future<Output = ()>,
) {
    match stream {
        JoinedStream::Host(stream) => {
            let (socket_pipe, splice_pipe) = StreamPipe::pair();
            tokio::join!(
                socket::relay_socket(socket, side, socket_pipe, pending()),
                splice::run(hub, stream, side, splice_pipe, stop),
            );
        }
        JoinedStream::Guest(guest) => {
            let mut summary = guest.summary;
            let audit = Audit::new(hub, guest.generation);
            let outcome = socket::relay_socket(socket, side, guest.pipe, stop).await;
            // The host normally records the end, but it may have failed.
            if outcome.end.cause == Cause::NodeLost {
                (summary.bytes_to_device, summary.bytes_from_device) = match side {
                    Side::Service => (outcome.read, outcome.written),
                    Side::Device => (outcome.written, outcome.read),
                };
                audit.ended(summary, &outcome.end).await;
            }
        }
    }
}
