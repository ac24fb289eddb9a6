//! Maximum-size MQTT subscriptions and twin updates.

use anyhow::{Context, ensure};
use futures::future::BoxFuture;
use roost_model::Limits;
use roost_mqtt::client::{Client, QoS};

use super::registry::section;
use crate::neighbours::node::Node;
use crate::neighbours::request::{Request, Size};

/// The maximum number of filters per packet.
const FILTERS: usize = 100;
/// The filter length at which [`FILTERS`] filters fill a packet.
const FILTER_BYTES: usize = 1_300;

const REPORT: &str = "$iothub/twin/PATCH/properties/reported/?$rid=1";

/// A SUBSCRIBE whose filters match no messages.
#[derive(Debug)]
pub(super) struct Subscribe {
    client: Client,
    filters: Vec<String>,
}

/// A patch of a device's reported properties.
#[derive(Debug)]
pub(super) struct Report {
    client: Client,
    patch: String,
}

pub(super) async fn subscribe(node: &Node, size: Size) -> anyhow::Result<Subscribe> {
    let device = node.device("longest-subscribe").await?;
    let filter = |number| format!("{}{number}/#", "x".repeat(FILTER_BYTES));
    Ok(Subscribe {
        client: node.client(&device).await?,
        filters: (0..size.of(FILTERS)).map(filter).collect(),
    })
}

pub(super) async fn report(node: &Node, size: Size) -> anyhow::Result<Report> {
    let device = node.device("longest-report").await?;
    let client = node.client(&device).await?;
    let responses = ("$iothub/twin/res/#", QoS::AtMostOnce);
    let granted = client.subscribe(&[responses]).await?;
    ensure!(
        granted.iter().all(Option::is_some),
        "the subscription to twin responses was refused"
    );
    let max = Limits::default().max_reported_bytes;
    let patch = section(size.of(max)).to_string();
    Ok(Report { client, patch })
}

impl Request for Subscribe {
    fn execute(&mut self) -> BoxFuture<'_, anyhow::Result<()>> {
        Box::pin(async {
            let filters = self.filters.iter();
            let filters: Vec<_> = filters
                .map(|filter| (filter.as_str(), QoS::AtLeastOnce))
                .collect();
            let granted = self.client.subscribe(&filters).await?;
            ensure!(
                granted.len() == filters.len(),
                "{} return codes",
                granted.len()
            );
            Ok(())
        })
    }
}

impl Request for Report {
    fn execute(&mut self) -> BoxFuture<'_, anyhow::Result<()>> {
        Box::pin(async {
            let patch = self.patch.as_bytes();
            drop(self.client.publish(REPORT, patch, QoS::AtMostOnce).await?);
            let response = self.client.next_message().await;
            let response = response.context("the connection has ended")?;
            let is_accepted = response.topic.starts_with("$iothub/twin/res/204/");
            ensure!(is_accepted, "{}", response.topic);
            Ok(())
        })
    }
}
