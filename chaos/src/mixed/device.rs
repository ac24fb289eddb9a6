//! A device that reports properties, tracks desired properties, receives messages and runs methods.

use std::sync::Arc;
use std::time::Duration;

use roost_model::Identity;
use roost_mqtt::azure;
use roost_mqtt::client::{Client, ClientError, ConnectOptions, Message, QoS};
use serde_json::{Value, json};
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use super::journal::Outcome;
use super::ledger::{Delivery, Ledger, TwinVersions};
use super::stage::{Stage, Ticker, wait_until_after};
use super::topic::Topic;

const RESPONSES: &str = "$iothub/twin/res/#";
const DESIRED: &str = "$iothub/twin/PATCH/properties/desired/#";
const METHODS: &str = "$iothub/methods/POST/#";
/// Pause between attempts to reach a node that is down.
const RECONNECT_BACKOFF: Duration = Duration::from_millis(50);
/// How long a device waits for the response to a report before it makes the next one.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(15);

/// A node and how the device connects to it.
#[derive(Debug, Clone)]
pub(super) struct Route {
    pub(super) node: u64,
    pub(super) options: ConnectOptions,
}

/// One device, which connects to the next node whenever its connection breaks.
#[derive(Debug)]
pub(super) struct Device {
    ledger: Arc<Ledger>,
    routes: Vec<Route>,
    node_index: usize,
    reports: u64,
    /// The number and start time of the unacknowledged report.
    pending_report: Option<(u64, Instant)>,
    /// The start time of the pending twin read.
    reading: Option<Instant>,
}

impl Device {
    /// Creates a device that first connects through the route at index `node_index`.
    pub(super) fn new(ledger: Arc<Ledger>, routes: Vec<Route>, node_index: usize) -> Self {
        Self {
            ledger,
            routes,
            node_index,
            reports: 0,
            pending_report: None,
            reading: None,
        }
    }

    /// Runs the device until the workload has drained.
    pub(super) async fn run(mut self, mut ticker: Ticker, mut stage: watch::Receiver<Stage>) {
        loop {
            let connected = tokio::select! {
                biased;
                () = wait_until_after(&mut stage, Stage::Drain) => return,
                connected = self.connect() => connected,
            };
            let (node, client) = connected;
            let connection = self.ledger.sent.lock().connected(node);
            let ended = self
                .serve(&client, connection, &mut ticker, &mut stage)
                .await;
            self.abandon_pending();
            let Err(why) = ended else {
                client.disconnect().await;
                return;
            };
            // Record the buffered messages: the client has acknowledged them, so they will not be redelivered.
            client.abort();
            while let Some(message) = client.next_message().await {
                if let Some(Topic::Message) = Topic::parse(&message.topic) {
                    self.record_message(connection, &message);
                }
            }
            let broken = Some((Instant::now(), why));
            self.ledger.sent.lock().connections[connection].broken = broken;
            // Vary the next node, or all devices end up at one node.
            self.node_index += 1 + connection % (self.routes.len() - 1).max(1);
        }
    }

    async fn connect(&mut self) -> (u64, Client) {
        loop {
            let route = &self.routes[self.node_index % self.routes.len()];
            match Client::connect(route.options.clone()).await {
                Ok(client) => return (route.node, client),
                Err(_) => self.node_index += 1,
            }
            sleep(RECONNECT_BACKOFF).await;
        }
    }

    /// Runs until the final disconnect. Returns the reason as an error if the connection breaks earlier.
    async fn serve(
        &mut self,
        client: &Client,
        connection: usize,
        ticker: &mut Ticker,
        stage: &mut watch::Receiver<Stage>,
    ) -> Result<(), String> {
        let devicebound = azure::devicebound_filter(&Identity::device(self.ledger.device.clone()));
        let filters = [
            (RESPONSES, QoS::AtMostOnce),
            (DESIRED, QoS::AtMostOnce),
            (METHODS, QoS::AtMostOnce),
            (devicebound.as_str(), QoS::AtLeastOnce),
        ];
        let text = |error: ClientError| error.to_string();
        client.subscribe(&filters).await.map_err(text)?;
        self.read_twin(client, connection).await.map_err(text)?;
        loop {
            let working = *stage.borrow() == Stage::Work;
            tokio::select! {
                biased;
                () = wait_until_after(stage, Stage::Drain) => return Ok(()),
                message = client.next_message() => match message {
                    Some(message) => self.handle_message(client, connection, &message).await.map_err(text)?,
                    None => return Err(client.closed().await.to_string()),
                },
                true = ticker.next(), if working => self.report(client).await.map_err(text)?,
            }
        }
    }

