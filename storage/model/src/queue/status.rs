//! The ways in which a message leaves its queue.

/// The outcome of a message.
///
/// Source: IoT Hub developer guide, cloud-to-device messages, message feedback, `statusCode`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, bincode::Encode, bincode::Decode)]
pub enum FeedbackStatus {
    /// The device completed it.
    Success,
    /// Its time ran out.
    Expired,
    /// It was abandoned as often as a message may be.
    DeliveryCountExceeded,
    /// The device rejected it.
    Rejected,
    /// A back end purged the queue.
    Purged,
}

/// Why a message was given up.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, bincode::Encode, bincode::Decode)]
pub enum DeadLetterReason {
    /// Its time ran out.
    Expired,
    /// It was abandoned as often as a message may be.
    DeliveryCountExceeded,
    /// A receiver rejected it.
    Rejected,
}

impl FeedbackStatus {
    pub const ALL: [Self; 5] = [
        Self::Success,
        Self::Expired,
        Self::DeliveryCountExceeded,
        Self::Rejected,
        Self::Purged,
    ];

    /// `statusCode` of a record.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Success => "Success",
            Self::Expired => "Expired",
            Self::DeliveryCountExceeded => "DeliveryCountExceeded",
            Self::Rejected => "Rejected",
            Self::Purged => "Purged",
        }
    }
}

impl DeadLetterReason {
    pub const ALL: [Self; 3] = [Self::Expired, Self::DeliveryCountExceeded, Self::Rejected];

    /// The status that feedback reports for this reason.
    pub const fn status(self) -> FeedbackStatus {
        match self {
            Self::Expired => FeedbackStatus::Expired,
            Self::DeliveryCountExceeded => FeedbackStatus::DeliveryCountExceeded,
            Self::Rejected => FeedbackStatus::Rejected,
        }
    }
}
