//! The ways in which a message leaves its queue.

/// The outcome of a message.
///
/// Source: IoT Hub developer guide, cloud-to-device messages, message feedback, `statusCode`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, bincode::Encode, bincode::Decode)]
pub enum FeedbackStatus {
    /// The device completed it.
    Success,
    /// Its time to live expired.
    Expired,
    /// It was abandoned the maximum number of times.
    DeliveryCountExceeded,
    /// The device rejected it.
    Rejected,
    /// A back end purged the queue.
    Purged,
}

/// Why a message was dead-lettered.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, bincode::Encode, bincode::Decode)]
pub enum DeadLetterReason {
    /// Its time to live expired.
    Expired,
    /// It was abandoned the maximum number of times.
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

    /// Returns the `statusCode` of a record.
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

    /// Returns the status that feedback reports for this reason.
    pub const fn status(self) -> FeedbackStatus {
        match self {
            Self::Expired => FeedbackStatus::Expired,
            Self::DeliveryCountExceeded => FeedbackStatus::DeliveryCountExceeded,
            Self::Rejected => FeedbackStatus::Rejected,
        }
    }
}
