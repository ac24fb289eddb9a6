//! A fixture: a hub with every kind of data, and a snapshot of its client-visible contents.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use anyhow::{Context, bail, ensure};
use reqwest::Method;
use reqwest::header::ETAG;
use roost_chaos::harness::{
    DeviceCredential, Fleet, FleetPlan, Logs, Operator, Place, ServiceClient, Timeout, scratch,
    until,
};
use roost_model::DeviceId;
use roost_mqtt::client::{Client, QoS};
use serde_json::{Value, json};

pub(crate) const PARTITIONS: u16 = 4;
pub(crate) const WAIT_TIMEOUT: Timeout = Timeout::seconds(180);
pub(crate) const SECOND_HUB: &str = "second.example.com";
const DEVICES: usize = 24;

pub(crate) struct Hub {
    pub(crate) fleet: Fleet,
    /// The devices `lamp-0`, `lamp-1` and so on.
    pub(crate) devices: Vec<DeviceCredential>,
    /// The connection string of the cluster key, once there is one.
    pub(crate) cluster_key: Option<String>,
}

impl Hub {
    /// Starts a hub on nodes 1 to `nodes`, and fills it with test data.
    pub(crate) async fn new(name: &str, nodes: u64) -> anyhow::Result<Hub> {
        let fleet = Fleet::prepare(FleetPlan {
            most: 9,
            partitions: PARTITIONS,
            limits: "feedback_batch_seconds = 1",
            logs: Logs::Usual,
            ..FleetPlan::new(&scratch(env!("CARGO_TARGET_TMPDIR"), name), nodes)
        })?;
        let mut hub = Hub {
            fleet,
            devices: Vec::new(),
            cluster_key: None,
        };
        hub.start(1..=nodes).await?;
        hub.fill().await?;
        Ok(hub)
    }

    /// Starts `nodes` in order as each other's peers, and waits until all have their replicas.
    pub(crate) async fn start(&mut self, nodes: RangeInclusive<u64>) -> anyhow::Result<()> {
        self.fleet.start_all(nodes.clone()).await?;
        self.wait_until_healthy(nodes).await
    }

    pub(crate) async fn wait_until_healthy(
        &self,
        nodes: RangeInclusive<u64>,
    ) -> anyhow::Result<()> {
        for id in nodes.clone() {
            self.fleet.until_ready(id).await?;
        }
        let operator = self.cluster_operator(*nodes.start());
        operator
            .run(&["cluster", "status", "--wait", "180s"])
            .await?;
        operator.verify().await.map(drop)
    }

    /// An operator with the rights for cluster commands.
    pub(crate) fn cluster_operator(&self, via: u64) -> Operator {
        let operator = self.fleet.operator(via);
        match &self.cluster_key {
            Some(key) => operator.with_connection_string(key),
            None => operator,
        }
    }

    /// Creates a second hub of one partition, and returns its owner's connection string.
    pub(crate) async fn create_second_hub(&mut self) -> anyhow::Result<String> {
        let key = self.fleet.operator(1).run(&["cluster", "key"]).await?;
        self.cluster_key = Some(key.trim().to_owned());
        let create = ["hub", "create", SECOND_HUB, "--partitions", "1", "--json"];
        let created: Value = serde_json::from_str(&self.cluster_operator(1).run(&create).await?)?;
        let owner = created["connectionStrings"]["iothubowner"].as_str();
        Ok(owner.context("no connection string")?.to_owned())
    }

    /// Returns a node's address and data folder, with no command prefix.
    pub(crate) fn place(&self, id: u64) -> Place {
        Place {
            address: self.fleet.address(id),
            data: self.fleet.data(id),
            launcher: Vec::new(),
        }
    }

    /// Overrides settings for a node's next start, each as `SECTION__KEY=value`.
    pub(crate) fn set(&mut self, id: u64, settings: &[&str]) {
        let variables = settings.iter().map(|setting| format!("ROOST_{setting}"));
        let launcher = ["env".to_owned()].into_iter().chain(variables);
        self.fleet.set_launcher(id, launcher);
    }

    /// Waits for a node to exit with an error that contains `cause`.
    pub(crate) async fn until_failed(&mut self, id: u64, cause: &str) -> anyhow::Result<()> {
        let fleet = &mut self.fleet;
        let exited = || std::future::ready(fleet.ended(id).ok().flatten().ok_or("it is running"));
        let status = until("the node's exit", WAIT_TIMEOUT, exited).await?;
        let log = self.fleet.log(id);
        let error = log.rsplit("error: ").next().unwrap_or_default();
        ensure!(
            !status.success() && error.contains(cause),
            "{status}, expected `{cause}`:\n{log}"
        );
        Ok(())
    }

