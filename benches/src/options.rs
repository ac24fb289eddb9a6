use std::num::NonZeroU64;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Parser, Subcommand};

use crate::backfill::{Backfill, Readings};
use crate::fleet::options::Fleet;
use crate::neighbours::kind::Kind;
use crate::soak::options::Soak;
use crate::targets::Targets;

/// Generate load on MQTT brokers that listen on loopback.
#[derive(Debug, Parser)]
#[command(name = "roost-load")]
pub(crate) struct Options {
    #[command(subcommand)]
    pub(crate) action: Action,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Action {
    /// Publish with QoS 1 and measure acknowledgements.
    Publish(Publish),
    /// Publish readings at full speed, reconnect after failures, and print a JSON line for each interval. Then look for
    /// every acknowledged reading in standard input, which is the output of `roost backup -`.
    Sustained(Sustained),
    /// Store the past readings of a steady fleet in a new, stopped cluster of `roost dev`. Raise the hub's retention
    /// first.
    Backfill(Backfill),
    /// Print the readings of a steady fleet, one on each line.
    Readings(Readings),
    /// Hold idle connections until standard input closes. Prints `ready` when all are connected.
    Idle(Idle),
    /// Patch reported properties of devices of a hub, and measure the response times.
    Twins(Twins),
    /// Read or patch the twins of a fleet one by one over HTTPS, and measure the response times.
    ServiceTwins(ServiceTwins),
    /// Call methods of devices of a hub, and measure round trips.
    Methods(Methods),
    /// Send telemetry over AMQP and measure outcomes.
    AmqpPublish(AmqpPublish),
    /// Read the event stream over AMQP from its beginning.
    AmqpRead(AmqpRead),
    /// Put values into an etcd cluster over gRPC, as a baseline for twins.
    Etcd(Etcd),
    /// Produce records to an Apache Kafka cluster with `acks=all`, one request for each window, and check that the
    /// topic has grown by all that were acknowledged.
    Kafka(Kafka),
    /// Send messages to devices over HTTPS and measure how they are delivered over MQTT.
    Commands(Commands),
    /// Measure the cost of maximum-size requests and their effect on the node's other clients.
    Neighbours(Neighbours),
    /// Connect repeatedly with invalid credentials, and measure the refusals.
    Refusals(Refusals),
    /// Register enrolled devices over MQTT, each with a full TLS handshake.
    Register(Register),
    /// Set a rate limit for a hub, shift the load between its nodes, kill one, and measure the admitted rate.
    Shares(Shares),
    /// Run a long mixed load with reconnects, and measure the growth of a node's memory outside of its buffers.
    Soak(Soak),
    /// Attach a large fleet to the cluster of `roost dev`, apply a failure or overload, and measure the effect on
    /// devices. Exits with 1 if a goal is missed.
    Fleet(Fleet),
    /// Run one worker process; started by `fleet`.
    #[command(hide = true)]
    FleetWorker,
}

/// The target broker and the client credentials.
#[derive(Debug, Args)]
pub(crate) struct Broker {
    /// `dev.json` of a hub that `roost dev` serves. Clients connect to all its nodes over TLS. Devices are
    /// created through the service API.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["target", "ca"])]
    pub(crate) hub: Option<PathBuf>,
    /// Loopback addresses of a plain MQTT broker, `ip:port[,ip:port…]`, used in turn.
    #[arg(long, value_name = "ADDRESSES", required_unless_present = "hub")]
    pub(crate) target: Option<Targets>,
    /// Connect to the plain broker over TLS, trusting the CA in this PEM file.
    #[arg(long, value_name = "FILE")]
    pub(crate) ca: Option<PathBuf>,
    /// Speak plain MQTT to the hub, with the client id as user name and this password. The devices must exist.
    #[arg(long, requires = "hub")]
    pub(crate) password: Option<String>,
    /// Client id, which a hub also uses as the device id; `n` in braces is the connection's number.
    #[arg(long, default_value = "load-{n}")]
    pub(crate) client_id: String,
    /// Topic to publish to. Used only with --target or --password.
    #[arg(long, default_value = "load/{n}")]
    pub(crate) topic: String,
    /// Number of connections.
    #[arg(long, short = 'c', default_value_t = 50, value_parser = at_least_one)]
    pub(crate) connections: usize,
    /// Maximum new connections per second.
    #[arg(long, default_value_t = 500, value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) connect_rate: u32,
}

#[derive(Debug, Args)]
pub(crate) struct Publish {
    #[command(flatten)]
    pub(crate) broker: Broker,
    /// Messages per second over all connections, sent on time whether or not earlier ones were
    /// acknowledged; latency counts from the moment at which a message should have been sent.
    /// Without it every connection sends as fast as its window allows.
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) rate: Option<u32>,
    /// Stop before the end of --seconds when standard input closes.
    #[arg(long, requires = "rate")]
    pub(crate) until_stdin_closes: bool,
    /// Make a new connection for every message and close it after the acknowledgement, like devices that
    /// sleep in between; latency counts from the beginning of the connection.
    #[arg(long, conflicts_with_all = ["rate", "window"])]
    pub(crate) visits: bool,
    /// Keep one QoS 1 subscriber with a persistent session on this filter, since some brokers store nothing without
    /// one. At a hub it needs --password, and is the device `load-subscriber`.
    #[arg(long, value_name = "FILTER")]
    pub(crate) subscriber: Option<String>,
    /// Afterwards, wait for as long as the subscriber receives messages, and report an error if it has received fewer
    /// than were acknowledged.
    #[arg(long, requires = "subscriber")]
    pub(crate) verify: bool,
    /// Has no effect: all messages are readings.
    #[arg(long = "readings", hide = true)]
    _readings: bool,
    #[command(flatten)]
    pub(crate) run: Run,
}

