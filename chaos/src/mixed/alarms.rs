//! A gateway whose sensors take turns, and cross a threshold with every reading. Whichever node is killed, each sensor's
//! alarm events must be exactly those that its stored messages call for, each with the value that raised it. A muted sensor
//! must have none. The measurement is kept, and its summaries must count each stored message once.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use reqwest::Method;
use roost_model::{DeviceId, partition_of};
use serde_json::{Value, json};
use tokio::task::JoinSet;

use super::back_end::BackEnd;
use crate::harness::{Fleet, ServiceClient, Timeout, from_now, until};
use crate::load::AUDITED_BY_SENDER;

const DEVICE: &str = "mixed-alarm";
const RULE: &str = "/alarms/rules/odd";
const MEASUREMENT: &str = "/measurements/n";
/// A number belongs to the sensor with its remainder. The count is odd, so that each gets odd and even numbers in turn.
const SENSORS: u64 = 3;
const MUTED_SENSOR: u64 = 0;
const SEND_INTERVAL: Duration = Duration::from_millis(100);
/// The fewest alarms that a run must raise.
const MIN_RAISED: usize = 10;
const WAIT_TIMEOUT: Timeout = Timeout::seconds(60);

/// A rule that raises an alarm for an odd number, and a device that counts.
#[derive(Debug)]
pub(super) struct Alarms {
    node: ServiceClient,
    partition: u16,
    sender: JoinSet<()>,
}

/// The numbers in a sensor's stored messages, and the transitions of its alarm.
#[derive(Debug, Default)]
struct Sensor {
    numbers: Vec<u64>,
    transitions: Vec<Transition>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Transition {
    /// Raised by the message with this number.
    Raised(u64),
    Cleared,
}

impl Alarms {
    /// Creates the measurement, the rule and the mute, and starts the device. Returns once the rule has raised an alarm.
    pub(super) async fn start(fleet: &Fleet, nodes: u64) -> anyhow::Result<Self> {
        let node = fleet.service(1)?;
        let device: DeviceId = DEVICE.parse()?;
        let token = node.create_device(&device).await?.token();
        let measurement =
            json!({"sources": [{"path": "n", "sensor": "probe"}], "keep": {"for": "2d"}});
        node.call::<Value>(Method::PUT, MEASUREMENT, Some(&measurement))
            .await?;
        let rule = json!({"raiseWhen": "measurement('n') % 2 = 1", "targetCondition": format!("deviceId = '{DEVICE}'")});
        node.call::<Value>(Method::PUT, RULE, Some(&rule)).await?;
        let mute = json!({"rule": "odd", "sensor": MUTED_SENSOR.to_string(), "duration": "1d"});
        node.call::<Value>(Method::POST, "/alarms/mutes", Some(&mute))
            .await?;
        let services: anyhow::Result<Arc<[_]>> = (1..=nodes).map(|id| fleet.service(id)).collect();
        let mut sender = JoinSet::new();
        sender.spawn(count(BackEnd::new(services?, 0), token));
        let alarms = Self {
            partition: partition_of(&device, node.partition_count().await?).0,
            node,
            sender,
        };
        alarms.wait_for_raised(1).await?;
        Ok(alarms)
    }

    pub(super) async fn stop_device(&mut self) {
        self.sender.shutdown().await;
    }

    /// Stops the device, deletes the rule, and describes the violation, if there is one. All nodes must be up.
    pub(super) async fn finish(mut self) -> anyhow::Result<Option<String>> {
        self.wait_for_raised(MIN_RAISED).await?;
        self.stop_device().await;
        // The rule lags behind the stream, so a difference counts only if it stays.
        let agreement = until("the alarms of all messages", WAIT_TIMEOUT, async || {
            for (sensor, found) in (0..).zip(self.read().await?) {
                let is_muted = sensor == MUTED_SENSOR;
                ensure!(
                    found.transitions.is_empty() == is_muted,
                    "sensor {sensor} has {:?}",
                    found.transitions
                );
                compare(&found.numbers, &found.transitions)
                    .with_context(|| format!("sensor {sensor}"))?;
                let expected = [found.numbers.len() as u64, found.numbers.iter().sum()];
                let summarized = self.summarized(sensor).await?;
                ensure!(
                    summarized == expected,
                    "sensor {sensor} has the count and sum {summarized:?}, not {expected:?}"
                );
            }
            Ok(())
        });
        let violation = agreement.await.err();
        let deletion = self.node.authorized(Method::DELETE, RULE).send().await?;
        deletion.error_for_status()?;
        Ok(violation.map(|error| format!("{DEVICE}: {error:#}")))
    }

