//! A device's last will, stored when its connection is lost.

use roost_model::Event;

const TYPE_PROPERTY: &str = "iothub-MessageType";
const TYPE_VALUE: &str = "Will";

/// An MQTT will, stored as telemetry when the connection is lost.
#[derive(Debug, Clone, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct Will(pub Event);

impl Will {
    /// Returns the event to store, with its message type forced to `Will`.
    ///
    /// Source: IoT Hub developer guide, "Communicate with an IoT hub using the MQTT protocol", will.
    pub(crate) fn telemetry(&self) -> Event {
        let mut event = self.0.clone();
        event.properties.retain(|(name, _)| name != TYPE_PROPERTY);
        event
            .properties
            .push((TYPE_PROPERTY.to_owned(), Some(TYPE_VALUE.to_owned())));
        event
    }
}

impl From<Event> for Will {
    fn from(event: Event) -> Self {
        Self(event)
    }
}

#[cfg(test)]
mod tests {
    use roost_model::{SystemProperty, codec};

    use super::*;

    fn will() -> Will {
        Will(Event {
            system: vec![(SystemProperty::ContentType, "text/plain".into())],
            properties: vec![("a".into(), Some("b".into())), ("flag".into(), None)],
            body: b"gone".as_slice().into(),
        })
    }

    #[test]
    fn a_will_reads_back() {
        let bytes = codec::encode(1, &will());
        assert_eq!(codec::decode::<Will>(1, &bytes).unwrap().1, will());
    }

    #[test]
    fn the_telemetry_of_a_will_is_marked_once() {
        let mut will = will();
        will.0
            .properties
            .push((TYPE_PROPERTY.into(), Some("Telemetry".into())));
        let marks: Vec<_> = will
            .telemetry()
            .properties
            .into_iter()
            .filter(|(name, _)| name == TYPE_PROPERTY)
            .collect();
        assert_eq!(
            marks,
            [(TYPE_PROPERTY.to_owned(), Some(TYPE_VALUE.to_owned()))]
        );
    }
}