#[derive(Debug, Args)]
pub(crate) struct Sustained {
    #[command(flatten)]
    pub(crate) broker: Broker,
    /// Messages that a device sends at once.
    #[arg(long, short = 'w', default_value_t = 16, value_parser = at_least_one)]
    pub(crate) window: usize,
    /// How long to publish, in seconds.
    #[arg(long, default_value = "300", value_parser = seconds)]
    pub(crate) seconds: Duration,
    /// The interval of the samples, in seconds.
    #[arg(long, default_value = "5")]
    pub(crate) every: NonZeroU64,
}

#[derive(Debug, Args)]
pub(crate) struct Twins {
    #[command(flatten)]
    pub(crate) broker: Broker,
    #[command(flatten)]
    pub(crate) run: Run,
}

#[derive(Debug, Args)]
pub(crate) struct ServiceTwins {
    /// `dev.json` of a hub that `roost dev` serves on at least three nodes. Missing devices are imported.
    #[arg(long, value_name = "FILE")]
    pub(crate) hub: PathBuf,
    /// Number of devices.
    #[arg(long, default_value_t = 20_000, value_parser = at_least_one)]
    pub(crate) devices: usize,
    /// Number of callers.
    #[arg(long, short = 'c', default_value_t = 50, value_parser = at_least_one)]
    pub(crate) connections: usize,
    /// Patch a desired property instead of reading the twin.
    #[arg(long)]
    pub(crate) patch: bool,
    #[command(flatten)]
    pub(crate) run: Run,
}

#[derive(Debug, Args)]
pub(crate) struct Methods {
    #[command(flatten)]
    pub(crate) broker: Broker,
    #[command(flatten)]
    pub(crate) run: Run,
}

#[derive(Debug, Args)]
pub(crate) struct AmqpPublish {
    /// `dev.json` of a hub that `roost dev` serves. Devices are created through the service API, and
    /// connect to its nodes in turn.
    #[arg(long, value_name = "FILE")]
    pub(crate) hub: PathBuf,
    /// Number of connections; each has its own thread.
    #[arg(long, short = 'c', default_value_t = 50, value_parser = at_least_one)]
    pub(crate) connections: usize,
    /// Messages in one delivery. The window counts deliveries, and the report counts messages.
    #[arg(long, default_value_t = 1, value_parser = at_least_one)]
    pub(crate) batch: usize,
    #[command(flatten)]
    pub(crate) run: Run,
}

