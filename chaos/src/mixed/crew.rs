//! The concurrent clients of the mixed workload.

use std::sync::Arc;
use std::time::Duration;

use roost_model::DeviceId;
use serde_json::Value;
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::back_end::{BackEnd, twin_path};
use super::device::{Device, Route};
use super::journal::Journal;
use super::ledger::Ledger;
use super::sdk::SdkDevices;
use super::stage::{Stage, Ticker};
use super::workload::feedback::{self, Feedback};
use super::workload::{
    access, commit, desired, entry, job, message, method, read, swap, takeover, upload,
};
use crate::harness::uploads::Uploads;
use crate::harness::{Fleet, ServiceClient, Timeout, Trust, until};

/// The number of unconditional writers of desired properties per device, and also the number of conditional writers.
const WRITERS: usize = 2;
const REPORT_INTERVAL: Duration = Duration::from_millis(100);
const WRITE_INTERVAL: Duration = Duration::from_millis(50);
const SWAP_INTERVAL: Duration = Duration::from_millis(150);
const READ_INTERVAL: Duration = Duration::from_millis(250);
const SEND_INTERVAL: Duration = Duration::from_millis(150);
const CALL_INTERVAL: Duration = Duration::from_millis(150);
const FEEDBACK_INTERVAL: Duration = Duration::from_millis(100);
const ENTRY_INTERVAL: Duration = Duration::from_millis(300);
const TAKEOVER_INTERVAL: Duration = Duration::from_secs(2);
const ACCESS_INTERVAL: Duration = Duration::from_secs(1);
const UPLOAD_INTERVAL: Duration = Duration::from_secs(1);
const COMMIT_INTERVAL: Duration = Duration::from_millis(500);
const JOB_INTERVAL: Duration = Duration::from_secs(2);
const GUEST_CONNECT_INTERVAL: Duration = Duration::from_millis(200);
/// Connect timeout, after which the next node is tried: a paused node never responds.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout for draining. Lost feedback is redelivered only after its lock expires.
const DRAIN_TIMEOUT: Timeout = Timeout::seconds(180);

/// All devices and back ends.
#[derive(Debug)]
pub(super) struct Clients {
    pub(super) ledgers: Vec<Arc<Ledger>>,
    /// The operation records of the devices that use the Python SDK.
    pub(super) sdk_ledgers: Vec<Arc<Ledger>>,
    pub(super) feedback: Arc<Feedback>,
    pub(super) jobs: Arc<Journal<String, ()>>,
    pub(super) commits: Arc<commit::Commits>,
    pub(super) uploads: Arc<Uploads>,
    pub(super) nodes: Arc<[ServiceClient]>,
    stage: watch::Sender<Stage>,
    /// Tasks that stop at `Stage::Drain`.
    workers: JoinSet<()>,
    /// Tasks that stop at `Stage::Disconnect`.
    devices: JoinSet<()>,
}

/// An identity's connection options for each node, and the topic of its telemetry.
type Connections = (Vec<Route>, String);

impl Clients {
    /// Creates the devices and starts all clients against `nodes`.
    pub(super) async fn start(
        fleet: &Fleet,
        nodes: u64,
        devices: usize,
        sdk_devices: usize,
    ) -> anyhow::Result<Self> {
        let services: anyhow::Result<Vec<_>> = (1..=nodes).map(|id| fleet.service(id)).collect();
        let mut clients = Self {
            ledgers: Vec::new(),
            sdk_ledgers: Vec::new(),
            feedback: Arc::default(),
            jobs: Arc::default(),
            commits: Arc::default(),
            uploads: Arc::default(),
            nodes: services?.into(),
            stage: watch::Sender::new(Stage::Work),
            workers: JoinSet::new(),
            devices: JoinSet::new(),
        };
        let trust = fleet.trust()?;
        for index in 0..devices {
            let ledger = Ledger::new(format!("mixed-{index:02}").parse()?, WRITERS);
            let create = async |device: &str| clients.create(fleet, &trust, nodes, device).await;
            let own = create(ledger.device.as_str()).await?;
            let others = [
                create(&ledger.takeover_device()).await?,
                create(&ledger.guest()).await?,
            ];
            clients.start_device(Arc::new(ledger), own, others, index);
        }
        let owner = &clients.nodes[0];
        if let Some(sdk) = SdkDevices::start(fleet, owner, nodes, sdk_devices).await? {
            clients.sdk_ledgers = sdk.ledgers();
            clients.devices.spawn(sdk.run(clients.stage.subscribe()));
            for (index, ledger) in clients.sdk_ledgers.clone().iter().enumerate() {
                clients.start_senders(ledger, index);
            }
        }
        let reader = feedback::read(
            Arc::clone(&clients.feedback),
            clients.back_end(0),
            clients.ticker(FEEDBACK_INTERVAL),
        );
        clients.devices.spawn(reader);
        job::create_targets(&clients.nodes[0]).await?;
        let jobs = job::schedule(
            Arc::clone(&clients.jobs),
            clients.back_end(0),
            clients.ticker(JOB_INTERVAL),
        );
        clients.workers.spawn(jobs);
        let commits = commit::write(
            Arc::clone(&clients.commits),
            clients.back_end(0),
            clients.ticker(COMMIT_INTERVAL),
        );
        clients.workers.spawn(commits);
        Ok(clients)
    }

