//! The edge layer of Roost: protocol-independent device sessions.
//!
//! Protocol crates decode bytes into [`ConnectRequest`]s and [`Event`](roost_model::Event)s, and map [`Refusal`]s and
//! [`CloseReason`]s to their protocol's errors. Authorization happens here and below, never in a protocol crate.

mod accept;
pub mod client_exceptions;
mod connections;
mod edge;
mod file_budget;
mod jwt;
mod listen;
mod metrics;
mod opening;
mod proxy;
mod proxy_header;
mod refusal;
mod request;
mod scope;
mod session;
mod setting;
mod time_slice;
mod tls;
pub mod tunnel;
mod twin;

pub use accept::{Acceptor, Listener};
pub use connections::ConnectionTasks;
pub use edge::{ClientKind, Edge, Principal, QueueRequest, Receive, Settle, TokenReport};
pub use edge::{HandshakeError, SignIn};
pub use file_budget::{FileBudget, FilePermit};
pub use jwt::{explain_refused_token, explain_token_groups, id_token_expiry};
pub use listen::bind_hint;
pub use listen::listen;
pub use metrics::describe;
pub use proxy::{Arrival, ArrivalError, InvalidNetwork, Network, ProxyConfig};
pub use proxy_header::InvalidHeader;
pub use refusal::Refusal;
pub use refusal::answer::{Answer, Cause, Place};
pub use request::{
    Authenticated, ConnectRequest, Departure, PlainOptions, Protocol, Secret, SendRequest,
};
pub use roost_actors::{
    CloseReason, Credential, Delivery, MethodReply, MethodRequest, ReceivedMessage, StreamOffer,
    StreamReply, TroubleKind,
};
pub use session::{EventBatch, Pushed};
pub use session::{Receipt, Session};
pub use setting::{ZeroSetting, none_is_zero};
pub use time_slice::TimeSlice;
pub use tls::{
    CertificateFiles, CertificateSummary, InvalidKey, ServerTls, TlsError, TlsSettings, TlsSuite,
    private_key_from,
};
