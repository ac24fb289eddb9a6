//! Reads a partition of a hub's event stream with the Event Hubs client for Rust, and prints `ok` if all checks pass.
//!
//! ```text
//! roost-rust-client CONNECTION-STRING PARTITION PREFIX COUNT
//! ```
//!
//! The partition has `COUNT` events whose bodies are `PREFIX 0`, `PREFIX 1` and so on. The client reads the hub's CA
//! certificate from `SSL_CERT_FILE`.

use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};
use azure_messaging_eventhubs::{
    ConsumerClient, OpenReceiverOptions, ProducerClient, StartLocation, StartPosition,
};
use futures::StreamExt as _;
use tokio::time::timeout;

/// Timeout of each client operation.
const TIMEOUT: Duration = Duration::from_secs(20);
/// Timeout of a refused operation. It is short because the client does not retry permanent errors.
const REFUSAL_TIMEOUT: Duration = Duration::from_secs(5);

/// The partition to read and its expected events.
struct Scenario {
    hub: String,
    partition: String,
    prefix: String,
    count: usize,
}

/// A received event whose body has the expected prefix.
struct Event {
    body: String,
    sequence: i64,
    offset: String,
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let mut arguments = std::env::args().skip(1);
    let mut next = |what: &str| {
        arguments
            .next()
            .with_context(|| format!("{what} is missing"))
    };
    let scenario = Scenario {
        hub: next("the connection string")?,
        partition: next("the partition")?,
        prefix: next("the prefix")?,
        count: next("the count")?.parse()?,
    };
    timeout(TIMEOUT * 4, scenario.run()).await??;
    println!("ok");
    Ok(())
}

impl Scenario {
    async fn run(&self) -> anyhow::Result<()> {
        let opened = ConsumerClient::builder().open_with_connection_string(&self.hub, None);
        let client = opened.await.context("the client connects")?;
        let last = self
            .last_sequence_number(&client)
            .await
            .context("properties")?;

        let all = self.read(&client, StartLocation::Earliest, false, self.count);
        let all = all.await.context("from the beginning")?;
        for (number, event) in all.iter().enumerate() {
            let expected = format!("{} {number}", self.prefix);
            ensure!(
                event.body == expected,
                "{} instead of {expected}",
                event.body
            );
        }
        let middle = &all[self.count / 2];
        let rest = self.count - self.count / 2;
        let from = StartLocation::SequenceNumber(middle.sequence);
        let found = self.read(&client, from, true, rest).await;
        check_first(&found.context("from a sequence number")?, &middle.body)?;
        let after = StartLocation::Offset(middle.offset.clone());
        let found = self.read(&client, after, false, rest - 1).await;
        let next = format!("{} {}", self.prefix, self.count / 2 + 1);
        check_first(&found.context("after an offset")?, &next)?;

        self.check_invalid_offset(&client, last).await?;
        client.close().await.context("the client closes")?;
        self.check_send_is_refused().await
    }

    /// Returns the sequence number of the partition's last event.
    async fn last_sequence_number(&self, client: &ConsumerClient) -> anyhow::Result<i64> {
        let hub = client.get_eventhub_properties().await?;
        ensure!(hub.partition_ids.contains(&self.partition), "{hub:?}");
        let request = client.get_partition_properties(&self.partition);
        let partition = request.await?;
        ensure!(!partition.is_empty, "{partition:?}");
        ensure!(partition.id == self.partition, "{partition:?}");
        Ok(partition.last_enqueued_sequence_number)
    }

    /// Reads `count` events with the expected prefix, starting at `location`.
    async fn read(
        &self,
        client: &ConsumerClient,
        location: StartLocation,
        inclusive: bool,
        count: usize,
    ) -> anyhow::Result<Vec<Event>> {
        let receiver = client
            .open_receiver_on_partition(
                self.partition.clone(),
                Some(receiver_options(location, inclusive)),
            )
            .await?;
        let mut found = Vec::new();
        {
            let mut events = receiver.stream_events();
            while found.len() < count {
                let event = timeout(TIMEOUT, events.next()).await;
                let event = event.context("no further event")?;
                let event = event.context("the stream ends")??;
                let body = event.event_data().body().unwrap_or_default();
                let body = String::from_utf8_lossy(body).into_owned();
                if body.starts_with(&self.prefix) {
                    found.push(Event {
                        body,
                        sequence: event.sequence_number().context("no sequence number")?,
                        offset: event.offset().clone().context("no offset")?,
                    });
                }
            }
        }
        receiver.close().await?;
        Ok(found)
    }

    /// Checks that an offset past the end is refused, such as one from another or a recreated hub.
    async fn check_invalid_offset(&self, client: &ConsumerClient, last: i64) -> anyhow::Result<()> {
        let beyond = StartLocation::Offset((last + 1_000_000).to_string());
        let options = receiver_options(beyond, false);
        let started = Instant::now();
        let receiver = client
            .open_receiver_on_partition(self.partition.clone(), Some(options))
            .await?;
        let mut events = receiver.stream_events();
        let Some(Err(error)) = timeout(REFUSAL_TIMEOUT, events.next()).await? else {
            bail!("expected an error for an offset past the end");
        };
        let text = format!("{error:?}");
        ensure!(text.contains("last offset is"), "{text}");
        println!("refused after {} ms", started.elapsed().as_millis());
        Ok(())
    }

    /// Checks that a back end cannot write to the event stream.
    async fn check_send_is_refused(&self) -> anyhow::Result<()> {
        let opened = ProducerClient::builder().open_with_connection_string(&self.hub, None);
        let client = opened.await.context("the producer connects")?;
        let sent = timeout(REFUSAL_TIMEOUT, client.send_event("nothing", None)).await;
        match sent.context("timed out waiting for the send to fail")? {
            Ok(()) => bail!("a back end has sent an event"),
            Err(error) => println!("cannot send: {error}"),
        }
        client.close().await.context("the producer closes")
    }
}

fn check_first(found: &[Event], body: &str) -> anyhow::Result<()> {
    let first = found.first().context("no event")?;
    ensure!(first.body == body, "{} instead of {body}", first.body);
    Ok(())
}

fn receiver_options(location: StartLocation, inclusive: bool) -> OpenReceiverOptions {
    OpenReceiverOptions {
        start_position: Some(StartPosition {
            location,
            inclusive,
        }),
        ..OpenReceiverOptions::default()
    }
}
