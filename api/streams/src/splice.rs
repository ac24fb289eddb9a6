//! Joins the two ends of a stream at its host (the node to which the first end connected), and enforces the hub's
//! limits and revocations.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use bytes::Bytes;
use roost_actors::{
    HostedStream, HubClient, PipeEnd, PipeReceiver, PipeSender, StreamCut, StreamPipe,
};
use roost_model::device_stream::Side;
use roost_model::document::TunnelSettings;
use roost_model::limits::STREAM_HANDSHAKE_SECONDS;
use tokio::time::{Instant, sleep, timeout};

use crate::audit::Audit;
use crate::message::{Cause, End, Message};
use crate::metrics::OpenStream;

const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(STREAM_HANDSHAKE_SECONDS);
const SETTINGS_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The interval between checks of the device registry. Leaders report revocations immediately, so these checks only
/// catch reports that did not reach this node.
const REGISTRY_CHECK_INTERVAL: Duration = Duration::from_secs(30);
/// Timeout for sending the close reason into a full pipe.
const END_TIMEOUT: Duration = Duration::from_secs(2);

struct Splice {
    hub: HubClient,
    stream: HostedStream,
    /// The side that connected first.
    side: Side,
    metrics: OpenStream,
    /// The current value of `tunnels.max_bytes_per_second`. Zero means unlimited.
    rate: AtomicU64,
    /// The number of messages forwarded so far, in both directions.
    forwarded: AtomicU64,
}

/// Runs a stream from the moment its first end connects until it closes.
pub(crate) async fn run(
    hub: HubClient,
    mut stream: HostedStream,
    side: Side,
    mut first: StreamPipe,
    stop: impl Future<Output = ()>,
) {
    let second_connected = stream.second_end();
    let mut second_pipe = None;
    let mut audit = Audit::new(hub.clone(), stream.generation());
    let splice = Splice {
        metrics: OpenStream::new(hub.cluster_hub().label()),
        hub,
        stream,
        side,
        rate: AtomicU64::new(0),
        forwarded: AtomicU64::new(0),
    };
    let relay = async {
        let (pipe, early_message) = match splice
            .wait_for_second_side(&mut first.receiver, second_connected)
            .await
        {
            Ok(paired) => paired,
            Err(end) => return end,
        };
        audit.opened(splice.stream.summary());
        let StreamPipe { sender, receiver } = second_pipe.insert(pipe);
        tokio::select! {
            end = splice.forward(side, early_message, &mut first.receiver, sender) => end,
            end = splice.forward(side.other(), None, receiver, &mut first.sender) => end,
        }
    };
    let end = tokio::select! {
        // Check for termination first, so that nothing is forwarded after it.
        biased;
        end = splice.supervise() => end,
        () = stop => End::node_stopping(),
        end = relay => end,
    };
    let summary = splice.stream.summary();
    drop(splice);
    let send_end = async |pipe: Option<StreamPipe>| {
        if let Some(mut pipe) = pipe {
            let _ = timeout(END_TIMEOUT, pipe.sender.send(end.encode())).await;
        }
    };
    tokio::join!(
        send_end(Some(first)),
        send_end(second_pipe),
        audit.ended(summary, &end)
    );
}

impl Splice {
    /// Waits for the second end. Also returns the first end's first message, if it has sent one meanwhile.
    async fn wait_for_second_side(
        &self,
        first: &mut PipeReceiver,
        second_connected: impl Future<Output = StreamPipe>,
    ) -> Result<(StreamPipe, Option<Bytes>), End> {
        let mut early_message = None;
        let first_closed = async {
            let received = first.recv().await;
            if let Message::End(end) = Message::decode(received.as_ref().map_err(|end| *end)) {
                return end;
            }
            early_message = received.ok();
            std::future::pending().await
        };
        let second_pipe = tokio::select! {
            second_pipe = timeout(HANDSHAKE_TIMEOUT, second_connected) => second_pipe,
            end = first_closed => return Err(end),
        };
        second_pipe.map(|pipe| (pipe, early_message)).map_err(|_| {
            let missing_side = self.side.other().name();
            let reason = format!(
                "the {missing_side} did not connect within {STREAM_HANDSHAKE_SECONDS} seconds"
            );
            End::new(Cause::HandshakeTimeout, reason)
        })
    }