    async fn read_twin(&mut self, client: &Client, connection: usize) -> Result<(), ClientError> {
        self.reading = Some(Instant::now());
        let topic = format!("$iothub/twin/GET/?$rid=get{connection}");
        client.publish(&topic, b"", QoS::AtMostOnce).await?;
        Ok(())
    }

    async fn report(&mut self, client: &Client) -> Result<(), ClientError> {
        if let Some((number, started_at)) = self.pending_report {
            if started_at.elapsed() < RESPONSE_TIMEOUT {
                return Ok(());
            }
            let why = format!("no response within {RESPONSE_TIMEOUT:?}");
            self.ledger
                .reports
                .record(number, started_at, Outcome::Unknown(why));
        }
        self.reports += 1;
        let number = self.reports;
        self.pending_report = Some((number, Instant::now()));
        let topic = format!("$iothub/twin/PATCH/properties/reported/?$rid={number}");
        let even = format!("even{}", number % 2);
        let body = json!({ "count": number, even: number }).to_string();
        client
            .publish(&topic, body.as_bytes(), QoS::AtMostOnce)
            .await?;
        Ok(())
    }

    async fn handle_message(
        &mut self,
        client: &Client,
        connection: usize,
        message: &Message,
    ) -> Result<(), ClientError> {
        match Topic::parse(&message.topic) {
            Some(Topic::Twin { status, rid, .. }) if rid.starts_with("get") => {
                if status != 200 {
                    return self.read_twin(client, connection).await;
                }
                self.record_twin(connection, &json_of(message));
            }
            Some(Topic::Twin {
                status,
                rid,
                version,
            }) => self.record_response(rid, status, version),
            Some(Topic::Desired { version }) => {
                let notice = (version, json_of(message));
                self.ledger.sent.lock().connections[connection]
                    .notices
                    .push(notice);
            }
            Some(Topic::Method { rid }) => {
                let id = json_of(message);
                let id_text = id.as_str().unwrap_or_default().to_owned();
                self.ledger.sent.lock().runs.push(id_text);
                let topic = format!("$iothub/methods/res/200/?$rid={rid}");
                let body = id.to_string();
                client
                    .publish(&topic, body.as_bytes(), QoS::AtMostOnce)
                    .await?;
            }
            Some(Topic::Message) => self.record_message(connection, message),
            None => {}
        }
        Ok(())
    }

    fn record_message(&mut self, connection: usize, message: &Message) {
        let id = String::from_utf8_lossy(&message.payload).into_owned();
        let delivery = Delivery { id, connection };
        self.ledger.sent.lock().messages.push(delivery);
    }

    fn record_twin(&mut self, connection: usize, twin: &Value) {
        let version = |section: &str| twin[section]["$version"].as_u64().unwrap_or_default();
        let observed_versions = TwinVersions {
            desired: version("desired"),
            reported: version("reported"),
            ..TwinVersions::default()
        };
        let read = Some((observed_versions.desired, twin["desired"].clone()));
        self.ledger.sent.lock().connections[connection].read = read;
        if let Some(started_at) = self.reading.take() {
            self.ledger
                .reads
                .record((), started_at, Outcome::Acked(observed_versions));
        }
    }

    /// Records the response to a report, unless the report has timed out.
    fn record_response(&mut self, rid: &str, status: u16, version: Option<u64>) {
        let Some((number, started_at)) = self
            .pending_report
            .take_if(|(number, _)| number.to_string() == rid)
        else {
            return;
        };
        let outcome = match (status, version) {
            (204, Some(version)) => Outcome::Acked(version),
            (400..500, _) => Outcome::Refused(status.to_string()),
            _ => Outcome::Unknown(status.to_string()),
        };
        self.ledger.reports.record(number, started_at, outcome);
    }

    /// Abandons pending requests, whose responses cannot arrive on another connection.
    fn abandon_pending(&mut self) {
        self.reading = None;
        if let Some((number, started_at)) = self.pending_report.take() {
            let why = "the connection broke".to_owned();
            self.ledger
                .reports
                .record(number, started_at, Outcome::Unknown(why));
        }
    }
}

fn json_of(message: &Message) -> Value {
    serde_json::from_slice(&message.payload).unwrap_or_default()
}
