//! `roost measurement`

mod preview;
mod set;
mod source;
mod summaries;

use clap::{Args, Subcommand};
use roost::output::{Paint, Table, out, outln, pretty_json};
use roost_admin::measurement::Measurement;

use self::set::SetArgs;
use self::summaries::ForgetArgs;
use super::confirm::Confirm;
use crate::service::{Received, ServiceClient, TargetArgs};

const EXAMPLES: &str = "\
Examples:
  roost measurement set temperature --unit °C --decimals 1 --min -55 --max 125
  roost measurement set temperature --dry-run       what it reads, and what it could read
  roost measurement set temperature --add --path probe2 --name probe2 --when '$value != 85'
  roost measurement set kwh --path 'readings[*].kwh' --time ts --unit kWh
  roost measurement set cop --path heat_w --value '$value / $item.power_w' --when '$item.power_w > 50'
  roost measurement set kwh --keep 10years          reports of past years
  roost measurement show temperature > temperature.json
  roost measurement set temperature --file temperature.json";

/// Define a quantity such as temperature once, for all the ways in which devices send it
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct MeasurementArgs {
    #[command(subcommand)]
    command: MeasurementCommand,
}

#[derive(Debug, Subcommand)]
enum MeasurementCommand {
    /// Create or change a measurement, and show what it reads
    Set(Box<SetArgs>),
    /// List the measurements
    List {
        /// Print JSON
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        target: TargetArgs,
    },
    /// Print a measurement as JSON, which `set --file` accepts
    Show {
        /// The measurement's name
        name: String,
        #[command(flatten)]
        target: TargetArgs,
    },
    /// Delete a measurement; stored events stay
    Delete {
        /// The measurement's name
        name: String,
        /// Delete it although it is kept, with all its summaries
        #[arg(long)]
        force: bool,
        #[command(flatten)]
        confirm: Confirm,
        #[command(flatten)]
        target: TargetArgs,
    },
    /// Erase a device's summaries of a kept measurement; stored events stay
    Forget(Box<ForgetArgs>),
}

impl MeasurementArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        match self.command {
            MeasurementCommand::Set(args) => args.execute().await?,
            MeasurementCommand::Forget(args) => args.execute().await?,
            MeasurementCommand::List { json, target } => {
                let client = ServiceClient::new(&target.resolve()?)?;
                let all: Received<Vec<Measurement>> =
                    client.get(&["measurements"], &[]).await?.json().await?;
                if json {
                    outln!("{}", pretty_json(&all)?);
                    return Ok(());
                }
                let mut header = vec!["measurement", "unit", "min", "max", "sources"];
                let has_kept = all.iter().any(|it| it.keep.is_some());
                header.extend(summaries::COLUMNS.iter().filter(|_| has_kept));
                let mut table = Table::with_header(header.into_iter().map(str::to_owned).collect());
                for it in all.iter().cloned() {
                    let kept = summaries::cells(&client, &it).await;
                    let mut row = vec![
                        it.name.unwrap_or_default(),
                        it.unit.unwrap_or_default(),
                        number(it.min),
                        number(it.max),
                        it.sources.len().to_string(),
                    ];
                    row.extend(kept.into_iter().filter(|_| has_kept));
                    table.push(row);
                }
                out!("{table}");
            }
            MeasurementCommand::Show { name, target } => {
                let client = ServiceClient::new(&target.resolve()?)?;
                let found: Received<Measurement> = client
                    .get(&["measurements", &name], &[])
                    .await?
                    .json()
                    .await?;
                outln!("{}", pretty_json(&found)?);
            }
            MeasurementCommand::Delete {
                name,
                force,
                confirm,
                target,
            } => {
                let client = ServiceClient::new(&target.resolve()?)?;
                confirm.ask_to_delete(&client, "measurement", &[&name])?;
                let query = Vec::from_iter(force.then_some(("force", "true")));
                client
                    .delete_matching(&["measurements", &name], &query)
                    .await?;
                outln!("{} {name}", Paint::stdout().good("deleted"));
            }
        }
        Ok(())
    }
}

fn number(value: Option<f64>) -> String {
    value.map_or("-".to_owned(), |value| value.to_string())
}
