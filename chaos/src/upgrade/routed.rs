//! Adds a second hub and routes both hubs' telemetry to real endpoints.

use anyhow::{Context, anyhow, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use reqwest::Method;
use serde_json::{Value, json};

use super::plan::{NODES, WAIT_TIMEOUT};
use crate::harness::{Arrival, Fleet, ServiceClient, Target, until};
use crate::load::{Journal, Load, Publisher};
use crate::routes::{Delivery, audit};

const SECOND_HUB: &str = "second.example.com";
/// The number of devices in the second hub, and the messages per second that each one sends.
const DEVICES: u64 = 3;
const RATE: u32 = 10;
/// The second hub's load runs until this many messages are acknowledged.
const MIN_ACKED: u64 = 200;
const JSON: [(&str, &str); 2] = [("$.ct", "application/json"), ("$.ce", "utf-8")];

/// The routes of both hubs, and the load of the second one.
#[derive(Debug)]
pub(super) struct Routed {
    first: RoutedHub,
    second: RoutedHub,
    load: Load,
}

#[derive(Debug)]
struct RoutedHub {
    owner: ServiceClient,
    targets: Vec<Target>,
}

impl Routed {
    /// Creates a second hub with devices of its own, and routes the telemetry of both hubs to files. The second hub
    /// also routes to a NATS stream, which must detect duplicates whichever release sent them.
    pub(super) async fn start(fleet: &mut Fleet) -> anyhow::Result<Self> {
        // Retry, because a new cluster is ready shortly before it reaches the format version that this command needs.
        let operator = fleet.operator(1);
        let key = until("a cluster key", WAIT_TIMEOUT, || {
            operator.run(&["cluster", "key"])
        })
        .await?;
        fleet.use_cluster_key(key.trim());
        let words = ["hub", "create", SECOND_HUB, "--partitions", "3", "--json"];
        let created: Value = serde_json::from_str(&fleet.operator(1).run(&words).await?)?;
        let owner = created["connectionStrings"]["iothubowner"].as_str();
        let owner = fleet.service_as(1, owner.context("the new hub has no owner")?)?;

        let telemetry = "starts_with($connectionDeviceId, 'telemetry-')";
        let first = RoutedHub::start(fleet, fleet.service(1)?, &["folder"], telemetry).await?;
        let second = RoutedHub::start(fleet, owner, &["folder", "nats"], "true").await?;
        let trust = fleet.trust()?;
        let mut publishers = Vec::new();
        for number in 0..DEVICES {
            let id = format!("routed-{number}").parse()?;
            let device = until("a device in the new hub", WAIT_TIMEOUT, || {
                second.owner.obtain_device(&id)
            });
            let device = device.await?;
            let nodes = (0..NODES).map(|turn| (number + turn) % NODES + 1);
            let nodes = nodes.map(|id| (id, fleet.mqtt_address(id)));
            let publisher = Publisher::new(&device, &trust, nodes, 16);
            publishers.push(publisher.with_message(device.topic(&JSON), audit::body));
        }
        let load = Load::start(publishers, RATE);
        Ok(Self {
            first,
            second,
            load,
        })
    }

    /// Waits until the second hub's devices make progress.
    pub(super) async fn wait_for_progress(&self) -> anyhow::Result<()> {
        self.load.wait_for_progress(WAIT_TIMEOUT, |_| true).await
    }

    /// Waits until every endpoint has passed the current end of its stream.
    pub(super) async fn wait_until_caught_up(&self) -> anyhow::Result<()> {
        tokio::try_join!(
            self.first.wait_until_caught_up(),
            self.second.wait_until_caught_up()
        )
        .map(drop)
    }

    /// Compares the endpoints' messages with the acknowledged ones. `journals` belong to the first hub's devices.
    pub(super) async fn finish(self, journals: &[Journal]) -> anyhow::Result<Vec<Delivery>> {
        self.load.until_acked(MIN_ACKED).await?;
        let of_second = self.load.finish().await;
        let mut deliveries = self.first.audit(journals, with_json_body).await?;
        deliveries.extend(self.second.audit(&of_second, Ok).await?);
        Ok(deliveries)
    }
}

impl RoutedHub {
    async fn start(
        fleet: &Fleet,
        owner: ServiceClient,
        names: &[&str],
        condition: &str,
    ) -> anyhow::Result<Self> {
        let host = fleet.mqtt_address(1).ip().to_string();
        let mut targets = Vec::new();
        let mut document = json!({});
        for name in names {
            let target = Target::start(name, &host, fleet.folder()).await?;
            let target = target.map_err(|program| anyhow!("{program} is not installed"))?;
            target.add_to(&mut document, name, condition);
            targets.push(target);
        }
        let put = || owner.call::<Value>(Method::PUT, "/admin/routing", Some(&document));
        until("stored routes", WAIT_TIMEOUT, put).await?;
        Ok(Self { owner, targets })
    }

    /// The offset and the backlog of each endpoint in each partition.
    async fn progress(&self) -> anyhow::Result<Vec<(u64, u64)>> {
        let health: Value = self
            .owner
            .call(Method::GET, "/admin/routing/health", None)
            .await?;
        let endpoints = health["value"].as_array().into_iter().flatten();
        let workers = endpoints.filter_map(|endpoint| endpoint["partitions"].as_array());
        let progress = |worker: &Value| {
            let next = worker["nextSequenceNumber"].as_u64();
            next.zip(worker["backlog"].as_u64())
        };
        let all: Option<Vec<_>> = workers.flatten().map(progress).collect();
        let expected = self.targets.len() * usize::from(self.owner.partition_count().await?);
        all.filter(|all| all.len() == expected)
            .with_context(|| format!("not all partitions report: {health}"))
    }

    async fn wait_until_caught_up(&self) -> anyhow::Result<()> {
        let before = until("the endpoints' health", WAIT_TIMEOUT, || self.progress()).await?;
        until("endpoints to catch up", WAIT_TIMEOUT, async || {
            let now = self.progress().await?;
            let mut both = now.iter().zip(&before);
            let has_caught_up = both.all(|((now, _), (then, backlog))| *now >= then + backlog);
            ensure!(has_caught_up, "from {before:?} to {now:?}");
            Ok(())
        })
        .await
    }

    async fn audit(
        self,
        journals: &[Journal],
        convert: fn(Arrival) -> anyhow::Result<Arrival>,
    ) -> anyhow::Result<Vec<Delivery>> {
        self.wait_until_caught_up().await?;
        let mut deliveries = Vec::new();
        for mut target in self.targets {
            // The folder holds the files of both hubs.
            let is_own =
                |one: &Arrival| journals.iter().any(|own| own.device.as_str() == one.device);
            let arrivals = target.read().await?.into_iter().filter(is_own).map(convert);
            let arrivals = arrivals.collect::<anyhow::Result<Vec<_>>>()?;
            deliveries.push(Delivery::of(
                &target.name,
                target.facts.once,
                &arrivals,
                journals,
            )?);
            target.stop().await?;
        }
        Ok(deliveries)
    }
}

/// Converts a message body to the JSON that the audit expects. The first hub's devices send the message number and
/// connection index as plain text, which an endpoint gets in base64.
fn with_json_body(arrival: Arrival) -> anyhow::Result<Arrival> {
    let encoded: String = serde_json::from_str(&arrival.body)?;
    let text = String::from_utf8(STANDARD.decode(encoded)?)?;
    let (number, connection) = text
        .trim_end()
        .split_once(' ')
        .context("expected two numbers")?;
    let body = audit::body(number.parse()?, connection.parse()?);
    Ok(Arrival { body, ..arrival })
}