    async fn create(
        &self,
        fleet: &Fleet,
        trust: &Trust,
        nodes: u64,
        device: &str,
    ) -> anyhow::Result<Connections> {
        let device: DeviceId = device.parse()?;
        let credential = self.nodes[0].create_device(&device).await?;
        let route = |node| {
            let mut options = trust.options(fleet.mqtt_address(node), &credential);
            options.timeout = CONNECT_TIMEOUT;
            Route { node, options }
        };
        Ok(((1..=nodes).map(route).collect(), credential.topic(&[])))
    }

    /// Starts a device, its back ends, and two more identities that test session takeover and revocation.
    fn start_device(
        &mut self,
        ledger: Arc<Ledger>,
        (own, _): Connections,
        others: [Connections; 2],
        node_index: usize,
    ) {
        let [(takeover_routes, takeover_topic), (guest, guests_topic)] = others;
        let device = Device::new(Arc::clone(&ledger), own, node_index);
        let ticker = self.ticker(REPORT_INTERVAL);
        self.devices
            .spawn(device.run(ticker, self.stage.subscribe()));
        for writer in 0..WRITERS {
            let write = |pace| {
                (
                    Arc::clone(&ledger),
                    self.back_end(node_index + writer),
                    self.ticker(pace),
                )
            };
            let unconditional = write(WRITE_INTERVAL);
            let conditional = write(SWAP_INTERVAL);
            let of_entry = write(ENTRY_INTERVAL);
            self.workers.spawn(desired::write(
                unconditional.0,
                writer,
                unconditional.1,
                unconditional.2,
            ));
            self.workers.spawn(swap::write(
                conditional.0,
                writer,
                conditional.1,
                conditional.2,
            ));
            self.workers
                .spawn(entry::write(of_entry.0, writer, of_entry.1, of_entry.2));
        }
        let reads = read::read(
            Arc::clone(&ledger),
            self.back_end(node_index),
            self.ticker(READ_INTERVAL),
        );
        self.workers.spawn(reads);
        self.start_senders(&ledger, node_index);
        let uploads = Arc::clone(&self.uploads);
        let device = ledger.device.clone();
        let back_end = self.back_end(node_index);
        let ticker = self.ticker(UPLOAD_INTERVAL);
        self.workers
            .spawn(upload::write(uploads, device, back_end, ticker));

        let stage = self.stage.subscribe();
        let ticker = self.ticker(TAKEOVER_INTERVAL);
        let takeovers = takeover::take_over_repeatedly(
            Arc::clone(&ledger),
            takeover_routes,
            takeover_topic,
            ticker,
            stage,
        );
        self.devices.spawn(takeovers);
        let stage = self.stage.subscribe();
        let ticker = self.ticker(GUEST_CONNECT_INTERVAL);
        let guest_connections =
            access::connect_repeatedly(Arc::clone(&ledger), guest, guests_topic, ticker, stage);
        self.devices.spawn(guest_connections);
        let back_end = self.back_end(node_index);
        let ticker = self.ticker(ACCESS_INTERVAL);
        self.workers
            .spawn(access::toggle_status(Arc::clone(&ledger), back_end, ticker));
        self.ledgers.push(ledger);
    }

    /// Starts the back ends that send a device messages and call its methods.
    fn start_senders(&mut self, ledger: &Arc<Ledger>, node_index: usize) {
        let arguments = |pace| {
            (
                Arc::clone(ledger),
                self.back_end(node_index),
                self.ticker(pace),
            )
        };
        let sends = arguments(SEND_INTERVAL);
        let calls = arguments(CALL_INTERVAL);
        self.workers.spawn(message::send(sends.0, sends.1, sends.2));
        self.workers.spawn(method::call(calls.0, calls.1, calls.2));
    }

    fn back_end(&self, node_index: usize) -> BackEnd {
        BackEnd::new(Arc::clone(&self.nodes), node_index)
    }

    fn ticker(&self, pace: Duration) -> Ticker {
        Ticker::every(pace, self.stage.subscribe())
    }

