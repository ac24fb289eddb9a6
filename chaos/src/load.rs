//! Publishing devices, and an audit of their acknowledgements against the event stream. Both are recorded as ranges of
//! message numbers, so any number of messages can be checked.
//!
//! A message contains its number and the connection that sent it. A device whose connection breaks goes
//! on with the first message that was not acknowledged, so that such a message may be stored twice:
//! once as the old connection sent it, once as the new one did. Nothing else may be stored twice, and
//! nothing acknowledged may be missing.

mod audit;
mod flow;
mod journal;
mod pace;
mod publisher;
mod reading;
mod stalls;
mod stored;

pub use audit::Findings;
pub use pace::Pace;
pub use stalls::Stalls;

pub(crate) use audit::{audit, compare};
pub(crate) use flow::Flow;
pub(crate) use journal::{Connection, Journal};
pub(crate) use publisher::Publisher;
pub(crate) use reading::{AUDITED_BY_SENDER, Read, Reading};
pub(crate) use stored::{Run, Stored};

use std::sync::Arc;
use std::time::Duration;

use anyhow::ensure;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use crate::harness::{Timeout, until};
use pace::Ticker;
use publisher::Progress;

/// Duration of the ramp-up to peak throughput, and of its measurement.
const WARM_UP: Duration = Duration::from_secs(5);
const MEASURED: Duration = Duration::from_secs(15);

/// The timeout for a workload to reach its minimum counts. It only guards against a hang.
pub(crate) const COVERAGE_TIMEOUT: Timeout = Timeout {
    limit: Duration::from_secs(600),
    interval: Duration::from_millis(250),
};

/// A set of devices that publish telemetry in the background.
#[derive(Debug)]
pub(crate) struct Load {
    devices: Vec<Device>,
    running: JoinSet<Journal>,
    stop: watch::Sender<bool>,
    /// The interval between messages of a device.
    pause: watch::Sender<Duration>,
    begin: Instant,
}

#[derive(Debug)]
struct Device {
    home: u64,
    /// The maximum number of messages in flight.
    window: u64,
    progress: Arc<Progress>,
}

impl Load {
    /// Starts the devices, each at `rate` messages per second.
    pub(crate) fn start(publishers: Vec<Publisher>, rate: u32) -> Self {
        let (stop, stopped) = watch::channel(false);
        let (pause, paused) = watch::channel(Duration::from_secs(1) / rate.max(1));
        let mut running = JoinSet::new();
        let mut devices = Vec::with_capacity(publishers.len());
        for publisher in publishers {
            devices.push(Device {
                home: publisher.home(),
                window: publisher.window() as u64,
                progress: publisher.progress(),
            });
            let ticker = Ticker::new(paused.clone());
            running.spawn(publisher.run(ticker, stopped.clone()));
        }
        let begin = Instant::now();
        Self {
            devices,
            running,
            stop,
            pause,
            begin,
        }
    }

    /// Returns the start time of the load.
    pub(crate) fn begin(&self) -> Instant {
        self.begin
    }

    /// Measures peak throughput with back-to-back sends, then continues at half that rate. Returns the peak in messages
    /// per second.
    pub(crate) async fn run_at_half_peak(&self) -> f64 {
        self.pause.send_replace(Duration::ZERO);
        sleep(WARM_UP).await;
        let before = self.acked();
        let begin = Instant::now();
        sleep(MEASURED).await;
        #[expect(clippy::cast_precision_loss, reason = "a rate")]
        let peak = (self.acked() - before) as f64 / begin.elapsed().as_secs_f64();
        let devices = u32::try_from(self.devices.len()).unwrap_or(u32::MAX);
        let pause = 2.0 * f64::from(devices) / peak.max(1.0);
        self.pause.send_replace(Duration::from_secs_f64(pause));
        peak
    }

    fn acked(&self) -> u64 {
        self.devices.iter().map(|one| one.progress.acked()).sum()
    }

    /// Waits until at least `count` messages have been acknowledged since the start.
    pub(crate) async fn until_acked(&self, count: u64) -> anyhow::Result<()> {
        until("acknowledged messages", COVERAGE_TIMEOUT, async || {
            let acked = self.acked();
            ensure!(acked >= count, "{acked} of {count}");
            Ok(())
        })
        .await
    }

    /// Waits until each selected device has had a message acknowledged that it sent after this call. `homes` selects
    /// devices by their home node, the node that they connect to first.
    ///
    /// # Errors
    /// The wait times out.
    pub(crate) async fn wait_for_progress(
        &self,
        timeout: Timeout,
        homes: impl Fn(u64) -> bool,
    ) -> anyhow::Result<()> {
        let devices = self.devices.iter().filter(|device| homes(device.home));
        self.wait_for_acks(timeout, devices).await
    }

    /// Waits for progress of every device that is connected to a node other than `nodes`.
    ///
    /// # Errors
    /// The wait times out.
    pub(crate) async fn wait_for_progress_without(
        &self,
        timeout: Timeout,
        nodes: &[u64],
    ) -> anyhow::Result<()> {
        let devices = self.devices.iter();
        let devices = devices.filter(|device| !nodes.contains(&device.progress.node()));
        self.wait_for_acks(timeout, devices).await
    }

    async fn wait_for_acks(
        &self,
        timeout: Timeout,
        devices: impl Iterator<Item = &Device>,
    ) -> anyhow::Result<()> {
        let waiting: Vec<_> = devices
            .map(|device| (&device.progress, device.progress.acked() + device.window))
            .collect();
        until("acknowledgements for every device", timeout, async || {
            let stuck = waiting
                .iter()
                .filter(|(device, past)| device.acked() <= *past);
            match stuck.count() {
                0 => Ok(()),
                stuck => Err(format!("{stuck} of {} devices wait", waiting.len())),
            }
        })
        .await
    }

    /// Stops the devices once their messages are acknowledged, and returns their journals.
    pub(crate) async fn finish(self) -> Vec<Journal> {
        self.stop.send_replace(true);
        self.running.join_all().await
    }
}
