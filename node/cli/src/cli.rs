//! The command line: one file per command.

mod addresses;
mod agent;
mod alarm;
mod aliases;
mod backup;
mod c2d;
mod ca;
mod cluster;
mod completions;
mod conditions;
mod config;
mod configuration;
mod confirm;
mod consumer_group;
mod context;
mod dashboard;
mod decoder;
mod dev;
mod device;
mod endpoint;
mod enrichment;
mod enrollment;
mod events;
mod export;
mod files;
mod fleet;
mod help;
mod hub;
mod identity;
mod ignored;
mod import;
mod input;
mod issuer;
mod job;
mod kafka;
mod keys;
mod lag;
mod login;
mod manual;
mod measurement;
mod method;
mod module;
mod monitor_events;
mod node;
mod pki;
mod policy;
mod profile;
mod provisioning;
mod query;
mod registration;
mod report;
mod rescue;
mod restore;
mod retained;
mod role;
mod route;
mod sas;
mod simulate;
mod standby;
mod telemetry;
mod tunnel;
mod twin;
mod user;
mod variables;
mod whoami;

use std::time::Duration;

use anyhow::Context;
use clap::error::ContextValue;
use clap::{CommandFactory as _, FromArgMatches as _, Parser, Subcommand};
use roost_model::duration::InvalidDuration;

use crate::time;

const MAX_HELP_WIDTH: usize = 100;

const EXAMPLES: &str = "\
Start here:
  roost dev                              three nodes on this machine, Ctrl-C stops them
  roost device create thermostat-1       in another terminal: a device and its connection string
  roost monitor-events                   what devices send, live
  roost simulate --devices 20            twenty devices that send
  roost dashboard                        a link to the hub in the browser
  roost method invoke thermostat-1 reboot        call it and print its response
  roost twin update thermostat-1 --desired '{\"interval\":10}'   set a desired property

On machines of your own:
  roost pki init --pki ./pki --hub hub.example.com
  roost config example > node.toml
  roost node --config node.toml

The commands find the development cluster in ./roost-data by themselves. For another hub give a
connection string with --connection-string or ROOST_CONNECTION_STRING, and its CA with --ca.
With single sign-on, run `roost login` instead. `roost context` saves these under a name.";

/// An IoT hub on your own machines, for devices and back ends written for Azure IoT Hub
#[derive(Debug, Parser)]
#[command(name = "roost", version, after_help = EXAMPLES, max_term_width = MAX_HELP_WIDTH)]
pub(crate) struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    Dev(dev::DevArgs),
    Dashboard(dashboard::DashboardArgs),
    Node(node::NodeArgs),
    Addresses(addresses::AddressesArgs),
    Config(config::ConfigArgs),
    Device(device::DeviceArgs),
    Module(module::ModuleArgs),
    Profile(profile::ProfileArgs),
    Retained(retained::RetainedArgs),
    C2d(c2d::C2dArgs),
    Files(files::FilesArgs),
    Import(import::ImportArgs),
    Export(export::ExportArgs),
    Provisioning(provisioning::ProvisioningArgs),
    Enrollment(enrollment::EnrollmentArgs),
    Registration(registration::RegistrationArgs),
    MonitorEvents(monitor_events::MonitorEventsArgs),
    Telemetry(telemetry::TelemetryArgs),
    Fleet(fleet::FleetArgs),
    Measurement(measurement::MeasurementArgs),
    Decoder(decoder::DecoderArgs),
    Report(Box<report::ReportArgs>),
    Events(events::EventsArgs),
    ConsumerGroup(consumer_group::ConsumerGroupArgs),
    Kafka(kafka::KafkaArgs),
    Lag(lag::LagArgs),
    Simulate(simulate::SimulateArgs),
    Method(method::MethodArgs),
    Twin(twin::TwinArgs),
    Query(query::QueryArgs),
    Job(job::JobArgs),
    Configuration(configuration::ConfigurationArgs),
    Alarm(Box<alarm::AlarmArgs>),
    Tunnel(tunnel::TunnelArgs),
    Agent(agent::AgentArgs),
    Route(route::RouteArgs),
    Endpoint(endpoint::EndpointArgs),
    Enrichment(enrichment::EnrichmentArgs),
    Cluster(cluster::ClusterArgs),
    Backup(backup::BackupArgs),
    Restore(Box<restore::RestoreArgs>),
    Rescue(rescue::RescueArgs),
    Standby(standby::StandbyArgs),
    Hub(hub::HubArgs),
    Policy(policy::PolicyArgs),
    Issuer(issuer::IssuerArgs),
    Role(role::RoleArgs),
    User(user::UserArgs),
    Context(context::ContextArgs),
    Login(login::LoginArgs),
    Logout(login::LogoutArgs),
    Whoami(whoami::WhoamiArgs),
    Ca(ca::CaArgs),
    Pki(pki::PkiArgs),
    Sas(sas::SasArgs),
    Completions(completions::CompletionsArgs),
    Manual(manual::ManualArgs),
}