    /// Waits until every device has two more acknowledgements, and every other workload has two more per device.
    ///
    /// # Errors
    /// The wait times out.
    pub(super) async fn wait_for_progress(&self, timeout: Timeout) -> anyhow::Result<()> {
        let each = || {
            let reported = (self.ledgers.iter()).map(|one| (&one.device, one.reports.acked()));
            let sent = (self.sdk_ledgers.iter()).map(|one| (&one.device, one.telemetry.acked()));
            reported.chain(sent)
        };
        let wanted: Vec<u64> = each().map(|(_, acked)| acked + 2).collect();
        let devices = self.ledgers.len() as u64;
        let all = self.acked().map(|acked| acked + 2 * devices);
        until("progress of every workload", timeout, async || {
            let stuck = each()
                .zip(&wanted)
                .filter(|((_, now), wanted)| now < wanted);
            let stuck: Vec<_> = stuck.map(|((device, _), _)| device.to_string()).collect();
            let now = self.acked();
            if stuck.is_empty() && now.iter().zip(&all).all(|(now, wanted)| now >= wanted) {
                Ok(())
            } else {
                Err(format!("stalled devices: {stuck:?}; {now:?} of {all:?}"))
            }
        })
        .await
    }

    fn acked(&self) -> [u64; Ledger::KINDS] {
        let mut sum = [0; Ledger::KINDS];
        for ledger in &self.ledgers {
            for (sum, acked) in sum.iter_mut().zip(ledger.acked()) {
                *sum += acked;
            }
        }
        sum
    }

    /// Drains pending operations and disconnects the devices. Adds unfinished operations to `broken`.
    pub(super) async fn finish(&mut self, broken: &mut Vec<String>) {
        self.stage.send_replace(Stage::Drain);
        join(&mut self.workers, broken).await;
        let quiet = until("the workload to drain", DRAIN_TIMEOUT, async || {
            for ledger in &self.ledgers {
                self.check_messages_drained(ledger).await?;
                self.check_twin_current(ledger).await?;
                let open = ledger.takeover_sessions.open();
                if open > 1 {
                    return Err(format!("{} has {open} sessions", ledger.takeover_device()));
                }
            }
            for ledger in &self.sdk_ledgers {
                self.check_messages_drained(ledger).await?;
            }
            Ok::<_, String>(())
        });
        if let Err(error) = quiet.await {
            broken.push(format!("{error:#}"));
        }
        self.stage.send_replace(Stage::Disconnect);
        join(&mut self.devices, broken).await;
    }

    /// Checks that no message is pending for a device.
    async fn check_messages_drained(&self, ledger: &Ledger) -> Result<(), String> {
        let device = &ledger.device;
        let waiting = self.nodes[0].waiting_messages(device).await;
        let waiting = waiting.map_err(|error| format!("{error:#}"))?;
        if waiting > 0 {
            return Err(format!("{waiting} messages wait for {device}"));
        }
        let missing_feedback = missing_feedback(&ledger.messages, &self.feedback);
        match missing_feedback.first() {
            None => Ok(()),
            Some(first) => Err(format!(
                "no feedback of {} messages, {first} first",
                missing_feedback.len()
            )),
        }
    }

    /// Checks that a device has its latest desired properties.
    async fn check_twin_current(&self, ledger: &Ledger) -> Result<(), String> {
        let device = &ledger.device;
        let twin: anyhow::Result<Value> = self.nodes[0]
            .call(reqwest::Method::GET, &twin_path(device), None)
            .await;
        let twin = twin.map_err(|error| format!("{error:#}"))?;
        let newest = twin["properties"]["desired"]["$version"].as_u64();
        let sent = ledger.sent.lock();
        let latest_version = sent
            .connections
            .last()
            .and_then(|last| last.latest_version());
        if latest_version == newest {
            Ok(())
        } else {
            Err(format!(
                "{device} has desired version {latest_version:?}, expected {newest:?}"
            ))
        }
    }

    /// Sends the same GET request to every node and returns the responses.
    pub(super) async fn get_from_all(&self, path: &str) -> anyhow::Result<Vec<Value>> {
        let mut responses = Vec::new();
        for node in self.nodes.iter() {
            responses.push(node.call(reqwest::Method::GET, path, None).await?);
        }
        Ok(responses)
    }
}

/// Joins all tasks and adds panics to `broken`.
async fn join(tasks: &mut JoinSet<()>, broken: &mut Vec<String>) {
    while let Some(ended) = tasks.join_next().await {
        broken.extend(ended.err().map(|error| error.to_string()));
    }
}

/// Returns the acknowledged messages that have no feedback yet.
fn missing_feedback(messages: &Journal<String, u64>, feedback: &Feedback) -> Vec<String> {
    let attempts = messages.attempts();
    let acked = attempts.iter().filter(|attempt| attempt.acked().is_some());
    let missing_feedback = acked.filter(|attempt| !feedback.has_record(&attempt.request));
    missing_feedback
        .map(|attempt| attempt.request.clone())
        .collect()
}
