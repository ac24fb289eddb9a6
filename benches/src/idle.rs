use anyhow::ensure;
use roost_mqtt::client::QoS;
use tokio::io::AsyncReadExt;

use crate::connect::{Connection, connect_all};
use crate::options::Idle;
use crate::seat::{ClientSpec, fill};

/// Connects, prints `ready`, and holds the connections until standard input closes.
///
/// # Errors
/// A connection cannot be made.
pub(crate) async fn run(options: &Idle) -> anyhow::Result<()> {
    let specs = ClientSpec::all(&options.broker).await?;
    // Pause after registration, so that the caller can measure a baseline without connections.
    println!("registered");
    wait_for_line().await?;
    let connections = connect_all(specs, options.broker.connect_rate, 1).await?;
    let subscribed = connections
        .iter()
        .filter(|_| !options.filter.is_empty())
        .map(|connection| subscribe(connection, options));
    futures::future::try_join_all(subscribed).await?;
    println!("ready");
    wait_for_line().await?;
    let lost = futures::future::join_all(connections.iter().map(|connection| async {
        let ended = connection.client.closed();
        tokio::time::timeout(std::time::Duration::ZERO, ended)
            .await
            .is_ok()
    }));
    let lost = lost.await.into_iter().filter(|lost| *lost).count();
    println!("lost {lost}");
    Ok(())
}

async fn subscribe(connection: &Connection, options: &Idle) -> anyhow::Result<()> {
    let filters = Vec::from_iter(
        options
            .filter
            .iter()
            .map(|filter| fill(filter, connection.number)),
    );
    let subscriptions = Vec::from_iter(
        filters
            .iter()
            .map(|filter| (filter.as_str(), QoS::AtLeastOnce)),
    );
    let granted = connection.client.subscribe(&subscriptions).await?;
    ensure!(
        granted.iter().all(Option::is_some),
        "{filters:?} were granted {granted:?}"
    );
    Ok(())
}

/// Waits for a line on standard input, or for its end.
async fn wait_for_line() -> anyhow::Result<()> {
    let mut input = tokio::io::stdin();
    while let Ok(byte) = input.read_u8().await {
        if byte == b'\n' {
            break;
        }
    }
    Ok(())
}