    /// Returns the count and the sum of a sensor's readings, from a report that uses the summaries.
    async fn summarized(&self, sensor: u64) -> anyhow::Result<[u64; 2]> {
        let yesterday = from_now(Duration::ZERO).as_secs() / 86_400 - 1;
        let path = format!(
            "/readings?measurement=n&device={DEVICE}&by=sensor&aggregate=count,sum&from={}",
            yesterday * 86_400_000
        );
        let report: Value = self.node.call(Method::GET, &path, None).await?;
        let row = &report["rows"][sensor as usize];
        Ok(["count", "sum"].map(|name| row[name].as_f64().unwrap_or_default() as u64))
    }

    async fn wait_for_raised(&self, minimum: usize) -> anyhow::Result<()> {
        until("alarms", WAIT_TIMEOUT, async || {
            let found =
                Vec::from_iter(self.read().await?.into_iter().flat_map(|it| it.transitions));
            let raised = found.iter().filter(|one| **one != Transition::Cleared);
            ensure!(raised.count() >= minimum, "only {found:?}");
            Ok(())
        })
        .await
    }

    async fn read(&self) -> anyhow::Result<[Sensor; SENSORS as usize]> {
        let mut sensors: [Sensor; SENSORS as usize] = Default::default();
        let events = self.node.events(self.partition, 0).await?;
        for event in events.iter().filter(|event| event.device() == DEVICE) {
            let body: Value = serde_json::from_slice(&event.body()?)?;
            let name = body["sensor"].as_str().and_then(|name| name.parse().ok());
            let Some(sensor) = name.or(body["probe"].as_u64()) else {
                continue;
            };
            let Sensor {
                numbers,
                transitions,
            } = &mut sensors[sensor as usize];
            match event.property("opType") {
                Some("alarmRaised") => {
                    let number = body["values"]["measurement('n')"].as_u64();
                    transitions.push(Transition::Raised(number.unwrap_or_default()));
                }
                Some("alarmCleared") => transitions.push(Transition::Cleared),
                _ => numbers.extend(body["n"].as_u64()),
            }
        }
        Ok(sensors)
    }
}

/// Sends each number once, to the nodes in turn. A failed attempt leaves a gap.
async fn count(mut back_end: BackEnd, token: String) {
    let path = format!("/devices/{DEVICE}/messages/events");
    let property = format!("iothub-app-{AUDITED_BY_SENDER}");
    for number in 1..=u64::MAX {
        let request = |node: &ServiceClient| {
            node.request(Method::POST, &path)
                .header("Authorization", &token)
                .header(&property, "true")
                .body(json!({"n": number, "probe": number % SENSORS}).to_string())
        };
        back_end.send_request(request).await;
        tokio::time::sleep(SEND_INTERVAL).await;
    }
}

/// Checks the transitions against the stored messages. Messages before the first alarm may precede the rule.
fn compare(numbers: &[u64], found: &[Transition]) -> anyhow::Result<()> {
    let watched = numbers
        .iter()
        .skip_while(|number| found.first() != Some(&Transition::Raised(**number)));
    let mut expected = Vec::new();
    for &number in watched {
        let is_open = matches!(expected.last(), Some(Transition::Raised(_)));
        match (is_open, number % 2 == 1) {
            (false, true) => expected.push(Transition::Raised(number)),
            (true, false) => expected.push(Transition::Cleared),
            _ => {}
        }
    }
    let pairs = expected.iter().zip(found);
    let equal = pairs.take_while(|(left, right)| left == right).count();
    ensure!(
        expected == found,
        "alarm event {equal} is {:?} instead of {:?}",
        found.get(equal),
        expected.get(equal)
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::Transition::{Cleared, Raised};
    use super::compare;

    #[test]
    fn a_missing_or_repeated_alarm_is_a_violation() {
        let numbers = [1, 2, 3, 5, 6, 7];
        compare(&numbers, &[Raised(3), Cleared, Raised(7)]).unwrap();
        compare(&numbers, &[Raised(3), Cleared]).unwrap_err();
        compare(&numbers, &[Raised(3), Raised(5), Cleared, Raised(7)]).unwrap_err();
        compare(
            &numbers,
            &[Raised(3), Cleared, Raised(3), Cleared, Raised(7)],
        )
        .unwrap_err();
    }
}