impl Cli {
    /// Parses the command line. Exits on a usage error, or after printing help.
    pub(crate) fn from_arguments() -> Self {
        let parsed = command_line().try_get_matches().and_then(|matches| {
            let matches = match variables::overridden(&matches) {
                [] => matches,
                ids => variables::ignore(command_line(), ids).try_get_matches()?,
            };
            variables::check_folder(&matches)?;
            Self::from_arg_matches(&matches).map_err(|error| error.format(&mut command_line()))
        });
        parsed.unwrap_or_else(|error| redact_secrets(error).exit())
    }

    /// Runs the command to completion.
    ///
    /// # Errors
    /// The command failed. The error's message is written for the user.
    pub(crate) fn execute(self) -> anyhow::Result<()> {
        match self.command {
            Command::Config(args) => args.execute(),
            Command::Pki(args) => args.execute(),
            Command::Sas(args) => args.execute(),
            Command::Completions(args) => args.execute(),
            Command::Manual(args) => args.execute(),
            Command::Dev(args) => block_on(args.execute()),
            Command::Dashboard(args) => args.execute(),
            Command::Node(args) => block_on(args.execute()),
            Command::Addresses(args) => args.execute(),
            Command::Device(args) => block_on(args.execute()),
            Command::Module(args) => block_on(args.execute()),
            Command::Profile(args) => block_on(args.execute()),
            Command::Retained(args) => block_on(args.execute()),
            Command::C2d(args) => block_on(args.execute()),
            Command::Files(args) => block_on(args.execute()),
            Command::Import(args) => block_on(args.execute()),
            Command::Export(args) => block_on(args.execute()),
            Command::Provisioning(args) => block_on(args.execute()),
            Command::Enrollment(args) => block_on(args.execute()),
            Command::Registration(args) => block_on(args.execute()),
            Command::MonitorEvents(args) => block_on(args.execute()),
            Command::Telemetry(args) => block_on(args.execute()),
            Command::Fleet(args) => block_on(args.execute()),
            Command::Measurement(args) => block_on(args.execute()),
            Command::Decoder(args) => block_on(args.execute()),
            Command::Report(args) => block_on(args.execute()),
            Command::Events(args) => block_on(args.execute()),
            Command::ConsumerGroup(args) => block_on(args.execute()),
            Command::Kafka(args) => block_on(args.execute()),
            Command::Lag(args) => block_on(args.execute()),
            Command::Simulate(args) => block_on(args.execute()),
            Command::Method(args) => block_on(args.execute()),
            Command::Twin(args) => block_on(args.execute()),
            Command::Query(args) => block_on(args.execute()),
            Command::Job(args) => block_on(args.execute()),
            Command::Configuration(args) => block_on(args.execute()),
            Command::Alarm(args) => block_on(args.execute()),
            Command::Tunnel(args) => block_on(args.execute()),
            Command::Agent(args) => block_on(args.execute()),
            Command::Route(args) => block_on(args.execute()),
            Command::Endpoint(args) => block_on(args.execute()),
            Command::Enrichment(args) => block_on(args.execute()),
            Command::Cluster(args) => block_on(args.execute()),
            Command::Backup(args) => block_on(args.execute()),
            Command::Restore(args) => block_on(args.execute()),
            Command::Rescue(args) => block_on(args.execute()),
            Command::Standby(args) => block_on(args.execute()),
            Command::Hub(args) => block_on(args.execute()),
            Command::Policy(args) => block_on(args.execute()),
            Command::Issuer(args) => block_on(args.execute()),
            Command::Role(args) => block_on(args.execute()),
            Command::User(args) => block_on(args.execute()),
            Command::Context(args) => block_on(args.execute()),
            Command::Login(args) => block_on(args.execute()),
            Command::Logout(args) => block_on(args.execute()),
            Command::Whoami(args) => block_on(args.execute()),
            Command::Ca(args) => block_on(args.execute()),
        }
    }
}

/// Returns the definition of the command line, with its aliases and its grouped help.
fn command_line() -> clap::Command {
    help::group_commands(aliases::add(conditions::refuse_ambiguous(Cli::command())))
}

fn block_on(command: impl Future<Output = anyhow::Result<()>>) -> anyhow::Result<()> {
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .build()
        .context("cannot start the runtime")?;
    let result = runtime.block_on(command);
    // A pending terminal read or DNS lookup must not keep the process alive.
    runtime.shutdown_background();
    result
}

/// Redacts connection string keys from a usage error, which quotes invalid arguments and may end up in logs.
fn redact_secrets(mut error: clap::Error) -> clap::Error {
    const KEY: &str = "SharedAccessKey=";
    let redacted: Vec<_> = error
        .context()
        .filter_map(|(kind, value)| match value {
            ContextValue::String(text) => {
                let (before, _) = text.split_once(KEY)?;
                Some((kind, ContextValue::String(format!("{before}{KEY}…"))))
            }
            _ => None,
        })
        .collect();
    for (kind, value) in redacted {
        error.insert(kind, value);
    }
    error
}

/// Parses a duration such as `90s`, `1h 30min` or `1day`.
fn duration(text: &str) -> Result<Duration, InvalidDuration> {
    roost_model::duration::parse(text)
}

#[cfg(test)]
mod tests;
