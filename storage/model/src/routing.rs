//! Message routing: the document of a hub's routes and endpoints, its conditions, and the messages that it selects.
//!
//! ```text
//! Routing ──revise──► HubRouting ──► Selector (one endpoint) ──select──► RoutedMessage ──► a sink
//!                                                                  ▲
//!                                                   Record ──► Message
//! ```

mod document;
mod endpoint;
mod endpoint_lists;
mod intent;
mod lenient;
mod message;
mod readings;
mod revise;
mod route;
mod routed_reading;
mod routes;
mod sample;
mod secret;
mod selector;
mod state;
mod unreadable;
mod worker;

pub use crate::body::{escaped_units, replace_lone_surrogates};
pub use crate::condition::{Condition, InvalidCondition, Place, Subject, Truth, TwinUse};
pub use document::{InvalidRouting, Routing};
pub use endpoint::{
    ChatFormat, ConnectionParts, Encoding, Endpoint, EndpointType, FileSettings, LABEL_KEY,
    RECIPIENTS_KEY, Schedule,
};
pub use endpoint_lists::Endpoints;
pub use intent::SYSTEM_NAMES;
pub(crate) use intent::describe_mistake;
pub use message::{Message, RoutedMessage, twin_for_conditions};
pub use revise::HubRouting;
pub use route::{BUILT_IN_ENDPOINT, Enrichment, FALLBACK_NAME, Route, RouteInput, RouteSource};
pub use routed_reading::RoutedReading;
pub use routes::Routes;
pub use sample::Sample;
pub use secret::{MASK, Secret};
pub use selector::Selector;
pub use unreadable::UnreadableBody;
pub use worker::{
    Failure, FailureKind, Health, RouteWorkerId, RouteWorkerRecord, RouteWorkerStart, Seal,
    SetAside,
};

#[cfg(test)]
mod tests;
