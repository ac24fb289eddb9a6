//! `roost endpoint …`

mod dead_letters;
mod health;
mod members;
mod test;

use clap::{Args, Subcommand, ValueEnum};
use roost::output::{Paint, outln};
use roost_admin::Endpoint;
use serde_json::{Map, Value, json};

use super::confirm::Confirm;
use super::ignored;
use crate::service::{ServiceClient, TargetArgs, endpoint_named, remove_endpoint};
use members::SettingArgs;

const EXAMPLES: &str = "\
Examples:
  roost endpoint create http alarms --url https://example.com/hook --signing-key @hook.key
  roost endpoint create postgresql db --url postgresql://roost@db/iot --password @pw --table events
  roost endpoint create kafka stream --url kafka://broker:9092 --topic telemetry
  roost endpoint create mail ops --url smtp://mail.example.com --from roost@example.com --to ops@example.com
  roost endpoint create chat team --format slack --url @slack.url --repeat 4h
  roost endpoint create alertmanager on-call --url http://alertmanager:9093
  roost endpoint create objects own --url hub://archive
  roost endpoint create objects archive --url folder://archive --encoding JSON --batch-frequency 60
  roost endpoint test db                        find a wrong address, password or table
  roost endpoint list                           health and backlog
  roost endpoint show db                        its last error and its latest dead letters
  roost endpoint update db --password @pw
  roost endpoint skip db --event 2-1041         dead-letter a message that blocks the others
  roost endpoint dead-letters db
  roost endpoint resend db                      all of its dead letters, once the cause is fixed
  roost endpoint pause db
  roost endpoint resume --all
  roost endpoint replay db --from 2026-05-01T10:00:00Z

An endpoint gets messages once a route names it: see `roost route`. Give a secret literally,
as @FILE, or as - for standard input; the hub never shows it again.";

/// Manage the systems that routes send to, and see their health
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct EndpointArgs {
    #[command(subcommand)]
    command: EndpointCommand,
}

#[derive(Debug, Subcommand)]
enum EndpointCommand {
    List(health::ListArgs),
    Show(health::ShowArgs),
    /// Create an endpoint
    #[command(mut_arg("access_token", rename_access_token))]
    Create {
        #[arg(value_enum)]
        kind: Kind,
        #[command(flatten)]
        endpoint: EndpointRef,
        #[command(flatten)]
        members: Box<SettingArgs>,
    },
    Test(test::TestArgs),
    /// Change an endpoint; pending messages use the new settings
    #[command(mut_arg("access_token", rename_access_token))]
    Update {
        #[command(flatten)]
        endpoint: EndpointRef,
        /// Settings to remove from the endpoint, such as token
        #[arg(long, value_name = "FIELDS", value_delimiter = ',')]
        remove: Vec<String>,
        #[command(flatten)]
        members: Box<SettingArgs>,
    },
    /// Delete an endpoint; its pending messages are not sent
    Delete {
        #[command(flatten)]
        endpoint: EndpointRef,
        /// Also remove it from routes and enrichments
        #[arg(long)]
        force: bool,
        #[command(flatten)]
        confirm: Confirm,
    },
    /// Stop sending; messages wait until you resume it
    Pause(EndpointSelection),
    /// Resume sending where it was paused
    Resume(EndpointSelection),
    Skip(dead_letters::SkipArgs),
    DeadLetters(dead_letters::ListArgs),
    Resend(dead_letters::ResendArgs),
    /// Rewind or skip ahead to a point in time
    Replay {
        #[command(flatten)]
        endpoint: EndpointRef,
        /// `earliest`, a time such as 2026-05-01T10:00:00Z, or a duration before now such as 2h
        #[arg(long, value_name = "TIME")]
        from: String,
    },
}

#[derive(Debug, Args)]
struct EndpointRef {
    /// The endpoint: letters, digits, `-`, `.` and `_`
    name: String,
    #[command(flatten)]
    target: TargetArgs,
}

#[derive(Debug, Args)]
struct EndpointSelection {
    /// The endpoint
    #[arg(required_unless_present = "all")]
    name: Option<String>,
    /// Every endpoint of the hub
    #[arg(long, conflicts_with = "name")]
    all: bool,
    #[command(flatten)]
    target: TargetArgs,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Kind {
    /// A webhook that takes CloudEvents
    #[value(alias = "webhook")]
    Http,
    /// Kafka, Redpanda, or Event Hubs by the Kafka protocol
    Kafka,
    /// Files in S3, Google Cloud Storage or a shared folder
    Objects,
    /// Files in Azure Blob Storage
    StorageContainer,
    /// PostgreSQL or TimescaleDB
    #[value(alias = "postgres")]
    Postgresql,
    /// An MQTT broker
    Mqtt,
    /// RabbitMQ 4, Artemis or another broker of AMQP 1.0
    Amqp,
    /// Azure Event Hubs
    Eventhub,
    /// A queue of Azure Service Bus
    ServicebusQueue,
    /// A topic of Azure Service Bus
    ServicebusTopic,
    /// InfluxDB's line protocol
    Influxdb,
    /// NATS JetStream
    Nats,
    /// Mails about alarms, by SMTP
    Mail,
    /// Messages about alarms, to Slack, Mattermost, Teams, Telegram or ntfy
    Chat,
    /// Prometheus Alertmanager, which sends alarms on by e-mail, chat or pager
    Alertmanager,
}

impl Kind {
    /// Returns the name of the routing document's list for endpoints of this kind.
    fn list(self) -> &'static str {
        match self {
            Self::Http => "http",
            Self::Kafka => "kafka",
            Self::Objects => "objects",
            Self::StorageContainer => "storageContainers",
            Self::Postgresql => "postgresql",
            Self::Mqtt => "mqtt",
            Self::Amqp => "amqp",
            Self::Eventhub => "eventHubs",
            Self::ServicebusQueue => "serviceBusQueues",
            Self::ServicebusTopic => "serviceBusTopics",
            Self::Influxdb => "influxdb",
            Self::Nats => "nats",
            Self::Mail => "mail",
            Self::Chat => "chat",
            Self::Alertmanager => "alertmanager",
        }
    }
}

