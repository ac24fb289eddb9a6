//! Full load for minutes, from devices that reconnect, and a check that no acknowledged reading is lost.

use std::collections::VecDeque;
use std::io::{BufRead, BufReader, stdin};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use roost_model::SequenceNumber;
use roost_mqtt::client::{Client, QoS};
use roost_partition::page;
use serde::Serialize;
use serde_json::json;
use tokio::time::{Instant, sleep, sleep_until, timeout_at};

use crate::connect::connect_all;
use crate::options::Sustained;
use crate::seat::ClientSpec;
use crate::sensor::{READING_BYTES, Sensor, identify_reading};

/// How long the last acknowledgements may take after the end of the load.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(120);

/// What all devices have seen since the previous sample.
#[derive(Debug, Default, Serialize)]
struct Sample {
    /// The time since the start of the load.
    seconds: f64,
    acked: usize,
    /// In seconds, for a whole window and across reconnects.
    longest_wait: f64,
    failed_connections: usize,
    is_last: bool,
}

struct Device {
    spec: ClientSpec,
    client: Option<Client>,
    sensor: Sensor,
    unacked: VecDeque<Vec<u8>>,
    acked: usize,
    sample: Arc<Mutex<Sample>>,
}

/// Prints a JSON line for each sample, and then one with the number of readings that standard input lacks.
///
/// # Errors
/// A device's first connection cannot be made, or standard input cannot be read.
pub(crate) async fn run(options: &Sustained) -> anyhow::Result<()> {
    let Sustained { broker, window, .. } = options;
    let specs = ClientSpec::all(broker).await?;
    let mut connections = connect_all(specs.clone(), broker.connect_rate, *window).await?;
    connections.sort_unstable_by_key(|connection| connection.number);
    let sample = Arc::new(Mutex::new(Sample::default()));
    let start = Instant::now();
    let until = start + options.seconds;
    let print_sample = |is_last| {
        let sample = Sample {
            seconds: start.elapsed().as_secs_f64(),
            is_last,
            ..std::mem::take(&mut *sample.lock())
        };
        println!("{}", json!(sample));
    };
    print_sample(false);
    let mut running = Vec::new();
    for (connection, mut spec) in connections.into_iter().zip(specs) {
        spec.options.window = *window;
        let device = Device {
            spec,
            client: Some(connection.client),
            sensor: Sensor::new(connection.number, READING_BYTES),
            unacked: VecDeque::new(),
            acked: 0,
            sample: Arc::clone(&sample),
        };
        running.push(tokio::spawn(device.run(until)));
    }
    let times = (1..).map(|number| start + Duration::from_secs(options.every.get() * number));
    for time in times.take_while(|time| *time < until) {
        sleep_until(time).await;
        print_sample(false);
    }
    let acked = futures::future::try_join_all(running).await?;
    print_sample(true);
    let input = BufReader::with_capacity(1 << 20, stdin());
    println!("{}", json!({ "missing": count_missing(input, &acked)? }));
    Ok(())
}

impl Device {
    /// Sends one window after another, and returns the number of acknowledged readings.
    async fn run(mut self, until: Instant) -> usize {
        while Instant::now() < until {
            let (begin, acked_before) = (Instant::now(), self.acked);
            let window = (0..self.spec.options.window).map(|_| self.sensor.next_body());
            self.unacked.extend(window);
            // A timeout shows as the longest wait.
            let _ = timeout_at(until + DRAIN_TIMEOUT, async {
                while self.send_unacked().await.is_err() {
                    self.sample.lock().failed_connections += 1;
                    sleep(Duration::from_millis(rand::random_range(1_000..3_000))).await;
                }
            })
            .await;
            let mut sample = self.sample.lock();
            sample.acked += self.acked - acked_before;
            sample.longest_wait = sample.longest_wait.max(begin.elapsed().as_secs_f64());
        }
        self.acked
    }

    async fn send_unacked(&mut self) -> anyhow::Result<()> {
        let client = match self.client.take() {
            Some(client) => client,
            None => Box::pin(Client::connect(self.spec.options.clone())).await?,
        };
        let mut acks = Vec::with_capacity(self.unacked.len());
        for body in &self.unacked {
            let published = client.publish(&self.spec.topic, body, QoS::AtLeastOnce);
            acks.push(published.await?);
        }
        for ack in acks {
            ack.await?;
            self.unacked.pop_front();
            self.acked += 1;
        }
        self.client = Some(client);
        Ok(())
    }
}

/// Looks for the first `acked[n]` readings of each sensor `n`, in order. All that follow a gap count as missing.
fn count_missing(mut backup: impl BufRead, acked: &[usize]) -> std::io::Result<usize> {
    let mut found = vec![0; acked.len()];
    // The magic line, and the format. `node/core/src/backup/frames.rs` has the layout.
    let mut head = [0; 14];
    backup.read_exact(&mut head)?;
    let mut bytes = Vec::new();
    while !backup.fill_buf()?.is_empty() {
        let payload = read_payload(&mut backup, head[13] > 1)?;
        let mut rest: &[u8] = &payload;
        while rest.read_until(b'}', &mut bytes)? > 0 {
            if let Some((sensor, sequence)) = identify_reading(&bytes)
                && found.get(sensor) == Some(&sequence)
                && sequence < acked[sensor]
            {
                found[sensor] += 1;
            }
            bytes.clear();
        }
    }
    Ok(acked.iter().sum::<usize>() - found.iter().sum::<usize>())
}

/// Reads a frame of a backup, and ignores its checksum.
fn read_payload(backup: &mut impl BufRead, is_compressed: bool) -> std::io::Result<Bytes> {
    let mut header = [0_u8; 7];
    backup.read_exact(&mut header)?;
    let [_, _, _, length @ ..] = header;
    let mut payload = vec![0; u32::from_le_bytes(length) as usize];
    backup.read_exact(&mut payload)?;
    backup.read_exact(&mut [0; 4])?;
    if !is_compressed || payload.is_empty() {
        return Ok(payload.into());
    }
    let payload = roost_partition::compression::decompress(&payload)?;
    if page::packed_len(&payload) == 0 {
        return Ok(payload);
    }
    page::unpack(&payload, SequenceNumber(u64::MAX)).map_err(std::io::Error::other)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_repeated_or_unacknowledged_reading_does_not_hide_a_lost_one() {
        let mut sensor = Sensor::new(0, READING_BYTES);
        let readings = [(); 4].map(|()| sensor.next_body());
        let missing = |stored: [usize; 4]| {
            let input = stored.map(|index| readings[index].clone()).join(&0xff);
            let payload = roost_partition::compression::compress(&input).unwrap();
            let mut backup = b"roost-backup\n\x02\0\0\0".to_vec();
            backup.extend((payload.len() as u32).to_le_bytes());
            backup.extend_from_slice(&payload);
            backup.extend_from_slice(&[0; 4]);
            count_missing(backup.as_slice(), &[3]).unwrap()
        };
        assert_eq!(missing([0, 1, 2, 3]), 0);
        assert_eq!(missing([0, 1, 1, 2]), 0);
        assert_eq!(missing([0, 1, 1, 3]), 1);
    }
}
