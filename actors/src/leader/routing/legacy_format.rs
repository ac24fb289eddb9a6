//! Converts plain MQTT messages to the older format for endpoints created before release 0.4, because their
//! consumers expect that format.

use std::collections::HashMap;
use std::sync::Arc;

use roost_model::DeviceId;
use roost_model::routing::{EndpointType, RoutedMessage};

/// The maximum number of devices whose topic is remembered.
const MAX_DEVICES: usize = 256;

pub(super) struct LegacyFormat {
    /// The first topic of each device. `None` if the endpoint does not store time series, or the warning about merged
    /// topics was already returned.
    topics: Option<HashMap<DeviceId, String>>,
}

impl LegacyFormat {
    pub(super) fn new(kind: EndpointType) -> Self {
        Self {
            topics: (kind == EndpointType::Influxdb).then(HashMap::new),
        }
    }

    /// Converts the messages. Returns a warning the first time that two topics are written to one series.
    pub(super) fn apply(&mut self, messages: &mut [RoutedMessage]) -> Option<String> {
        let mut warning = None;
        for routed in messages.iter_mut().filter(|routed| routed.is_plain()) {
            warning = warning.or_else(|| self.detect_merge(&routed.sender.device, routed.topic()?));
            routed.message = Arc::new(routed.without_plain_format());
        }
        warning
    }

    fn detect_merge(&mut self, device: &DeviceId, topic: &str) -> Option<String> {
        let topics = self.topics.as_mut()?;
        match topics.get(device) {
            Some(first) if first != topic => {
                self.topics = None;
                Some(format!(
                    "the topics of {device} are written to one series: create the endpoint again to get the tag `topic`"
                ))
            }
            None if topics.len() < MAX_DEVICES => {
                topics.insert(device.clone(), topic.to_owned());
                None
            }
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_second_topic_of_one_device_is_reported_once() {
        let mut format = LegacyFormat::new(EndpointType::Influxdb);
        let sent = [("a", "1"), ("a", "1"), ("b", "2"), ("a", "2"), ("a", "3")];
        let warned = sent.map(|(device, topic)| {
            format
                .detect_merge(&DeviceId::parse(device).unwrap(), topic)
                .is_some()
        });
        assert_eq!(warned, [false, false, false, true, false]);
    }
}
