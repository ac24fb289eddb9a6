//! Devices that speak plain MQTT.
