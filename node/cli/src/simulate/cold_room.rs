//! The controller of a cold room: the device of `roost dev --demo`.

use std::f64::consts::TAU;

use roost_model::{Identity, Timestamp};
use roost_mqtt::azure;
use roost_mqtt::client::{Client, ClientError, QoS};
use serde_json::{Value, json};

const GET_TWIN: &str = "$iothub/twin/GET/?$rid=1";
const REPORT: &str = "$iothub/twin/PATCH/properties/reported/?$rid=2";
const FACTORY_FIRMWARE: &str = "1.0";
const COMPRESSOR_CYCLE_SECONDS: u64 = 240;
const DOOR_OPEN_SECONDS: f64 = 20.0;
/// How long a faulty compressor stands still, and how long it then works.
const OUTAGE_SECONDS: u64 = 300;
/// How far the temperature rises without the compressor, in degrees Celsius.
const OUTAGE_WARMING: f64 = 7.0;
const MESSAGES_ON_BATTERY: u64 = 3;
const MESSAGES_BEFORE_PROBE_STOPS: u64 = 5;
/// The mean temperature of each freezer, in degrees Celsius.
const FREEZERS: [f64; 4] = [-12.0, -6.0, -19.0, -22.0];

/// The source of a controller's `temperature`.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Probe {
    Working,
    /// The field is missing after the first few messages.
    Stopping,
    /// The field has an error code instead of a number.
    Broken,
    /// The controller is a gateway, and each message has the reading of the next freezer.
    Freezers,
}

/// Measures a room, follows the desired `setpoint` and `fw.version`, and answers the method `ping`.
#[derive(Debug)]
pub(crate) struct ColdRoom {
    /// The room's number, which offsets its compressor and door cycles from those of other rooms.
    number: u64,
    /// Whether it goes offline after a few messages.
    is_on_battery: bool,
    /// When its compressor first stops, if that is faulty.
    first_outage: Option<Timestamp>,
    setpoint: f64,
    probe: Probe,
}

impl ColdRoom {
    pub(crate) fn new(number: u64, is_on_battery: bool) -> Self {
        Self {
            number,
            is_on_battery,
            first_outage: None,
            setpoint: default_setpoint(number),
            probe: Probe::Working,
        }
    }

    pub(crate) fn with_probe(self, probe: Probe) -> Self {
        Self { probe, ..self }
    }

    /// Makes the compressor stop at `start`, and from then on work only half of the time.
    pub(crate) fn with_faulty_compressor(self, start: Timestamp) -> Self {
        Self {
            first_outage: Some(start),
            ..self
        }
    }

    /// Returns whether the compressor is out of order, and how many degrees its outages add to the temperature.
    fn outage(&self, now: Timestamp) -> (bool, f64) {
        let Some(first) = self.first_outage else {
            return (false, 0.0);
        };
        let seconds = now.since(first).as_secs() % (2 * OUTAGE_SECONDS);
        let is_out = seconds < OUTAGE_SECONDS;
        let decay = (-((seconds % OUTAGE_SECONDS) as f64) / 15.0).exp();
        let share = if is_out { 1.0 - decay } else { decay };
        (is_out, OUTAGE_WARMING * share)
    }

    pub(super) fn has_power_for(&self, message_number: u64) -> bool {
        !self.is_on_battery || message_number <= MESSAGES_ON_BATTERY
    }

    /// Returns the body of a message. The first one has the number 1.
    pub(super) fn message(&self, number: u64, now: Timestamp) -> Value {
        let mut body = self.reading(now);
        match self.probe {
            Probe::Working => {}
            Probe::Stopping => {
                if number > MESSAGES_BEFORE_PROBE_STOPS
                    && let Some(fields) = body.as_object_mut()
                {
                    fields.retain(|name, _| name != "temperature");
                }
            }
            Probe::Broken => body["temperature"] = json!("ERR"),
            Probe::Freezers => {
                let index = (number - 1) as usize % FREEZERS.len();
                let sensor = format!("freezer-{}", index + 1);
                body = json!({"sensor": sensor, "temperature": measured(FREEZERS[index], 0.6)});
            }
        }
        body
    }

    /// Returns a reading. It depends on the time, so that the curves continue after a restart.
    fn reading(&self, now: Timestamp) -> Value {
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
        let (is_out, warming) = self.outage(now);
        let is_cooling = cycle.cos() < 0.0 && !is_out;
        let watts = if is_cooling { 850.0 } else { 60.0 };
        json!({
            "temperature": measured(self.setpoint + 0.8 * cycle.sin() + 4.0 * warm_air + warming, 0.2),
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
            .unwrap_or(default_setpoint(self.number));
        let version = ["desired", "reported"]
            .into_iter()
            .find_map(|section| twin[section]["fw"]["version"].as_str())
            .unwrap_or(FACTORY_FIRMWARE);
        let report =
            json!({"setpoint": self.setpoint, "fw": {"version": version, "state": "running"}});
        Some((REPORT.to_owned(), report.to_string()))
    }
}

/// Returns the target temperature of a room without a desired one, from 1 to 4 degrees Celsius.
fn default_setpoint(number: u64) -> f64 {
    4.0 - 0.5 * (number % 7) as f64
}

/// Adds noise to a value, and rounds it to one decimal place.
fn measured(value: f64, noise: f64) -> f64 {
    ((value + noise * (rand::random::<f64>() - 0.5)) * 10.0).round() / 10.0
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

    #[test]
    fn only_a_room_with_a_faulty_compressor_stays_too_warm() {
        let longest_excess = |room: ColdRoom| {
            let is_warm = Vec::from_iter((0..2000).map(|second| {
                let reading = room.reading(Timestamp::from_secs(second));
                reading["temperature"].as_f64().unwrap() > 8.0
            }));
            is_warm.split(|is_warm| !is_warm).map(<[bool]>::len).max()
        };
        for number in 1..=24 {
            assert!(longest_excess(ColdRoom::new(number, false)) < Some(25));
        }
        let faulty = ColdRoom::new(7, false).with_faulty_compressor(Timestamp::from_secs(0));
        assert!((250..400).contains(&longest_excess(faulty).unwrap()));
    }
}
