//! Publish and subscribe for plain MQTT clients.
