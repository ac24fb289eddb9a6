//! Produces records to Apache Kafka, as a baseline for telemetry.
//!
//! Each connection encodes one request, and writes it again whenever it is acknowledged. A client library would spend
//! more CPU time than the MQTT generator does, and take it from the brokers.

mod request;
mod response;

use std::net::SocketAddr;
use std::time::Instant;

use anyhow::{Context, ensure};
use roost_harness::now;
use tokio::io::{AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::timeout_at;

use crate::closed_loop::DRAIN_TIMEOUT;
use crate::measurement::{Measurement, Phases, Recorder};
use crate::options::Kafka;
use crate::report::Report;
use crate::sensor::Sensor;
use response::Partition;

/// A larger response means that the server does not speak Kafka's protocol.
const MAX_RESPONSE_BYTES: usize = 1 << 20;

/// Sends `window` records in each request, one request at a time on each connection, in plaintext.
///
/// # Errors
/// The topic has no leaders on loopback, or a connection cannot be made. Requests that fail later, and acknowledged
/// records that the topic lacks, are recorded in the report.
pub(crate) async fn run(options: &Kafka) -> anyhow::Result<()> {
    let Kafka { run, topic, .. } = options;
    let mut bootstrap = Connection::open(options.target.of(0)).await?;
    let partitions = response::partitions(bootstrap.call(&request::metadata(topic)?).await?)
        .with_context(|| format!("cannot use the topic {topic}"))?;
    let before = committed_records(topic, &partitions).await?;
    let timestamp = i64::try_from(now().0)?;
    let started_at = Instant::now();
    let mut producers = Vec::with_capacity(options.connections);
    for (number, partition) in (0..options.connections).zip(partitions.iter().cycle()) {
        let key = format!("load-{number}");
        let value = Sensor::new(number, run.size).next_body();
        let batch = request::record_batch(key.as_bytes(), &value, run.window, timestamp);
        let request = request::produce(topic, partition.index, batch)?;
        producers.push((Connection::open(partition.leader).await?, request));
    }
    let connecting = started_at.elapsed();
    let phases = Phases::start_now(run.warm_up, run.seconds);
    let mut running = JoinSet::new();
    for (connection, request) in producers {
        running.spawn(produce(connection, request, run.window, phases));
    }
    let mut sum = Measurement::join_all(running).await?;
    let after = committed_records(topic, &partitions).await?;
    sum.verify_stored(after.saturating_sub(before));
    Report::new(run, options.connections, None, &sum, connecting, None).print(run.json)
}

async fn produce(
    mut connection: Connection,
    request: Vec<u8>,
    records: usize,
    phases: Phases,
) -> anyhow::Result<Measurement> {
    let mut recorder = Recorder::new(phases)?;
    let requests = async {
        loop {
            let begin = Instant::now();
            if begin >= phases.until {
                return anyhow::Ok(());
            }
            response::produced(connection.call(&request).await?)?;
            recorder.acknowledged_batch(begin, records);
        }
    };
    let outcome = timeout_at((phases.until + DRAIN_TIMEOUT).into(), requests).await;
    match outcome {
        Ok(Ok(())) => {}
        Ok(Err(error)) => recorder.failed(format!("{error:#}")),
        Err(_) => recorder.failed("timed out waiting for the last acknowledgements".to_owned()),
    }
    Ok(recorder.finish())
}

/// Returns the sum of the partitions' high watermarks: the records that all in-sync replicas have.
async fn committed_records(topic: &str, partitions: &[Partition]) -> anyhow::Result<u64> {
    let mut sum = 0;
    for partition in partitions {
        let mut leader = Connection::open(partition.leader).await?;
        let request = request::latest_offset(topic, partition.index)?;
        sum += response::offset(leader.call(&request).await?)?;
    }
    Ok(sum)
}

/// A connection to a broker, with at most one request in flight.
#[derive(Debug)]
struct Connection {
    stream: BufReader<TcpStream>,
    response: Vec<u8>,
}

impl Connection {
    async fn open(address: SocketAddr) -> anyhow::Result<Self> {
        let stream = TcpStream::connect(address)
            .await
            .with_context(|| address.to_string())?;
        stream.set_nodelay(true)?;
        Ok(Self {
            stream: BufReader::new(stream),
            response: Vec::new(),
        })
    }

    /// Sends a request, and returns the body of its response.
    async fn call(&mut self, request: &[u8]) -> anyhow::Result<&[u8]> {
        self.stream.write_all(request).await?;
        let length = self.stream.read_u32().await? as usize;
        ensure!(
            length <= MAX_RESPONSE_BYTES,
            "a response of {length} bytes is not from Kafka's plaintext listener"
        );
        self.response.resize(length, 0);
        self.stream.read_exact(&mut self.response).await?;
        // The header is the correlation id.
        self.response.get(4..).context("a response has no header")
    }
}