#[derive(Debug, Args)]
pub(crate) struct AmqpRead {
    /// `dev.json` of a hub that `roost dev` serves.
    #[arg(long, value_name = "FILE")]
    pub(crate) hub: PathBuf,
    /// Number of partitions to read, starting at 0.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..))]
    pub(crate) partitions: u16,
    /// How long to read at most, in seconds; less when there are no more events.
    #[arg(long, default_value = "5", value_parser = seconds)]
    pub(crate) seconds: Duration,
    /// Name in the report.
    #[arg(long, default_value = "")]
    pub(crate) label: String,
    /// Print one JSON line instead of a sentence.
    #[arg(long)]
    pub(crate) json: bool,
}

#[derive(Debug, Args)]
pub(crate) struct Etcd {
    /// Loopback addresses of an etcd cluster, `ip:port[,ip:port…]`, used in turn.
    #[arg(long, value_name = "ADDRESSES")]
    pub(crate) target: Targets,
    /// Number of connections.
    #[arg(long, short = 'c', default_value_t = 50, value_parser = at_least_one)]
    pub(crate) connections: usize,
    #[command(flatten)]
    pub(crate) run: Run,
}

#[derive(Debug, Args)]
pub(crate) struct Kafka {
    /// Loopback address of a broker's plaintext listener, `ip:port`. All brokers must advertise loopback addresses.
    #[arg(long, value_name = "ADDRESS")]
    pub(crate) target: Targets,
    /// An existing topic that nobody else writes to. Connections are assigned to its partitions in turn.
    #[arg(long, default_value = "load")]
    pub(crate) topic: String,
    /// Number of connections.
    #[arg(long, short = 'c', default_value_t = 50, value_parser = at_least_one)]
    pub(crate) connections: usize,
    #[command(flatten)]
    pub(crate) run: Run,
}

/// Duration, concurrency and output format of a run.
#[derive(Debug, Clone, Args)]
pub(crate) struct Run {
    /// Maximum messages or requests in flight per connection.
    #[arg(long, short = 'w', default_value_t = 1, value_parser = at_least_one)]
    pub(crate) window: usize,
    /// How long to measure, in seconds.
    #[arg(long, default_value = "5", value_parser = seconds)]
    pub(crate) seconds: Duration,
    /// Warm-up time, in seconds.
    #[arg(long, default_value = "1", value_parser = seconds)]
    pub(crate) warm_up: Duration,
    /// Size of a message or value, in bytes.
    #[arg(long, default_value_t = 256)]
    pub(crate) size: usize,
    /// Name in the report.
    #[arg(long, default_value = "")]
    pub(crate) label: String,
    /// Print one JSON line instead of a table.
    #[arg(long)]
    pub(crate) json: bool,
}

#[derive(Debug, Args)]
pub(crate) struct Commands {
    /// `dev.json` of a hub that `roost dev` serves. Devices are created through the service API, and
    /// connect to its nodes in turn.
    #[arg(long, value_name = "FILE")]
    pub(crate) hub: PathBuf,
    /// Number of devices.
    #[arg(long, short = 'c', default_value_t = 50, value_parser = at_least_one)]
    pub(crate) devices: usize,
    /// Maximum undelivered messages per device.
    #[arg(long, short = 'w', default_value_t = 1, value_parser = at_least_one)]
    pub(crate) window: usize,
    /// How long to measure, in seconds.
    #[arg(long, default_value = "5", value_parser = seconds)]
    pub(crate) seconds: Duration,
    /// Warm-up time, in seconds.
    #[arg(long, default_value = "1", value_parser = seconds)]
    pub(crate) warm_up: Duration,
    /// Message size in bytes; at least 8.
    #[arg(long, default_value_t = 256)]
    pub(crate) size: usize,
    /// Name in the report.
    #[arg(long, default_value = "")]
    pub(crate) label: String,
    /// Print one JSON line instead of a table.
    #[arg(long)]
    pub(crate) json: bool,
}