    /// Forwards one direction until its side ends the stream.
    async fn forward(
        &self,
        from: Side,
        mut early_message: Option<Bytes>,
        receiver: &mut PipeReceiver,
        sender: &mut PipeSender,
    ) -> End {
        let mut next_send_at = Instant::now();
        let mut meter = self.hub.cluster_hub().cluster().budget().meter();
        loop {
            let message = match early_message.take() {
                Some(message) => message,
                None => match receiver.recv().await {
                    Ok(message) => message,
                    Err(end) => return end.into(),
                },
            };
            let payload_bytes = match Message::decode(Ok(&message)) {
                Message::Frames { payload_bytes, .. } => u64::from(payload_bytes),
                Message::End(end) => {
                    // No timeout: the close must follow all data, however slow the reader is.
                    let _ = sender.send(message).await;
                    return end;
                }
            };
            if let rate @ 1.. = self.rate.load(Relaxed) {
                // Allow catching up after a late wake-up, so that timer resolution does not lower the rate.
                next_send_at = next_send_at.max(Instant::now() - SETTINGS_CHECK_INTERVAL / 10);
                next_send_at += Duration::from_secs_f64(payload_bytes as f64 / rate as f64);
                tokio::time::sleep_until(next_send_at).await;
            }
            meter.spend(message.len()).await;
            match sender.send(message).await {
                Ok(()) => {
                    self.stream.count_bytes(from, payload_bytes);
                    self.metrics.count_bytes(from, payload_bytes);
                    self.forwarded.fetch_add(1, Relaxed);
                }
                // The receiver has closed. Continue, so that the other direction can deliver its last messages.
                Err(PipeEnd::Dropped) => {}
                Err(lost) => return lost.into(),
            }
        }
    }

    /// Returns when the hub ends the stream.
    async fn supervise(&self) -> End {
        let check_registry = async {
            loop {
                sleep(REGISTRY_CHECK_INTERVAL).await;
                self.stream.check_registry().await;
            }
        };
        tokio::select! {
            biased;
            cut = self.stream.cut() => match cut {
                StreamCut::Revoked(reason) => End::new(Cause::Revoked, reason),
                StreamCut::Closed => End::new(Cause::Operator, "closed by an operator of the hub"),
            },
            end = self.enforce_limits() => end,
            end = check_registry => end,
        }
    }

    async fn enforce_limits(&self) -> End {
        let started_at = Instant::now();
        let mut last_active = started_at;
        let mut forwarded = 0;
        loop {
            self.stream.check_settings();
            let limits: TunnelSettings = self.hub.section().unwrap_or_default();
            self.rate.store(limits.max_bytes_per_second, Relaxed);
            let before = std::mem::replace(&mut forwarded, self.forwarded.load(Relaxed));
            if before != forwarded {
                last_active = Instant::now();
            }
            let has_elapsed = |since: Instant, seconds: u32| {
                seconds > 0 && since.elapsed().as_secs() >= u64::from(seconds)
            };
            let max_duration = limits.max_duration_seconds;
            let idle = limits.idle_timeout_seconds;
            if has_elapsed(started_at, max_duration) {
                let reason =
                    format!("open for too long: tunnels.max_duration_seconds is {max_duration}");
                return End::new(Cause::MaxDuration, reason);
            }
            if has_elapsed(last_active, idle) {
                let reason = format!("idle for too long: tunnels.idle_timeout_seconds is {idle}");
                return End::new(Cause::Idle, reason);
            }
            sleep(SETTINGS_CHECK_INTERVAL).await;
        }
    }
}
