//! Converts routed messages to AMQP messages.

use fe2o3_amqp::types::messaging::{
    ApplicationProperties, Data, Header, Message, MessageAnnotations, Properties,
};
use fe2o3_amqp::types::primitives::Timestamp;
use roost_model::headers::{global_id, headers};
use roost_model::routing::{EndpointType, RoutedMessage};
use roost_model::{HubName, SystemProperty};

use crate::forms::authentication;

/// Maximum size of a property. Source: Azure documentation, "Service Bus quotas". Checked here, because a rejection by
/// Service Bus looks like a transient error.
const MAX_PROPERTY_BYTES: usize = 32 << 10;
const MAX_PROPERTIES_BYTES: usize = 64 << 10;
const MAX_ID_CHARS: usize = 128;
/// RabbitMQ copies the content type and encoding unchecked into short strings of AMQP 0-9-1. A longer one closes the
/// connection of every consumer that gets the message.
const MAX_SYMBOL_BYTES: usize = 255;

#[derive(Debug, thiserror::Error)]
#[error("its properties exceed the limits of Service Bus: 32 KiB for one, 64 KiB for all")]
pub(super) struct PropertiesTooLarge;

pub(super) fn of(
    hub: &HubName,
    kind: EndpointType,
    message: &RoutedMessage,
) -> Result<Message<Data>, PropertiesTooLarge> {
    let system = |name| message.event.system_property(name);
    let is_service_bus = matches!(
        kind,
        EndpointType::ServiceBusQueues | EndpointType::ServiceBusTopics
    );
    // Service Bus refuses a longer id. The device's id and the event's are application properties too.
    let fits = |id: &String| !is_service_bus || id.encode_utf16().count() <= MAX_ID_CHARS;
    let id = (system(SystemProperty::MessageId)
        .map(str::to_owned)
        .filter(fits))
    .or_else(|| Some(global_id(hub, message)).filter(fits))
    .unwrap_or_else(|| message.id());
    // The content type and encoding are AMQP symbols, which must be ASCII.
    let is_symbol = |text: &&str| text.is_ascii() && text.len() <= MAX_SYMBOL_BYTES;
    let symbol = |name| system(name).filter(is_symbol).map(Into::into);
    let properties = Properties {
        message_id: Some(id.into()),
        correlation_id: system(SystemProperty::CorrelationId).map(|id| id.to_owned().into()),
        content_type: symbol(SystemProperty::ContentType),
        content_encoding: symbol(SystemProperty::ContentEncoding),
        ..Properties::default()
    };
    let mut application = headers(hub, message);
    for (name, value) in authentication(message) {
        application.push((name, value));
    }
    let sizes = || {
        application
            .iter()
            .map(|(name, value)| name.len() + value.len())
    };
    if is_service_bus
        && (sizes().any(|size| size > MAX_PROPERTY_BYTES)
            || sizes().sum::<usize>() > MAX_PROPERTIES_BYTES)
    {
        return Err(PropertiesTooLarge);
    }
    // Event Hubs and Service Bus keep the order within a partition key.
    let mut annotations =
        MessageAnnotations::builder().insert("x-opt-partition-key", message.sender.device.as_str());
    if kind == EndpointType::EventHubs {
        // The clients of Event Hubs take system properties from the annotations.
        let time = Timestamp::from_milliseconds(message.enqueued_at.as_millis().cast_signed());
        annotations = annotations
            .insert("iothub-enqueuedtime", time)
            .insert("iothub-message-source", message.kind().name());
        for (name, value) in application
            .iter()
            .filter(|(name, _)| name.starts_with("iothub-connection-"))
        {
            annotations = annotations.insert(*name, value.to_string());
        }
    }
    let application = (application.into_iter()).fold(
        ApplicationProperties::builder(),
        |builder, (name, value)| builder.insert(name, value.into_owned()),
    );
    Ok(Message::builder()
        .header(Header::builder().durable(true).build())
        .message_annotations(annotations.build())
        .properties(properties)
        .application_properties(application.build())
        .data(message.event.body.to_vec())
        .build())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::{hub, message};

    #[test]
    fn a_content_type_is_left_out_unless_it_fits_a_short_string() {
        for (length, is_kept) in [(255, true), (256, false)] {
            let event = roost_model::Event {
                system: vec![(SystemProperty::ContentType, "x".repeat(length))],
                ..Default::default()
            };
            let message = crate::tests::routed("d", &event);
            let converted = of(&hub(), EndpointType::EventHubs, &message).unwrap();
            assert_eq!(
                converted.properties.unwrap().content_type.is_some(),
                is_kept
            );
        }
    }

    #[test]
    fn an_id_that_is_too_long_for_service_bus_is_only_a_property() {
        let long_hub =
            HubName::parse(&["a", "b", "c"].map(|part| part.repeat(50)).join(".")).unwrap();
        for (hub, kind, length, replacement) in [
            (hub(), EndpointType::ServiceBusQueues, 128, None),
            (
                hub(),
                EndpointType::ServiceBusTopics,
                129,
                Some("hub.example/2-3000009"),
            ),
            (
                long_hub,
                EndpointType::ServiceBusQueues,
                129,
                Some("2-3000009"),
            ),
            (hub(), EndpointType::Amqp, 129, None),
        ] {
            let id = "é".repeat(length);
            let event = roost_model::Event {
                system: vec![(SystemProperty::MessageId, id.clone())],
                ..Default::default()
            };
            let converted = of(&hub, kind, &crate::tests::routed("d", &event)).unwrap();
            let expected = replacement.unwrap_or(&id).to_owned();
            assert_eq!(
                converted.properties.unwrap().message_id,
                Some(expected.into())
            );
            let application = converted.application_properties.unwrap();
            assert_eq!(application.get("message-id"), Some(&id.into()));
        }
    }

    #[test]
    fn only_service_bus_limits_the_size_of_properties() {
        let fits = |kind, sizes: &[usize]| {
            let values = Vec::from_iter(sizes.iter().map(|size| "x".repeat(size - 1)));
            let properties = ["a", "b"]
                .into_iter()
                .zip(values.iter().map(String::as_str));
            of(&hub(), kind, &message("d", &Vec::from_iter(properties), "")).is_ok()
        };
        for kind in [
            EndpointType::ServiceBusQueues,
            EndpointType::ServiceBusTopics,
        ] {
            assert!(fits(kind, &[MAX_PROPERTY_BYTES, 30_000]));
            assert!(!fits(kind, &[MAX_PROPERTY_BYTES + 1]));
            assert!(!fits(kind, &[MAX_PROPERTY_BYTES; 2]));
        }
        assert!(fits(EndpointType::EventHubs, &[40_000; 2]));
    }
}