#[derive(Debug, Args)]
pub(crate) struct Neighbours {
    /// `dev.json` of a new hub that `roost dev` serves. Its first node is measured.
    #[arg(long, value_name = "FILE")]
    pub(crate) hub: PathBuf,
    /// Number of devices to import, export and query. With 10,000, the `groups` query reaches the limit on groups.
    #[arg(long, default_value_t = 10_000, value_parser = fleet)]
    pub(crate) fleet: usize,
    /// Measure only these requests.
    #[arg(long, value_name = "REQUEST", value_delimiter = ',')]
    pub(crate) only: Vec<Kind>,
    /// Time each request size once, and measure the effect on other clients for at most a second.
    #[arg(long)]
    pub(crate) quick: bool,
    /// How long to repeat each request while the other clients are measured, in seconds.
    #[arg(long, default_value = "5", value_parser = seconds)]
    pub(crate) seconds: Duration,
    /// Print one JSON line instead of tables.
    #[arg(long)]
    pub(crate) json: bool,
}

#[derive(Debug, Args)]
pub(crate) struct Idle {
    #[command(flatten)]
    pub(crate) broker: Broker,
    /// Subscribe each connection to this filter, in which `n` in braces is its number; may be given several times.
    #[arg(long)]
    pub(crate) filter: Vec<String>,
}

#[derive(Debug, Args)]
pub(crate) struct Refusals {
    #[command(flatten)]
    pub(crate) broker: Broker,
    #[command(flatten)]
    pub(crate) run: Run,
}

#[derive(Debug, Args)]
pub(crate) struct Register {
    /// `dev.json` of a hub that `roost dev` serves, with the enrollments d0, d1, …
    #[arg(long, value_name = "FILE")]
    pub(crate) hub: PathBuf,
    /// The key of all these enrollments, as base64.
    #[arg(long)]
    pub(crate) key: String,
    /// The number of the first device.
    #[arg(long, default_value_t = 0)]
    pub(crate) first: usize,
    /// Number of devices; each registers once.
    #[arg(long, default_value_t = 1_000, value_parser = at_least_one)]
    pub(crate) devices: usize,
    /// Concurrent registrations.
    #[arg(long, short = 'c', default_value_t = 100, value_parser = at_least_one)]
    pub(crate) connections: usize,
}

#[derive(Debug, Args)]
pub(crate) struct Shares {
    /// Folder of a running `roost dev` with three nodes.
    #[arg(long, value_name = "DIR", default_value = "roost-data")]
    pub(crate) data: PathBuf,
    /// The hub's rate limit, in registry reads per second.
    #[arg(long, default_value_t = 1_000, value_parser = clap::value_parser!(u32).range(10..))]
    pub(crate) limit: u32,
    /// How long to measure each phase, after the two seconds in which the nodes may adapt.
    #[arg(long, default_value = "5", value_parser = seconds)]
    pub(crate) seconds: Duration,
}

fn at_least_one(text: &str) -> Result<usize, String> {
    match text.parse() {
        Ok(number) if number > 0 => Ok(number),
        _ => Err("expected an integer of at least 1".to_owned()),
    }
}

fn fleet(text: &str) -> Result<usize, String> {
    match text.parse() {
        Ok(number) if number >= 1_000 => Ok(number),
        _ => Err("expected an integer of at least 1000".to_owned()),
    }
}

fn seconds(text: &str) -> Result<Duration, String> {
    let seconds: f64 = text
        .parse()
        .map_err(|_| "expected a number of seconds".to_owned())?;
    Duration::try_from_secs_f64(seconds).map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;

    #[test]
    fn the_clap_definition_is_valid() {
        Options::command().debug_assert();
    }

    /// Clap prints that placeholder as a line break, except in a default value.
    #[test]
    fn no_help_text_has_the_placeholder_for_the_number() {
        let command = Options::command();
        for argument in command
            .get_subcommands()
            .flat_map(clap::Command::get_arguments)
        {
            let help = argument.get_help().map(ToString::to_string);
            assert!(!help.unwrap_or_default().contains("{n}"), "{argument:?}");
        }
    }

    #[test]
    fn a_target_off_this_machine_is_refused() {
        let arguments = ["roost-load", "publish", "--target", "192.0.2.1:1883"];
        let refused = Options::try_parse_from(arguments).unwrap_err().to_string();
        assert!(refused.contains("loopback"), "{refused}");
        assert!(Options::try_parse_from(["roost-load", "idle", "--target", "127.0.0.1:1"]).is_ok());
    }
}
