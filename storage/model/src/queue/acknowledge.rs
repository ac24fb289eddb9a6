//! The feedback that a message's sender requests.

use super::FeedbackStatus;

/// `iothub-ack`: for which outcomes of a message a feedback record is kept.
///
/// Source: IoT Hub developer guide, cloud-to-device messages, message feedback.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default, bincode::Encode, bincode::Decode)]
pub enum Acknowledge {
    #[default]
    None,
    /// Feedback if the device completes the message.
    Positive,
    /// Feedback if the message is dead-lettered or purged.
    Negative,
    /// Feedback for every outcome.
    Full,
}

impl Acknowledge {
    pub const ALL: [Self; 4] = [Self::None, Self::Positive, Self::Negative, Self::Full];

    /// Returns the property's value.
    pub const fn name(self) -> &'static str {
        match self {
            Self::None => "none",
            Self::Positive => "positive",
            Self::Negative => "negative",
            Self::Full => "full",
        }
    }

    /// Parses the property's value, ignoring case. `positiveonly` and `negativeonly` are aliases, which Java's service
    /// SDK sends.
    pub fn parse(text: &str) -> Option<Self> {
        let names = Self::ALL.map(|mode| (mode.name(), mode));
        let aliases = [
            ("positiveonly", Self::Positive),
            ("negativeonly", Self::Negative),
        ];
        names
            .into_iter()
            .chain(aliases)
            .find_map(|(name, mode)| name.eq_ignore_ascii_case(text).then_some(mode))
    }

    /// Returns whether the sender requested feedback for `status`.
    pub const fn wants(self, status: FeedbackStatus) -> bool {
        match self {
            Self::None => false,
            Self::Positive => matches!(status, FeedbackStatus::Success),
            Self::Negative => !matches!(status, FeedbackStatus::Success),
            Self::Full => true,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_read_in_any_case_and_unknown_ones_are_none() {
        for mode in Acknowledge::ALL {
            assert_eq!(Acknowledge::parse(mode.name()), Some(mode));
            assert_eq!(Acknowledge::parse(&mode.name().to_uppercase()), Some(mode));
        }
        assert_eq!(Acknowledge::parse(""), None);
        assert_eq!(Acknowledge::parse("both"), None);
    }

    #[test]
    fn only_positive_and_negative_have_an_alias() {
        for (text, mode) in [
            ("positiveonly", Some(Acknowledge::Positive)),
            ("NegativeOnly", Some(Acknowledge::Negative)),
            ("fullonly", None),
            ("only", None),
        ] {
            assert_eq!(Acknowledge::parse(text), mode, "{text}");
        }
    }

    #[test]
    fn each_mode_requests_feedback_for_its_outcomes() {
        for status in FeedbackStatus::ALL {
            let requested = Acknowledge::ALL.map(|mode| mode.wants(status));
            let is_success = status == FeedbackStatus::Success;
            assert_eq!(
                requested,
                [false, is_success, !is_success, true],
                "{status:?}"
            );
        }
    }
}
