//! The bodies of telemetry: JSON readings whose values drift, so that they compress like those of real devices.

use std::ops::Range;
use std::time::Duration;

use rand::rngs::SmallRng;
use rand::{RngExt as _, SeedableRng as _};
use roost_harness::now;
use roost_model::Timestamp;

pub(crate) const READING_BYTES: usize = 256;
const PREFIX: &str = r#"{"deviceId":"sensor-"#;
/// Positions in a reading. All numbers have a fixed width, so that the next reading only overwrites digits.
const NUMBER: Range<usize> = 20..27;
const SEQUENCE: Range<usize> = 36..44;
const DATE: Range<usize> = 58..68;
const HOUR: Range<usize> = 69..71;
const MINUTE: Range<usize> = 72..74;
const SECOND: Range<usize> = 75..77;
const MILLISECOND: Range<usize> = 78..81;
const DAY_MILLIS: u64 = 86_400_000;
/// The text before each value, and its range in tenths.
const FIELDS: [(&str, Range<u64>); 6] = [
    (r#","temperature":"#, 150..300),
    (r#","humidity":"#, 300..700),
    (r#","pressure":"#, 10_000..10_400),
    (r#","co2":"#, 4_000..8_000),
    (r#","battery":"#, 500..1_000),
    (r#","rssi":-"#, 500..900),
];

#[derive(Debug)]
pub(crate) struct Sensor {
    random: SmallRng,
    pub(crate) sequence: u64,
    clock: Timestamp,
    /// The date in `reading`, in days since 1970. Formatting it costs more than all the rest.
    day: Option<u64>,
    values: Vec<Value>,
    reading: Vec<u8>,
    size: usize,
}

#[derive(Debug)]
struct Value {
    tenths: u64,
    range: Range<u64>,
    /// The position of the digits before the decimal point.
    digits: Range<usize>,
}

impl Sensor {
    /// Creates a sensor whose bodies have `size` bytes. Its `number` has at most seven digits.
    pub(crate) fn new(number: usize, size: usize) -> Self {
        let mut random = SmallRng::seed_from_u64(number as u64);
        let (site, patch) = (random.random_range(10..50), random.random_range(0..3));
        let mut text = format!(r#"{PREFIX}{number:07}","seq":100000000,"#);
        text += r#""timestamp":"0000-00-00T00:00:00.000Z","model":"env-monitor-x2000","#;
        text += &format!(r#""site":"plant-{site}","firmware":"2.4.{patch}","status":"ok""#);
        let values = FIELDS.map(|(name, range)| {
            let start = text.len() + name.len();
            text += &format!("{name}{}.0", range.start / 10);
            Value {
                tenths: random.random_range(range.clone()),
                range,
                digits: start..text.len() - 2,
            }
        });
        Self {
            clock: now().saturating_add(Duration::from_millis(random.random_range(0..10_000))),
            day: None,
            random,
            sequence: 0,
            values: values.into(),
            reading: (text + "}").into_bytes(),
            size,
        }
    }

    /// Returns the next reading or, for a size other than [`READING_BYTES`], readings that are cut off at that size.
    pub(crate) fn next_body(&mut self) -> Vec<u8> {
        let mut body = Vec::with_capacity(self.size.next_multiple_of(READING_BYTES));
        while body.len() < self.size {
            self.clock.0 += self.random.random_range(9_990..=10_010_u64);
            body.extend_from_slice(self.reading_at(self.clock));
        }
        body.truncate(self.size);
        body
    }

    /// Returns the next reading, with this timestamp.
    pub(crate) fn reading_at(&mut self, at: Timestamp) -> &[u8] {
        let reading = self.reading.as_mut_slice();
        write_digits(reading, &SEQUENCE, self.sequence);
        self.sequence += 1;
        let day = at.0 / DAY_MILLIS;
        if self.day.replace(day) != Some(day) {
            reading[DATE].copy_from_slice(&at.to_iso().as_bytes()[..DATE.len()]);
        }
        write_digits(reading, &HOUR, at.0 / 3_600_000 % 24);
        write_digits(reading, &MINUTE, at.0 / 60_000 % 60);
        write_digits(reading, &SECOND, at.0 / 1_000 % 60);
        write_digits(reading, &MILLISECOND, at.0 % 1_000);
        let mut noise: u64 = self.random.random();
        for value in &mut self.values {
            noise >>= 8;
            let drifted = value.tenths + noise % 5 - 2;
            value.tenths = drifted.clamp(value.range.start, value.range.end - 1);
            write_digits(reading, &value.digits, value.tenths / 10);
            reading[value.digits.end + 1] = b'0' + (value.tenths % 10) as u8;
        }
        reading
    }
}

fn write_digits(text: &mut [u8], digits: &Range<usize>, mut number: u64) {
    let mut position = digits.end;
    while position > digits.start {
        position -= 1;
        text[position] = b'0' + (number % 10) as u8;
        number /= 10;
    }
}

/// If `bytes` end with a reading, returns its sensor's number, and how many readings that sensor made before it.
pub(crate) fn identify_reading(bytes: &[u8]) -> Option<(usize, usize)> {
    let reading = str::from_utf8(bytes.last_chunk::<READING_BYTES>()?).ok()?;
    let number = |digits: Range<usize>| reading.get(digits)?.parse().ok();
    let numbers = (number(NUMBER)?, number(SEQUENCE)?);
    reading.starts_with(PREFIX).then_some(numbers)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn readings_are_numbered_json_of_a_fixed_size() {
        let mut sensor = Sensor::new(7, READING_BYTES);
        for sequence in 0..10_000 {
            let body = sensor.next_body();
            assert_eq!(identify_reading(&body), Some((7, sequence)));
            let reading: serde_json::Value = serde_json::from_slice(&body).unwrap();
            assert!((15.0..30.0).contains(&reading["temperature"].as_f64().unwrap()));
            let at = Timestamp::parse_iso(reading["timestamp"].as_str().unwrap()).unwrap();
            assert_eq!(at, sensor.clock);
        }
        for size in [0, 64, 1_000] {
            assert_eq!(Sensor::new(7, size).next_body().len(), size);
        }
    }
}
