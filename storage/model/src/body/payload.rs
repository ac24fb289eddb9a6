//! A body, with the properties that decide how it is read.

use crate::event::raw::Property;
use crate::event::{Record, SystemProperty};
use crate::plain::{TOPIC_PROPERTY, is_notice_delivery};

/// A view of a message that borrows all its parts.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Payload<'a> {
    pub(crate) device: &'a str,
    /// `None` for a plain MQTT client, which is a temporary module.
    pub(crate) module: Option<&'a str>,
    /// The Plug and Play component. `None` for a plain MQTT message.
    pub(crate) component: Option<&'a str>,
    /// The topic of a plain MQTT message.
    pub(crate) topic: Option<&'a str>,
    /// The property that marks a plain MQTT message.
    pub(super) delivery: Option<&'a str>,
    pub(super) content_type: Option<&'a str>,
    pub(super) content_encoding: Option<&'a str>,
    pub(crate) bytes: &'a [u8],
}

impl<'a> Payload<'a> {
    /// A corrupt record has an empty body.
    pub(crate) fn of(record: &'a Record) -> Self {
        let mut payload = Self::default();
        let (device, module) = record.sender_ids().unwrap_or_default();
        let bytes = record.visit_properties(|property| {
            let (field, value) = match property {
                Property::System(SystemProperty::MqttDelivery, it) => (&mut payload.delivery, it),
                Property::System(SystemProperty::Subject, it) => (&mut payload.component, it),
                Property::System(SystemProperty::ContentType, it) => {
                    (&mut payload.content_type, it)
                }
                Property::System(SystemProperty::ContentEncoding, it) => {
                    (&mut payload.content_encoding, it)
                }
                Property::Application(TOPIC_PROPERTY, Some(it)) => (&mut payload.topic, it),
                _ => return,
            };
            field.get_or_insert(value);
        });
        let is_plain = payload.delivery.is_some();
        Self {
            device,
            module: module.filter(|_| !is_plain),
            component: payload.component.filter(|_| !is_plain),
            topic: payload.topic.filter(|_| is_plain),
            bytes: bytes.unwrap_or_default(),
            ..payload
        }
    }

    /// Returns whether a gateway has sent it about the device.
    pub(crate) fn is_notice(&self) -> bool {
        self.delivery.is_some_and(is_notice_delivery)
    }

    /// Returns whether it deletes a retained message. As protobuf, it would be all zeros.
    pub(super) fn is_deletion(&self) -> bool {
        self.bytes.is_empty() && self.delivery == Some(crate::plain::RETAINED)
    }
}