    /// Uploads a file through a node, and returns the HTTP status.
    pub(crate) async fn upload(
        &self,
        node: u64,
        name: &str,
        bytes: usize,
    ) -> anyhow::Result<reqwest::StatusCode> {
        let put = self
            .fleet
            .service(node)?
            .authorized(Method::PUT, &format!("/admin/files/{name}"));
        Ok(put.body(vec![7; bytes]).send().await?.status())
    }

    /// A path in the fleet's folder.
    pub(crate) fn file(&self, name: &str) -> String {
        self.fleet.folder().join(name).display().to_string()
    }

    /// Runs a command that talks to no hub and returns its output.
    pub(crate) async fn roost(&self, args: &[&str]) -> anyhow::Result<String> {
        self.fleet.operator(1).run_locally(args).await
    }

    /// Makes the stopped node 1 a cluster of its own.
    pub(crate) async fn rescue_first_node(&self, options: &[&str]) -> anyhow::Result<String> {
        let config = self.file("node-1.toml");
        let rescue = ["rescue", "--config", &config, "--confirm", self.fleet.hub()];
        self.roost(&[&rescue, options].concat()).await
    }

    /// Checks that a local command fails with `cause` in its error.
    pub(crate) async fn assert_fails(&self, args: &[&str], cause: &str) -> anyhow::Result<()> {
        match self.roost(args).await {
            Err(output) if output.to_string().contains(cause) => Ok(()),
            output => bail!("{args:?} does not fail with `{cause}`: {output:?}"),
        }
    }

    /// Every device sends one event at a node; returns their connections, which are still open.
    pub(crate) async fn send(&self, node: u64, body: &[u8]) -> anyhow::Result<Vec<Client>> {
        self.send_from(&self.devices, node, body).await
    }

    /// As [`Hub::send`], for devices of any hub.
    pub(crate) async fn send_from(
        &self,
        devices: &[DeviceCredential],
        node: u64,
        body: &[u8],
    ) -> anyhow::Result<Vec<Client>> {
        let mut clients = Vec::new();
        for device in devices {
            let options = self
                .fleet
                .trust()?
                .options(self.fleet.mqtt_address(node), device);
            let client = Client::connect(options).await?;
            client
                .publish(&device.topic(&[]), body, QoS::AtLeastOnce)
                .await?
                .await?;
            clients.push(client);
        }
        Ok(clients)
    }

    async fn fill(&mut self) -> anyhow::Result<()> {
        let owner = self.fleet.service(1)?;
        let operator = self.fleet.operator(1);
        let write = async |method, path: &str, body: Value| {
            owner.call::<Value>(method, path, Some(&body)).await
        };
        for number in 0..DEVICES {
            let id: DeviceId = format!("lamp-{number}").parse()?;
            self.devices.push(owner.create_device(&id).await?);
            let twin =
                json!({"tags": {"floor": number % 3}, "properties": {"desired": {"tür": number}}});
            write(Method::PATCH, &format!("/twins/{id}"), twin).await?;
            write(
                Method::PUT,
                &format!("/devices/{id}/modules/dimmer"),
                json!({}),
            )
            .await?;
            owner.send_message(&id, &[], b"on".to_vec()).await?;
            let put = owner.authorized(Method::PUT, &file_path(number));
            put.body(file_bytes(number))
                .send()
                .await?
                .error_for_status()?;
        }
        // This message has already expired, so the next sweep dead-letters it and generates feedback.
        let expired = [
            ("iothub-messageid", "too-late"),
            ("iothub-ack", "full"),
            ("iothub-expiry", "2020-01-01T00:00:00Z"),
        ];
        owner
            .send_message(&"lamp-0".parse()?, &expired, b"off".to_vec())
            .await?;
        self.add_certificates().await?;
        self.send(1, b"first").await?;
        operator
            .run(&["policy", "create", "boards", "--rights", "ServiceConnect"])
            .await?;
        operator.run(&["hub", "set", "retention.age=7d"]).await?;
        let group = owner.authorized(Method::PUT, "/messages/events/consumerGroups/boards");
        group.send().await?.error_for_status()?;
        let checkpoint = owner
            .authorized(Method::PUT, CHECKPOINT)
            .json(&json!({"sequenceNumber": 0}));
        checkpoint.send().await?.error_for_status()?;
        Ok(())
    }

    /// Gives the hub a certificate of its own, and a verified CA with a revocation list.
    async fn add_certificates(&self) -> anyhow::Result<()> {
        let [pki, chain, key] =
            ["factory", "server.pem", "server-key.pem"].map(|name| self.file(name));
        let [authority, stolen, list] =
            ["ca", "stolen", "crl"].map(|name| format!("{pki}/{name}.pem"));
        for args in [
            &["device-ca"][..],
            &["device-cert", "stolen"],
            &["revoke", &stolen],
        ] {
            self.roost(&[&["pki"], args, &["--pki", &pki]].concat())
                .await?;
        }
        for args in [
            &["ca", "add", "factory", &authority][..],
            &["ca", "verify", "factory", "--pki", &pki],
            &["ca", "crl", "factory", &list],
            &["hub", "certificate", "set", &chain, "--key", &key],
        ] {
            self.fleet.operator(1).run(args).await?;
        }
        Ok(())
    }

