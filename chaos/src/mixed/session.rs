//! Telemetry sessions and their lifetimes.

use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::{Mutex, MutexGuard};
use roost_mqtt::client::{Client, ClientError, QoS};
use tokio::sync::watch;
use tokio::time::Instant;

use super::stage::{Stage, Ticker, wait_until_after};

/// The sessions of one identity, in the order in which the hub granted them.
#[derive(Debug, Default)]
pub(super) struct Sessions {
    all: Mutex<Vec<Session>>,
    acked: AtomicU64,
}

/// One session, as seen by the device.
#[derive(Debug)]
pub(super) struct Session {
    /// The node at the other end.
    pub(super) node: u64,
    /// When the device started connecting, and when the hub accepted the connection.
    pub(super) requested_at: Instant,
    pub(super) since: Instant,
    /// The send time of each message, and its acknowledgement time if there is one.
    pub(super) messages: Vec<(Instant, Option<Instant>)>,
    /// `None` while the session is open.
    pub(super) ended_at: Option<Instant>,
}

impl Sessions {
    /// Records a session that the hub has just granted; returns its index.
    pub(super) fn begin(&self, node: u64, requested_at: Instant) -> usize {
        let mut all = self.all.lock();
        all.push(Session {
            node,
            requested_at,
            since: Instant::now(),
            messages: Vec::new(),
            ended_at: None,
        });
        all.len() - 1
    }

    /// Sends `{number} {index}`, one message after the other, until the hub ends the session or the run ends.
    pub(super) async fn send(
        &self,
        index: usize,
        client: Client,
        topic: &str,
        mut ticker: Ticker,
        mut stage: watch::Receiver<Stage>,
    ) {
        let mut number = 0;
        while ticker.next().await {
            let sent = Instant::now();
            self.all.lock()[index].messages.push((sent, None));
            let payload = format!("{number} {index}");
            let published = tokio::select! {
                published = publish(&client, topic, payload.as_bytes()) => published.is_ok(),
                // A missing response is reported by the wait for the workload to drain.
                () = wait_until_after(&mut stage, Stage::Disconnect) => false,
            };
            if !published {
                break;
            }
            self.all.lock()[index].messages[number].1 = Some(Instant::now());
            self.acked.fetch_add(1, Ordering::Release);
            number += 1;
        }
        tokio::select! {
            biased;
            _ = client.closed() => {}
            () = wait_until_after(&mut stage, Stage::Drain) => client.disconnect().await,
        }
        self.all.lock()[index].ended_at = Some(Instant::now());
    }

    /// Returns the number of messages acknowledged so far.
    pub(super) fn acked(&self) -> u64 {
        self.acked.load(Ordering::Acquire)
    }

    /// Returns the number of sessions that are open on the device's side.
    pub(super) fn open(&self) -> usize {
        let all = self.all.lock();
        all.iter()
            .filter(|session| session.ended_at.is_none())
            .count()
    }

    pub(super) fn all(&self) -> MutexGuard<'_, Vec<Session>> {
        self.all.lock()
    }
}

async fn publish(client: &Client, topic: &str, payload: &[u8]) -> Result<(), ClientError> {
    client
        .publish(topic, payload, QoS::AtLeastOnce)
        .await?
        .await
}
