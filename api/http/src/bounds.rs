//! The limits that every route declares: `bounds(size, rate, quota)`.

use roost_model::throttle::OperationClass;

/// The size limit, rate class and quota of a route.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Bounds {
    pub(crate) size: Size,
    pub(crate) rate: Rate,
    #[cfg_attr(
        not(test),
        expect(dead_code, reason = "a quota is enforced where its rows are stored")
    )]
    pub(crate) quota: Quota,
}

/// The limit on a request's body. A handler can read the body only as its route declares.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Size {
    /// The body is never read.
    NoBody,
    /// The body is read into memory, up to `https.body_limit`.
    Buffered,
    /// The body is processed as it arrives. Each line, block or frame has a limit.
    Streamed,
}

/// The rate limit that a request counts against.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Rate {
    Twin,
    Method,
    Registry,
    Query,
    Message,
    Job,
    /// The messages, lines or connections that the request carries are throttled individually.
    PerItem,
    /// Not throttled: administration, diagnosis, files, and the consumption of queues and events.
    Unthrottled,
}

/// The quota on the resources that a request creates. It is enforced in the storage path, which all protocols share.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Quota {
    /// The request only reads, deletes, or replaces a value of bounded size.
    NoGrowth,
    /// Devices and modules, with their twins and logins.
    Identities,
    /// Device-to-cloud messages per day.
    Messages,
    /// A device's queue of cloud-to-device messages.
    Queue,
    Files,
    Jobs,
    /// Enrollments and registrations.
    Enrollments,
    /// The hub's configuration documents, and the lists in its settings, such as policies and consumer groups.
    Documents,
    KafkaGroups,
    Tunnels,
    Slots,
    /// The nodes, hubs and addresses of the cluster.
    Cluster,
}

impl Rate {
    /// Returns the throttling class that is charged once for each request, before its handler runs.
    pub(crate) fn class(self) -> Option<OperationClass> {
        match self {
            Self::Twin => Some(OperationClass::Twin),
            Self::Method => Some(OperationClass::Method),
            Self::Registry => Some(OperationClass::Registry),
            Self::Query => Some(OperationClass::Query),
            Self::Message => Some(OperationClass::Message),
            Self::Job => Some(OperationClass::Job),
            Self::PerItem | Self::Unthrottled => None,
        }
    }
}