    /// Reads through `node` all data that a recovery must preserve, keyed by API path.
    pub(crate) async fn contents(&self, node: u64) -> anyhow::Result<Contents> {
        let owner = self.fleet.service(node)?;
        // Wait for feedback first: it shows that the expired message has been dead-lettered.
        let feedback = until("feedback", WAIT_TIMEOUT, || peek_feedback(&owner)).await?;
        let mut contents = BTreeMap::from([(FEEDBACK.to_owned(), feedback)]);
        for path in [
            "/admin/hub",
            "/admin/hub/certificate",
            "/admin/certificates/factory",
            "/admin/policies",
            CHECKPOINT,
            DEAD_LETTERS,
        ] {
            contents.insert(path.to_owned(), get(&owner, path).await?);
        }
        for path in [DEAD_LETTERS, FEEDBACK] {
            let found = contents[path].to_string();
            ensure!(found.contains("too-late"), "{path} is {found}");
        }
        for number in 0..DEVICES {
            let queue = format!("/devices/lamp-{number}/messages/queue");
            contents.insert(queue.clone(), get(&owner, &queue).await?);
            contents.insert(format!("lamp-{number}"), device(&owner, number).await?);
            let file = owner.authorized(Method::GET, &file_path(number));
            let bytes = file.send().await?.error_for_status()?.bytes().await?;
            ensure!(bytes == file_bytes(number), "file {number} has changed");
        }
        for partition in 0..PARTITIONS {
            for event in owner.events(partition, 0).await? {
                let key = format!("event {} of {partition}", event.sequence_number);
                contents.insert(key, format!("{event:?}").into());
            }
        }
        let query = json!({"query": "SELECT deviceId FROM devices WHERE tags.floor = 1"});
        contents.insert(
            "query".to_owned(),
            owner
                .call(Method::POST, "/devices/query", Some(&query))
                .await?,
        );
        Ok(contents)
    }

    pub(crate) async fn assert_contents(
        &self,
        node: u64,
        expected: &Contents,
    ) -> anyhow::Result<()> {
        let found = self.contents(node).await?;
        for path in expected.keys().chain(found.keys()) {
            let expected = expected.get(path);
            let found = found.get(path);
            ensure!(
                expected == found,
                "{path} was {expected:?}, and is {found:?}"
            );
        }
        Ok(())
    }
}

pub(crate) type Contents = BTreeMap<String, Value>;

const CHECKPOINT: &str = "/messages/events/consumerGroups/boards/partitions/0/checkpoint";
const DEAD_LETTERS: &str = "/devices/lamp-0/messages/deadletters";
const FEEDBACK: &str = "/messages/serviceBound/feedback";

fn file_path(number: usize) -> String {
    format!("/admin/files/lamp-{number}/tür.log")
}

/// Returns the content of test file `number`. One file is empty, and one spans several chunks.
fn file_bytes(number: usize) -> Vec<u8> {
    let lines = if number == 1 { 30_000 } else { number };
    let line = |line| format!("{number}: {line}\n").into_bytes();
    (0..lines).flat_map(line).collect()
}

/// Receives a feedback batch and abandons it.
async fn peek_feedback(owner: &ServiceClient) -> anyhow::Result<Value> {
    let batch = owner.authorized(Method::GET, FEEDBACK).send().await?;
    let lock = batch.headers().get(ETAG).context("no batch is ready")?;
    let path = format!("{FEEDBACK}/{}/abandon", lock.to_str()?.trim_matches('"'));
    let abandon = owner.authorized(Method::POST, &path);
    abandon.send().await?.error_for_status()?;
    Ok(batch.json().await?)
}

/// Returns the keys, tags and desired properties of device `lamp-{number}`, and the keys of its module.
pub(crate) async fn device(owner: &ServiceClient, number: usize) -> anyhow::Result<Value> {
    let record = get(owner, &format!("/devices/lamp-{number}")).await?;
    let module = get(owner, &format!("/devices/lamp-{number}/modules/dimmer")).await?;
    let twin = get(owner, &format!("/twins/lamp-{number}")).await?;
    Ok(json!([
        record["authentication"],
        module["authentication"],
        twin["tags"],
        twin["properties"]["desired"]["tür"]
    ]))
}

pub(crate) async fn get(owner: &ServiceClient, path: &str) -> anyhow::Result<Value> {
    owner.call(Method::GET, path, None).await
}
