use std::net::SocketAddr;

use anyhow::{Context, anyhow};
use roost_harness::{DevFile, Trust};
use roost_mqtt::client::{ConnectOptions, Tls};

use crate::options::Broker;
use crate::provision;
use crate::targets::Targets;

/// The connect options and publish topic of one client.
#[derive(Debug, Clone)]
pub(crate) struct ClientSpec {
    pub(crate) options: ConnectOptions,
    pub(crate) topic: String,
}

impl ClientSpec {
    /// Returns one spec per connection.
    ///
    /// # Errors
    /// A file cannot be read, or the hub's registry cannot be used.
    pub(crate) async fn all(broker: &Broker) -> anyhow::Result<Vec<Self>> {
        match (&broker.hub, &broker.target) {
            (Some(file), _) => {
                let folder = file
                    .parent()
                    .context("the path of dev.json has no parent folder")?;
                Self::for_hub(broker, &DevFile::read(folder)?).await
            }
            (None, Some(targets)) => Self::for_broker(broker, targets),
            (None, None) => Err(anyhow!("either --hub or --target is required")),
        }
    }

    async fn for_hub(broker: &Broker, hub: &DevFile) -> anyhow::Result<Vec<Self>> {
        let addresses = hub.nodes.iter().map(|node| node.mqtt_address()).collect();
        let targets = Targets::new(addresses).map_err(|error| anyhow!(error))?;
        let trust = Trust::from_pem(&hub.trust()?)?;
        let names = (0..broker.connections).map(|number| fill(&broker.client_id, number));
        if let Some(password) = &broker.password {
            let spec = |(number, name): (usize, String)| {
                let address = targets.of(number);
                let options = ConnectOptions {
                    tls: Some(tls(&trust, address)),
                    username: Some(name.clone()),
                    password: Some(password.clone()),
                    ..ConnectOptions::new(address.to_string(), name)
                };
                Self {
                    options,
                    topic: fill(&broker.topic, number),
                }
            };
            return Ok(names.enumerate().map(spec).collect());
        }
        let devices = provision::devices(hub, names).await?;
        let spec = |(number, device)| {
            let options = trust.options(targets.of(number), device);
            Self {
                options,
                topic: device.topic(&[]),
            }
        };
        Ok(devices.iter().enumerate().map(spec).collect())
    }

    fn for_broker(broker: &Broker, targets: &Targets) -> anyhow::Result<Vec<Self>> {
        let trust = match &broker.ca {
            Some(file) => {
                let text = std::fs::read_to_string(file)
                    .with_context(|| format!("cannot read {}", file.display()))?;
                Some(Trust::from_pem(&text)?)
            }
            None => None,
        };
        let spec = |number| {
            let address = targets.of(number);
            let mut options =
                ConnectOptions::new(address.to_string(), fill(&broker.client_id, number));
            options.tls = trust.as_ref().map(|trust| tls(trust, address));
            Self {
                options,
                topic: fill(&broker.topic, number),
            }
        };
        Ok((0..broker.connections).map(spec).collect())
    }
}

fn tls(trust: &Trust, address: SocketAddr) -> Tls {
    Tls {
        config: trust.config(),
        server_name: address.ip().into(),
    }
}

pub(crate) fn fill(template: &str, number: usize) -> String {
    template.replace("{n}", &number.to_string())
}
