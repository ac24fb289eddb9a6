//! `roost kafka …`

mod config;
mod group;

use clap::{Args, Subcommand};

const EXAMPLES: &str = "\
Examples:
  roost kafka config > kafka.conf                  for `kcat -F kafka.conf` and confluent-kafka
  roost kafka config analytics --format java       with the key of the policy analytics
  roost kafka group list
  roost kafka group show billing                   members, offsets and lag
  roost kafka group reset billing --to 2h          read the last two hours again
  roost kafka group delete billing

Kafka clients create their groups by joining or committing. These groups are separate from those of
`roost consumer-group`, and `roost lag` lists them as kafka:NAME.";

/// Configure Kafka clients to read the event stream, and manage their groups
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct KafkaArgs {
    #[command(subcommand)]
    command: KafkaCommand,
}

#[derive(Debug, Subcommand)]
enum KafkaCommand {
    Config(config::ConfigArgs),
    /// Manage the consumer groups of Kafka clients
    #[command(subcommand)]
    Group(group::GroupCommand),
}

impl KafkaArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        match self.command {
            KafkaCommand::Config(args) => args.execute().await,
            KafkaCommand::Group(command) => command.execute().await,
        }
    }
}
