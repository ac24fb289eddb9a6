//! One simulated device: connects, sends at its rate, and starts over when its connection breaks.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use roost::clock;
use roost_model::{DeviceId, Identity, SymmetricKey, exponential_backoff};
use roost_mqtt::azure;
use roost_mqtt::client::{
    Ack, Client, ClientError, ConnectError, ConnectOptions, Message, QoS, Tls,
};
use tokio::time::{Instant, Interval, MissedTickBehavior, interval_at, sleep};

use super::cold_room::ColdRoom;
use super::{Listener, Shared, SimulationError, message};

/// As in the SDKs, each connection uses a new token that is valid for an hour.
const TOKEN_LIFETIME: Duration = Duration::from_secs(3600);

const MIN_BACKOFF: Duration = Duration::from_millis(100);
const MAX_BACKOFF: Duration = Duration::from_secs(5);

/// A device and its connection's settings.
#[derive(Debug)]
pub(super) struct SimulatedDevice {
    shared: Arc<Shared>,
    identity: Identity,
    key: SymmetricKey,
    /// The index of its current listener.
    listener_index: usize,
    topic: String,
    /// The unacknowledged messages, oldest first.
    pending: VecDeque<Pending>,
    next_number: u64,
    /// `None` for a device that only generates load.
    room: Option<ColdRoom>,
}

#[derive(Debug)]
struct Pending {
    due: Instant,
    body: Vec<u8>,
    ack: Ack,
}

/// Why a connection is no longer used.
#[derive(Debug, PartialEq, Eq)]
enum ConnectionEnd {
    Finished,
    Lost,
}

impl SimulatedDevice {
    pub(super) fn new(
        shared: Arc<Shared>,
        id: DeviceId,
        key: SymmetricKey,
        listener_index: usize,
    ) -> Self {
        let identity = Identity::device(id);
        let content = [("$.ct", "application/json"), ("$.ce", "utf-8")];
        Self {
            listener_index,
            topic: azure::telemetry_topic(&identity, &content),
            shared,
            identity,
            key,
            pending: VecDeque::new(),
            next_number: 1,
            room: None,
        }
    }

    pub(super) fn with_room(mut self, room: ColdRoom) -> Self {
        self.room = Some(room);
        self
    }

    fn has_power(&self) -> bool {
        self.room
            .as_ref()
            .is_none_or(|room| room.has_power_for(self.next_number))
    }

    fn listener(&self) -> &Listener {
        &self.shared.listeners[self.listener_index % self.shared.listeners.len()]
    }

    /// Sends messages until the simulation stops and everything is acknowledged.
    pub(super) async fn run(mut self) -> Result<(), SimulationError> {
        let mut schedule = self.schedule();
        loop {
            let Some(client) = self.connect().await? else {
                return Ok(());
            };
            self.shared.stats.device_connected();
            let end = self.send_over(&client, schedule.as_mut()).await;
            self.shared.stats.device_disconnected();
            match end? {
                ConnectionEnd::Finished => {
                    client.disconnect().await;
                    return Ok(());
                }
                ConnectionEnd::Lost => self.shared.stats.connection_lost(),
            }
        }
    }

    /// Returns the send schedule, or `None` without a rate. Each device starts at a random point in its first interval.
    fn schedule(&self) -> Option<Interval> {
        let period = Duration::from_secs_f64(1.0 / self.shared.plan.rate?);
        let start = Instant::now() + period.mul_f64(rand::random::<f64>());
        let mut schedule = interval_at(start, period);
        schedule.set_missed_tick_behavior(if self.room.is_some() {
            MissedTickBehavior::Skip
        } else {
            MissedTickBehavior::Burst
        });
        Some(schedule)
    }

    /// Connects, retrying with backoff. Returns `None` if the simulation ends and no message is unacknowledged.
    async fn connect(&mut self) -> Result<Option<Client>, SimulationError> {
        let mut failures = 0;
        let is_done = self.pending.is_empty();
        loop {
            let attempt = async {
                let _permit = self.shared.connecting.acquire().await;
                Client::connect(self.options()).await
            };
            let connected = tokio::select! {
                connected = attempt => connected,
                () = self.shared.stop.cancelled(), if is_done => return Ok(None),
            };
            match connected {
                Ok(client) => return Ok(Some(client)),
                // Retrying cannot fix bad credentials or an untrusted certificate. A cold room still retries,
                // because the user may enable it again.
                Err(source) if self.room.is_none() && is_permanent(&source) => {
                    return Err(SimulationError::Connect {
                        device: self.identity.device.clone(),
                        address: self.listener().address.clone(),
                        source,
                    });
                }
                Err(error) => {
                    tracing::debug!(device = %self.identity, %error, "no connection");
                    self.listener_index += 1;
                }
            }
            tokio::select! {
                () = sleep(exponential_backoff(MIN_BACKOFF, MAX_BACKOFF, failures)) => {}
                () = self.shared.stop.cancelled(), if is_done => return Ok(None),
            }
            failures = failures.saturating_add(1);
        }
    }

