use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, anyhow, ensure};
use roost_amqp::codec::Role;
use roost_harness::amqp::{Peer, frames};
use roost_harness::{DevFile, DevNode, DeviceCredential, ServiceClient, Timeout, Trust, from_now};
use roost_mqtt::azure;
use roost_mqtt::client::{Client, ConnectOptions, Tls};
use rustls::ClientConfig;

use crate::process::Process;
use crate::provision;
use crate::targets::Targets;

/// A timeout that only a hang should reach.
pub(super) const TIMEOUT: Duration = Duration::from_secs(300);

/// The timeout for work that the hub does after it has responded.
pub(super) const BACKGROUND_TIMEOUT: Timeout = Timeout::seconds(120);

/// The handle of the link on which a device sends telemetry over AMQP.
pub(super) const TELEMETRY: u32 = 7;

/// The node that is measured, with its connection settings.
#[derive(Debug, Clone)]
pub(super) struct Node {
    /// The hub's `dev.json` with only this node listed, because delays at other nodes are not measured.
    hub: DevFile,
    dev_node: DevNode,
    pub(super) owner: ServiceClient,
    pub(super) process: Process,
    pub(super) trust: Trust,
}

impl Node {
    /// Returns the first node of a hub on this machine.
    ///
    /// # Errors
    /// `dev.json` cannot be read, or names another machine.
    pub(super) fn first_of(file: &Path) -> anyhow::Result<Self> {
        let folder = file
            .parent()
            .context("the path of dev.json has no parent folder")?;
        let mut hub = DevFile::read(folder)?;
        hub.nodes.truncate(1);
        let dev_node = hub.nodes.first().context("the hub has no nodes")?.clone();
        Targets::new(vec![dev_node.mqtt_address()]).map_err(|error| anyhow!(error))?;
        Ok(Self {
            owner: ServiceClient::owner(&hub, &dev_node)?,
            process: Process(dev_node.pid),
            trust: Trust::from_pem(&hub.trust()?)?,
            hub,
            dev_node,
        })
    }

    /// Returns a new client with the owner policy and a separate connection pool.
    pub(super) fn back_end(&self) -> anyhow::Result<ServiceClient> {
        ServiceClient::owner(&self.hub, &self.dev_node)
    }

    /// Returns a device's credential, creating the device if needed.
    pub(super) async fn device(&self, name: &str) -> anyhow::Result<DeviceCredential> {
        let devices = provision::devices(&self.hub, std::iter::once(name.to_owned())).await?;
        devices.into_iter().next().context("no device was returned")
    }

    /// Returns the connect options of a device that authenticates with a certificate.
    pub(super) fn certificate_options(
        &self,
        device: &str,
        config: ClientConfig,
    ) -> anyhow::Result<ConnectOptions> {
        let address = self.dev_node.mqtt_address();
        let tls = Tls {
            config: Arc::new(config),
            server_name: address.ip().into(),
        };
        Ok(ConnectOptions {
            tls: Some(tls),
            username: Some(azure::username(&self.hub.hostname, &device.parse()?)),
            ..ConnectOptions::new(address.to_string(), device)
        })
    }

    pub(super) async fn client(&self, device: &DeviceCredential) -> anyhow::Result<Client> {
        Ok(Client::connect(self.options(device)).await?)
    }

    pub(super) fn options(&self, device: &DeviceCredential) -> ConnectOptions {
        self.trust.options(self.dev_node.mqtt_address(), device)
    }

    /// Opens an AMQP connection with the owner policy. Blocks the thread.
    pub(super) fn peer(&self) -> anyhow::Result<Peer> {
        let address = self.dev_node.amqp_address();
        let tls = self.trust.config();
        let mut peer = Peer::open(address, tls, TIMEOUT)?;
        let status = peer.put_token(&self.owner.token(&[], from_now(TIMEOUT * 12)))?;
        ensure!(status == 200, "the token is refused with {status}");
        Ok(peer)
    }

    /// Like [`Node::peer`], and also attaches the device's telemetry link.
    pub(super) fn sender(&self, device: &DeviceCredential) -> anyhow::Result<Peer> {
        let mut peer = self.peer()?;
        let address = format!("/devices/{}/messages/events", device.identity);
        peer.attached(&frames::attach(TELEMETRY, Role::Sender, &address))?;
        Ok(peer)
    }
}
