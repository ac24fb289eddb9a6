//! The command line of `roost-load fleet`.

use std::path::PathBuf;
use std::time::Duration;

use clap::builder::RangedU64ValueParser;
use clap::{Args, ValueEnum};

const EXAMPLES: &str = "\
Examples (`roost dev` must be running):
  roost-load fleet --devices 300000
  roost-load fleet --devices 30000 --over mqtt --scenario pause
  roost-load fleet --devices 3000 --scenario connect-rush --quick

It imports the devices d0, d1, … with a fixed, public key, and kills, pauses and starts the cluster's nodes.
Stopped nodes are restarted at the end.";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Fleet {
    /// Folder of a running `roost dev` with at least three nodes.
    #[arg(long, value_name = "DIR", default_value = "roost-data")]
    pub(super) data: PathBuf,
    /// Number of devices to connect.
    #[arg(long, default_value_t = 10_000, value_parser = within(1, 100_000_000))]
    pub(super) devices: usize,
    /// Protocol over which the devices connect.
    #[arg(long, value_enum, default_value_t = Transport::Amqp)]
    pub(super) over: Transport,
    /// The failure or overload to apply.
    #[arg(long, value_enum, default_value_t = Scenario::Kill)]
    pub(super) scenario: Scenario,
    /// Total messages per second; devices send in turn.
    #[arg(long, default_value_t = 2_000, value_parser = within(1, 10_000_000))]
    pub(super) rate: usize,
    /// Message size in bytes.
    #[arg(long, default_value_t = 256, value_parser = within(1, 60_000))]
    pub(super) size: usize,
    /// Client processes [default: 1 with AMQP, 1 per 10,000 devices with MQTT]
    #[arg(long, value_parser = within(1, 1_000))]
    pub(super) processes: Option<usize>,
    /// Seconds from the first connect until the tokens of `expired-tokens` expire [default: estimated from --devices]
    #[arg(long, value_name = "SECONDS")]
    pub(super) token_lifetime: Option<u64>,
    /// Shorten all waits. Memory per device is then measured before it has stabilized.
    #[arg(long)]
    pub(super) quick: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(super) enum Transport {
    /// Gateways of 1,000 devices, each with one AMQP connection over TLS.
    Amqp,
    /// One MQTT connection over TLS per device.
    Mqtt,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(super) enum Scenario {
    /// The last node is killed, and its devices reconnect to the others.
    Kill,
    /// The last node is paused; its devices switch to the others after 5 s, and it resumes once they have reconnected.
    Pause,
    /// All nodes are killed, and restarted while the devices keep trying to connect.
    ColdStart,
    /// The nodes are restarted one at a time.
    RollingRestart,
    /// The hub moves from the first three nodes to the last three; needs at least four.
    Move,
    /// The policy that 90 % of the connections use is deleted.
    DeletedPolicy,
    /// The tokens of 90 % of the connections expire in the same second.
    ExpiredTokens,
    /// As `kill`, and each device reads its twin whenever it has connected.
    TwinReads,
    /// The fleet offers three times as many messages as the hub stores at its peak.
    MessageRush,
    /// Additional devices offer three times as many MQTT connects as the hub completes at its peak.
    ConnectRush,
}

impl Fleet {
    /// Returns a phase's duration: `quick` seconds with `--quick`, and `full` seconds otherwise.
    pub(super) fn phase(&self, full: u64, quick: u64) -> Duration {
        Duration::from_secs(if self.quick { quick } else { full })
    }
}

fn within(min: u64, max: u64) -> RangedU64ValueParser<usize> {
    RangedU64ValueParser::new().range(min..=max)
}
