use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, ensure};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::stored::Stored;
use crate::harness::{Event, ServiceClient};

/// The application property of telemetry that is not in the publishers' format, and that its sender checks itself.
pub(crate) const AUDITED_BY_SENDER: &str = "audited-by-sender";
/// The delay before the next page if the last one was not full.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// A page of this size indicates a backlog.
const BACKLOG_PAGE_SIZE: usize = 500;
/// Timeout per page, after which another node is tried: a paused node never responds.
const WAIT_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum consecutive failures once all nodes should be up.
const MAX_ATTEMPTS: u32 = 20;

/// Reads a hub's events while the run is still producing them, so that neither this process nor the hub has to retain
/// all events until the end.
#[derive(Debug)]
pub(crate) struct Reading {
    readers: JoinSet<anyhow::Result<Read>>,
    over: watch::Sender<bool>,
}

#[derive(Debug, Default)]
pub(crate) struct Read {
    pub(crate) telemetry: Stored,
    /// The hub-generated events of each device.
    pub(crate) hub_events: BTreeMap<String, Vec<Vec<u8>>>,
}

impl Reading {
    /// Begins to read all partitions. Requests fail over between `nodes`.
    pub(crate) fn start(nodes: &Arc<[ServiceClient]>, partitions: u16) -> Self {
        Self::start_at(nodes, (0..partitions).map(|_| None))
    }

    /// Starts reading each partition at the given sequence number, or at its beginning for `None`.
    pub(crate) fn start_at(
        nodes: &Arc<[ServiceClient]>,
        firsts: impl Iterator<Item = Option<u64>>,
    ) -> Self {
        let (over, is_over) = watch::channel(false);
        let mut readers = JoinSet::new();
        for (partition, first) in (0..).zip(firsts) {
            readers.spawn(read(partition, first, Arc::clone(nodes), is_over.clone()));
        }
        Self { readers, over }
    }

    /// Reads all events that the hub currently holds, through one node.
    ///
    /// # Errors
    /// As for [`Reading::finish`].
    pub(crate) async fn all_at(node: &ServiceClient) -> anyhow::Result<Read> {
        let partitions = node.partition_count().await?;
        let nodes: Arc<[ServiceClient]> = [node.clone()].into();
        let reading = Self::start(&nodes, partitions);
        reading.finish().await
    }

    /// Reads the remaining events and returns the result.
    ///
    /// # Errors
    /// The event stream cannot be read, or its sequence numbers have a gap.
    pub(crate) async fn finish(mut self) -> anyhow::Result<Read> {
        self.over.send_replace(true);
        let mut all = Read::default();
        while let Some(read) = self.readers.join_next().await {
            let read = read??;
            all.telemetry.join(read.telemetry);
            // Each device belongs to one partition, so no entry is overwritten.
            all.hub_events.extend(read.hub_events);
        }
        Ok(all)
    }
}

impl Read {
    fn add_event(&mut self, event: &Event) -> anyhow::Result<()> {
        if event.property(AUDITED_BY_SENDER).is_some() {
            return Ok(());
        }
        if event.is_telemetry() {
            self.telemetry.add_event(event);
            return Ok(());
        }
        if let Some(device) = event.property("deviceId") {
            let of_device = self.hub_events.entry(device.to_owned()).or_default();
            of_device.push(event.body()?);
        }
        Ok(())
    }
}

async fn read(
    partition: u16,
    mut next: Option<u64>,
    nodes: Arc<[ServiceClient]>,
    mut over: watch::Receiver<bool>,
) -> anyhow::Result<Read> {
    let mut all = Read::default();
    let mut node_index = usize::from(partition);
    let mut failures = 0;
    loop {
        // A response has every event that was acknowledged before the request.
        let is_over = *over.borrow_and_update();
        let node = &nodes[node_index % nodes.len()];
        let from = next.map_or("from=earliest".to_owned(), |next: u64| {
            format!("from=sequence&value={next}")
        });
        let page = timeout(WAIT_TIMEOUT, node.page(partition, &from)).await;
        let page = match page.context("no response").and_then(|page| page) {
            Ok(page) => page,
            Err(error) => {
                node_index += 1;
                failures += u32::from(is_over);
                ensure!(failures < MAX_ATTEMPTS, "partition {partition}: {error:#}");
                sleep(POLL_INTERVAL).await;
                continue;
            }
        };
        failures = 0;
        if let (Some(due), Some(first)) = (next, page.events.first()) {
            let found = first.sequence_number;
            ensure!(
                found == due,
                "partition {partition} has event {found} where {due} was stored: it is lost, or was \
                 dropped before it was read"
            );
        }
        for event in &page.events {
            all.add_event(event)?;
        }
        if page.events.is_empty() && is_over {
            return Ok(all);
        }
        next = Some(page.next_sequence_number);
        if page.events.len() < BACKLOG_PAGE_SIZE && !is_over {
            let _ = timeout(POLL_INTERVAL, over.changed()).await;
        }
    }
}