    fn options(&self) -> ConnectOptions {
        let host = self.shared.host.as_str();
        let expires = clock::after(TOKEN_LIFETIME);
        let listener = self.listener();
        let mut options = ConnectOptions::new(&listener.address, self.identity.to_string());
        options.tls = Some(Tls {
            config: Arc::clone(&self.shared.tls),
            server_name: listener.name.clone(),
        });
        options.username = Some(azure::username(host, &self.identity));
        options.password = Some(azure::password(host, &self.identity, &self.key, expires));
        options.clean_session = false;
        options.window = self.shared.plan.window;
        options
    }

    async fn send_over(
        &mut self,
        client: &Client,
        mut schedule: Option<&mut Interval>,
    ) -> Result<ConnectionEnd, SimulationError> {
        if self.room.is_some()
            && let Err(error) = ColdRoom::subscribe(client, &self.identity).await
        {
            return on_send_error(&self.identity, error);
        }
        for pending in &mut self.pending {
            match client
                .publish(&self.topic, &pending.body, QoS::AtLeastOnce)
                .await
            {
                Ok(ack) => pending.ack = ack,
                Err(error) => return on_send_error(&self.identity, error),
            }
            self.shared.stats.message_resent();
        }
        let shared = Arc::clone(&self.shared);
        while !shared.stop.is_cancelled() && self.has_power() {
            let has_capacity = self.pending.len() < shared.plan.window;
            tokio::select! {
                biased;
                result = next_ack(&mut self.pending, &shared) => if let Err(error) = result {
                    return on_send_error(&self.identity, error);
                },
                due = next_due(schedule.as_deref_mut()), if has_capacity => {
                    if let Err(error) = self.send(client, due).await {
                        return on_send_error(&self.identity, error);
                    }
                }
                Some(message) = client.next_message(), if self.room.is_some() => {
                    if let Err(error) = self.reply(client, &message).await {
                        return on_send_error(&self.identity, error);
                    }
                }
                () = shared.stop.cancelled() => {}
            }
        }
        while !self.pending.is_empty() {
            if let Err(error) = next_ack(&mut self.pending, &shared).await {
                return on_send_error(&self.identity, error);
            }
        }
        Ok(ConnectionEnd::Finished)
    }

    async fn reply(&mut self, client: &Client, message: &Message) -> Result<(), ClientError> {
        if let Some(room) = &mut self.room
            && let Some((topic, payload)) = room.reply(&message.topic, &message.payload)
        {
            client
                .publish(&topic, payload.as_bytes(), QoS::AtMostOnce)
                .await?
                .await?;
        }
        Ok(())
    }

    async fn send(&mut self, client: &Client, due: Instant) -> Result<(), ClientError> {
        let body = match &self.room {
            Some(room) => room
                .message(self.next_number, clock::after(Duration::ZERO))
                .to_string()
                .into_bytes(),
            None => message::body(
                &self.identity.device,
                self.next_number,
                self.shared.plan.size,
            ),
        };
        let ack = client.publish(&self.topic, &body, QoS::AtLeastOnce).await?;
        self.shared.stats.message_sent();
        self.next_number += 1;
        self.pending.push_back(Pending { due, body, ack });
        Ok(())
    }
}

/// Waits until the oldest message is acknowledged, or forever if none is pending. Cancel-safe.
async fn next_ack(pending: &mut VecDeque<Pending>, shared: &Shared) -> Result<(), ClientError> {
    let Some(oldest) = pending.front_mut() else {
        return std::future::pending().await;
    };
    (&mut oldest.ack).await?;
    shared.stats.message_acknowledged(oldest.due.elapsed());
    pending.pop_front();
    Ok(())
}

/// Waits until the next message is due, and returns its scheduled time.
async fn next_due(schedule: Option<&mut Interval>) -> Instant {
    match schedule {
        Some(schedule) => schedule.tick().await,
        None => Instant::now(),
    }
}

/// Classifies a send error: a lost connection is expected, but an encoding error is fatal.
fn on_send_error(
    identity: &Identity,
    error: ClientError,
) -> Result<ConnectionEnd, SimulationError> {
    match error {
        ClientError::Ended(_) => Ok(ConnectionEnd::Lost),
        source @ ClientError::Encode(_) => Err(SimulationError::Send {
            device: identity.device.clone(),
            source,
        }),
    }
}

fn is_permanent(error: &ConnectError) -> bool {
    match error {
        ConnectError::Refused(code) => *code != 3,
        ConnectError::Io(error) => error.kind() == std::io::ErrorKind::InvalidData,
        ConnectError::Encode(_) => true,
        ConnectError::Timeout(_) | ConnectError::Closed | ConnectError::Decode(_) => false,
    }
}
