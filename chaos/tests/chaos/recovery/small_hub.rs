//! A fixture: a small hub whose acknowledged writes are quick to make and to check.

use anyhow::ensure;
use reqwest::Method;
use roost_chaos::harness::{Fleet, FleetPlan, Logs, Signal, scratch, until};

use crate::recovery::hub::{Hub, WAIT_TIMEOUT};

pub(crate) async fn until_exit(fleet: &mut Fleet, node: u64) -> anyhow::Result<()> {
    let exited = || std::future::ready(fleet.ended(node).ok().flatten().ok_or("it is running"));
    until("the node's exit", WAIT_TIMEOUT, exited)
        .await
        .map(drop)
}

impl Hub {
    /// Starts a hub with as many partitions as nodes, and one device.
    pub(crate) async fn small(name: &str, nodes: u16) -> anyhow::Result<Hub> {
        Self::with_partitions(name, nodes, nodes).await
    }

    pub(crate) async fn with_partitions(
        name: &str,
        nodes: u16,
        partitions: u16,
    ) -> anyhow::Result<Hub> {
        let folder = scratch(env!("CARGO_TARGET_TMPDIR"), name);
        let plan = FleetPlan {
            partitions,
            logs: Logs::Usual,
            ..FleetPlan::new(&folder, nodes.into())
        };
        let mut hub = Hub {
            fleet: plan.prepare().await?,
            devices: Vec::new(),
            cluster_key: None,
        };
        hub.start(1..=nodes.into()).await?;
        hub.add_device(1).await?;
        Ok(hub)
    }

    /// Creates a device, which sends an event.
    pub(crate) async fn add_device(&mut self, node: u64) -> anyhow::Result<()> {
        let id = format!("lamp-{}", self.devices.len()).parse()?;
        let device = [self.fleet.service(node)?.create_device(&id).await?];
        self.send_from(&device, node, b"first").await?;
        self.devices.extend(device);
        Ok(())
    }

    /// Checks that a node serves every device and its event.
    pub(crate) async fn check_devices(&self, node: u64) -> anyhow::Result<()> {
        let owner = self.fleet.service(node)?;
        let mut events = Vec::new();
        for partition in 0..owner.partition_count().await? {
            events.extend(owner.events(partition, 0).await?);
        }
        for id in self.devices.iter().map(|device| &device.identity.device) {
            owner.device(id).await?;
            ensure!(
                events.iter().any(|event| event.device() == id.as_str()),
                "the event of {id} is lost"
            );
        }
        Ok(())
    }

    /// Posts an event of the first device over HTTPS. The error of a refusal is the response's body.
    pub(crate) async fn post_event(&self, node: u64, body: &[u8]) -> anyhow::Result<()> {
        let post = self
            .fleet
            .service(node)?
            .authorized(Method::POST, "/devices/lamp-0/messages/events");
        let response = post.body(body.to_vec()).send().await?;
        ensure!(response.status().is_success(), response.text().await?);
        Ok(())
    }

    /// Stops a node normally.
    pub(crate) async fn stop(&mut self, node: u64) -> anyhow::Result<()> {
        self.fleet.signal(node, Signal::TERM)?;
        until_exit(&mut self.fleet, node).await
    }

    /// Waits until `roost cluster status` prints `text`, whether or not it passes.
    pub(crate) async fn until_status(&self, text: &str) -> anyhow::Result<()> {
        until(text, WAIT_TIMEOUT, async || {
            let status = self.fleet.operator(1).status().await;
            let status = status.unwrap_or_else(|error| error.to_string());
            status.contains(text).then_some(()).ok_or(status)
        })
        .await
    }

    pub(crate) async fn until_logged(&self, node: u64, text: &str) -> anyhow::Result<()> {
        until(text, WAIT_TIMEOUT, async || {
            let log = self.fleet.log(node);
            log.contains(text).then_some(()).ok_or(log)
        })
        .await
    }
}
