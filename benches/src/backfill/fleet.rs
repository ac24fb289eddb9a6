//! The past readings of devices that all report at the same interval.

use std::num::NonZeroUsize;
use std::time::Duration;

use rand::rngs::SmallRng;
use rand::seq::SliceRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use roost_harness::now;
use roost_model::Timestamp;

use crate::sensor::{READING_BYTES, Sensor};

/// The order of devices, their counters and the times are irregular, because regular ones compress too well.
#[derive(Debug)]
pub(super) struct SteadyFleet {
    pub(super) begin: Timestamp,
    pub(super) end: Timestamp,
    /// With their numbers, in the order in which they report.
    sensors: Vec<(usize, Sensor)>,
    random: SmallRng,
    readings: usize,
    sent: usize,
}

impl SteadyFleet {
    /// Spreads `readings` over the `period` that ends now.
    pub(super) fn new(devices: NonZeroUsize, readings: usize, period: Duration) -> Self {
        let mut random = SmallRng::seed_from_u64(0);
        let mut sensors = Vec::new();
        for number in 0..devices.get() {
            let mut sensor = Sensor::new(number, READING_BYTES);
            sensor.sequence = random.random_range(0..1_000_000);
            sensors.push((number, sensor));
        }
        sensors.shuffle(&mut random);
        let end = now();
        Self {
            begin: end.saturating_sub(period),
            end,
            sensors,
            random,
            readings,
            sent: 0,
        }
    }

    pub(super) fn devices(&self) -> usize {
        self.sensors.len()
    }

    /// Returns the number of the next device that reports, the time of arrival, and the body.
    pub(super) fn next_reading(&mut self) -> Option<(usize, Timestamp, &[u8])> {
        if self.sent == self.readings {
            return None;
        }
        let progress = (self.sent as f64 + self.random.random::<f64>()) / self.readings as f64;
        let at = Timestamp(self.begin.0 + (progress * (self.end.0 - self.begin.0) as f64) as u64);
        let delay = Duration::from_millis(self.random.random_range(0..=20));
        let index = self.sent % self.sensors.len();
        self.sent += 1;
        let (number, sensor) = &mut self.sensors[index];
        Some((*number, at, sensor.reading_at(at.saturating_sub(delay))))
    }
}
