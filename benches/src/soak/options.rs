use std::path::PathBuf;

use clap::Args;
use clap::builder::RangedU64ValueParser;

#[derive(Debug, Args)]
pub(crate) struct Soak {
    /// `dev.json` of a hub that `roost dev` serves. Its first node is measured.
    #[arg(long, value_name = "FILE")]
    pub(crate) hub: PathBuf,
    /// Stop after this many operations. Each message, request, connect and registry write is one.
    #[arg(long, default_value_t = 10_000_000, value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) operations: u64,
    /// Number of concurrent connections.
    #[arg(long, short = 'c', default_value_t = 100, value_parser = RangedU64ValueParser::<usize>::new().range(1..))]
    pub(crate) connections: usize,
    #[command(flatten)]
    pub(crate) mix: Mix,
}

/// The operations of each connection.
#[derive(Debug, Clone, Copy, Args)]
pub(crate) struct Mix {
    /// Telemetry messages per connection.
    #[arg(long, default_value_t = 400)]
    pub(crate) telemetry: u32,
    /// Twin reads per connection, and as many patches of reported properties.
    #[arg(long, default_value_t = 45)]
    pub(crate) twins: u32,
    /// Cloud-to-device messages per connection, and as many direct methods and patches of desired properties.
    #[arg(long, default_value_t = 3)]
    pub(crate) requests: u32,
}
