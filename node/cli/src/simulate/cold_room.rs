//! The controller of a cold room: the device of `roost dev --demo`.

use std::f64::consts::TAU;

use roost_model::{Identity, Timestamp};
use roost_mqtt::azure;
use roost_mqtt::client::{Client, ClientError, QoS};
use serde_json::{Value, json};

const GET_TWIN: &str = "$iothub/twin/GET/?$rid=1";
const REPORT: &str = "$iothub/twin/PATCH/properties/reported/?$rid=2";
const FACTORY_FIRMWARE: &str = "1.0";
/// The default target temperature, in degrees Celsius.
const DEFAULT_SETPOINT: f64 = 4.0;
const COMPRESSOR_CYCLE_SECONDS: u64 = 240;
const DOOR_OPEN_SECONDS: f64 = 20.0;
const MESSAGES_ON_BATTERY: u64 = 3;

/// Measures a room, follows the desired `setpoint` and `fw.version`, and answers the method `ping`.
#[derive(Debug)]
pub(crate) struct ColdRoom {
    /// The room's number, which offsets its compressor and door cycles from those of other rooms.
    number: u64,
    /// Whether it goes offline after a few messages.
    is_on_battery: bool,
    setpoint: f64,
}

impl ColdRoom {
    pub(crate) fn new(number: u64, is_on_battery: bool) -> Self {
        Self {
            number,
            is_on_battery,
            setpoint: DEFAULT_SETPOINT,
        }
    }

    pub(super) fn has_power_for(&self, message_number: u64) -> bool {
        !self.is_on_battery || message_number <= MESSAGES_ON_BATTERY
    }

    /// Returns a reading. It depends on the time, so that the curves continue after a restart.
    pub(super) fn reading(&self, now: Timestamp) -> Value {
        let seconds = now.as_secs() + 37 * self.number;
        let cycle =
            TAU * (seconds % COMPRESSOR_CYCLE_SECONDS) as f64 / COMPRESSOR_CYCLE_SECONDS as f64;
        let since_opened = (seconds % (300 + 13 * self.number)) as f64;
        let is_door_open = since_opened < DOOR_OPEN_SECONDS;
        let warm_air = if is_door_open {
            since_opened / DOOR_OPEN_SECONDS
        } else {
            ((DOOR_OPEN_SECONDS - since_opened) / 45.0).exp()
        };
        let measured = |value: f64, noise: f64| {
            ((value + noise * (rand::random::<f64>() - 0.5)) * 10.0).round() / 10.0
        };
        let watts = if cycle.cos() < 0.0 { 850.0 } else { 60.0 };
        json!({
            "temperature": measured(self.setpoint + 0.8 * cycle.sin() + 4.0 * warm_air, 0.2),
            "humidity": measured(78.0 + 2.0 * cycle.sin() + 12.0 * warm_air, 1.0),
            "watts": measured(watts, 20.0),
            "doorOpen": is_door_open,
        })
    }

    /// Subscribes to everything that a back end can send, and requests the twin.
    pub(super) async fn subscribe(client: &Client, identity: &Identity) -> Result<(), ClientError> {
        let messages = azure::devicebound_filter(identity);
        let filters = [
            ("$iothub/twin/res/#", QoS::AtMostOnce),
            ("$iothub/twin/PATCH/properties/desired/#", QoS::AtMostOnce),
            ("$iothub/methods/POST/#", QoS::AtMostOnce),
            (messages.as_str(), QoS::AtLeastOnce),
        ];
        client.subscribe(&filters).await?;
        client
            .publish(GET_TWIN, b"", QoS::AtMostOnce)
            .await?
            .await?;
        Ok(())
    }

    /// Handles a message from the hub, and returns the topic and payload of the reply, if any.
    pub(super) fn reply(&mut self, topic: &str, payload: &[u8]) -> Option<(String, String)> {
        if let Some(call) = topic.strip_prefix("$iothub/methods/POST/") {
            let (name, query) = call.rsplit_once("/?")?;
            let (status, body) = if name == "ping" {
                (200, json!({"setpoint": self.setpoint}))
            } else {
                (404, json!({"error": "the only method is ping"}))
            };
            return Some((
                format!("$iothub/methods/res/{status}/?{query}"),
                body.to_string(),
            ));
        }
        if topic.starts_with("$iothub/twin/PATCH/") {
            return Some((GET_TWIN.to_owned(), String::new()));
        }
        if !topic.starts_with("$iothub/twin/res/200/") {
            return None;
        }
        let twin: Value = serde_json::from_slice(payload).ok()?;
        self.setpoint = twin["desired"]["setpoint"]
            .as_f64()
            .unwrap_or(DEFAULT_SETPOINT);
        let version = ["desired", "reported"]
            .into_iter()
            .find_map(|section| twin[section]["fw"]["version"].as_str())
            .unwrap_or(FACTORY_FIRMWARE);
        let report =
            json!({"setpoint": self.setpoint, "fw": {"version": version, "state": "running"}});
        Some((REPORT.to_owned(), report.to_string()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_room_stays_near_its_desired_setpoint_and_keeps_its_firmware() {
        let mut room = ColdRoom::new(1, false);
        let twin = br#"{"desired": {"setpoint": -18}, "reported": {"fw": {"version": "3"}}}"#;
        let (_, report) = room.reply("$iothub/twin/res/200/?$rid=1", twin).unwrap();
        assert!(report.contains(r#""version":"3""#), "{report}");
        assert_eq!(room.reply("$iothub/twin/res/204/?$rid=2", b""), None);
        for second in 0..1000 {
            let reading = room.reading(Timestamp::from_secs(second));
            let temperature = reading["temperature"].as_f64().unwrap();
            assert!((-19.0..-13.0).contains(&temperature), "{reading}");
        }
    }
}