impl EndpointArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        let (verb, endpoint) = match self.command {
            EndpointCommand::List(args) => return args.execute().await,
            EndpointCommand::Show(args) => return args.execute().await,
            EndpointCommand::Test(args) => return args.execute().await,
            EndpointCommand::Skip(args) => return args.execute().await,
            EndpointCommand::DeadLetters(args) => return args.execute().await,
            EndpointCommand::Resend(args) => return args.execute().await,
            EndpointCommand::Pause(selected) => return selected.set_paused(true).await,
            EndpointCommand::Resume(selected) => return selected.set_paused(false).await,
            EndpointCommand::Create {
                kind,
                endpoint,
                members,
            } => {
                let new = Endpoint {
                    name: endpoint.name.clone(),
                    settings: read_settings(&members)?.into_iter().collect(),
                };
                ignored::endpoint_settings(&new);
                let client = endpoint.client()?;
                client
                    .change_routing(|routing| {
                        let list = routing.endpoints.entry(kind.list().to_owned());
                        list.or_default().push(new.clone());
                        Ok(())
                    })
                    .await?;
                ("created", endpoint)
            }
            EndpointCommand::Update {
                endpoint,
                remove,
                members,
            } => {
                let mut changes = read_settings(&members)?;
                if let Some(field) = remove
                    .iter()
                    .find(|field| changes.contains_key(field.as_str()))
                {
                    anyhow::bail!(
                        "{field} is both set and named in --remove; give only one of them"
                    );
                }
                changes.extend(remove.into_iter().map(|key| (key, Value::Null)));
                anyhow::ensure!(
                    !changes.is_empty(),
                    "nothing to change; --help lists the options"
                );
                endpoint.set(&Value::Object(changes)).await?;
                ("updated", endpoint)
            }
            EndpointCommand::Delete {
                endpoint,
                force,
                confirm,
            } => {
                let client = endpoint.client()?;
                confirm.ask_to_delete(&client, "endpoint", &[&endpoint.name])?;
                client
                    .change_routing(|routing| remove_endpoint(routing, &endpoint.name, force))
                    .await?;
                ("deleted", endpoint)
            }
            EndpointCommand::Replay { endpoint, from } => {
                let from = crate::time::start_position("--from", &from)?;
                // Only a changed value triggers a replay, so first clear the value of any earlier one.
                endpoint.set(&json!({"startAt": null})).await?;
                endpoint.set(&json!({"startAt": from})).await?;
                ("replaying", endpoint)
            }
        };
        outln!("{} {}", Paint::stdout().good(verb), endpoint.name);
        Ok(())
    }
}

/// Renames the hub's access token option to `--hub-token`, for commands in which `--token` is the endpoint's secret.
fn rename_access_token(argument: clap::Arg) -> clap::Arg {
    argument.long("hub-token")
}

fn read_settings(members: &SettingArgs) -> anyhow::Result<Map<String, Value>> {
    let headers = members
        .header
        .iter()
        .filter_map(|header| header.split_once(':'));
    ignored::repeated_names("--header", headers.map(|(name, _)| name.trim()));
    members.read()
}

impl EndpointSelection {
    async fn set_paused(self, is_paused: bool) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.target.resolve()?)?;
        let changed = client.change_routing(|routing| {
            let selected = match &self.name {
                Some(name) => vec![endpoint_named(routing, name)?],
                None => routing.endpoints.values_mut().flatten().collect(),
            };
            for endpoint in selected {
                endpoint
                    .settings
                    .insert("isPaused".to_owned(), json!(is_paused.then_some(true)));
            }
            Ok(())
        });
        changed.await?;
        let verb = if is_paused { "paused" } else { "resumed" };
        outln!(
            "{} {}",
            Paint::stdout().good(verb),
            self.name.as_deref().unwrap_or("all endpoints")
        );
        Ok(())
    }
}

impl EndpointRef {
    fn client(&self) -> anyhow::Result<ServiceClient> {
        Ok(ServiceClient::new(&self.target.resolve()?)?)
    }

    /// Replaces fields of the endpoint; null removes one.
    async fn set(&self, changes: &Value) -> anyhow::Result<()> {
        let client = self.client()?;
        let changed = client.change_routing(|routing| {
            let endpoint = endpoint_named(routing, &self.name)?;
            for (key, value) in changes.as_object().into_iter().flatten() {
                endpoint.settings.insert(key.clone(), value.clone());
            }
            ignored::endpoint_settings(endpoint);
            Ok(())
        });
        changed.await
    }
}
