//! The story's adapter for the Event Hubs client for Rust. `tests/clients/story/README.md` describes its protocol.

use std::time::Duration;

use anyhow::Context;
use azure_messaging_eventhubs::{
    ConsumerClient, OpenReceiverOptions, StartLocation, StartPosition,
};
use futures::StreamExt as _;
use serde_json::{Value, json};

const REOPEN_DELAY: Duration = Duration::from_secs(2);

#[tokio::main(flavor = "current_thread")]
async fn main() -> anyhow::Result<()> {
    let line = std::io::stdin().lines().next().context("no request")??;
    let request: Value = serde_json::from_str(&line)?;
    let field = |key: &str| request[key].as_str().context("a field is missing");
    let name = field("name")?;
    std::thread::spawn(|| {
        std::io::stdin().lines().for_each(drop);
        std::process::exit(0);
    });

    let client = ConsumerClient::builder()
        .with_consumer_group(name.to_owned())
        .open_with_connection_string(field("connection_string")?, None)
        .await?;
    let partitions = client.get_eventhub_properties().await?.partition_ids;
    println!("{}", json!({"id": request["id"]}));
    let readers = partitions.iter().map(|id| follow(&client, name, id));
    futures::future::join_all(readers).await;
    Ok(())
}

/// Reads a partition forever. A stream ends with its first error, so this opens the next one after the last event.
async fn follow(client: &ConsumerClient, name: &str, partition: &str) {
    let mut last = None;
    loop {
        if let Err(error) = read(client, name, partition, &mut last).await {
            eprintln!("partition {partition}: {error:?}");
        }
        println!("{}", json!({"event": "reopened", "name": name, "text": ""}));
        tokio::time::sleep(REOPEN_DELAY).await;
    }
}

async fn read(
    client: &ConsumerClient,
    name: &str,
    partition: &str,
    last: &mut Option<i64>,
) -> anyhow::Result<()> {
    let options = OpenReceiverOptions {
        start_position: Some(StartPosition {
            location: last.map_or(StartLocation::Earliest, StartLocation::SequenceNumber),
            inclusive: false,
        }),
        ..OpenReceiverOptions::default()
    };
    let receiver = client
        .open_receiver_on_partition(partition.to_owned(), Some(options))
        .await?;
    let mut events = receiver.stream_events();
    while let Some(event) = events.next().await {
        let event = event?;
        *last = event.sequence_number();
        let text = String::from_utf8_lossy(event.event_data().body().unwrap_or_default());
        println!("{}", json!({"event": "read", "name": name, "text": text}));
    }
    Ok(())
}
