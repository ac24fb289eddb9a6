//! `roost hub create`

use clap::Args;
use reqwest::Method;
use roost::output::{Paint, Table, one_line, outln, pretty_json};
use roost_admin::{CreatedHub, NewHub};
use roost_model::HubName;
use roost_model::limits::{DEFAULT_PARTITIONS, MAX_PARTITIONS, MAX_REPLICATION};

use crate::service::{Received, ServiceClient, Target, TargetArgs};

/// Create another hub and print its connection strings; needs the cluster key
#[derive(Debug, Args)]
pub(super) struct CreateArgs {
    /// The host name in its connection strings
    name: HubName,

    /// Another name or address that clients may use; may be repeated
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    alias: Vec<HubName>,

    /// Partitions of its event stream; only `roost restore --partitions` adds more
    #[arg(long, default_value_t = DEFAULT_PARTITIONS, value_parser = clap::value_parser!(u16).range(1..=i64::from(MAX_PARTITIONS)))]
    partitions: u16,

    /// Replicas of each partition [default: as many as the first hub has]
    #[arg(long, value_name = "REPLICAS", value_parser = clap::value_parser!(u8).range(1..=i64::from(MAX_REPLICATION)))]
    replication: Option<u8>,

    /// The nodes that may host it, such as 4,5,6 [default: any]
    #[arg(long, value_name = "IDS", value_delimiter = ',')]
    nodes: Vec<u64>,

    /// Print the new hub as JSON
    #[arg(long)]
    json: bool,

    #[command(flatten)]
    target: TargetArgs,
}

impl CreateArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        let target = self.target.resolve_cluster()?;
        let client = ServiceClient::new(&target)?;
        let body = NewHub {
            name: Some(self.name.to_string()),
            aliases: Some(self.alias.iter().map(ToString::to_string).collect()),
            partitions: Some(self.partitions.into()),
            replication: self.replication.map(Into::into),
            nodes: Some(self.nodes).filter(|nodes| !nodes.is_empty()),
        };
        let response = client
            .send_json(Method::POST, &["admin", "hubs"], &body)
            .await?;
        let created: Received<CreatedHub> = response.json().await?;
        if self.json {
            outln!("{}", pretty_json(&created)?)
        } else {
            print(&created, &target)
        }
        Ok(())
    }
}

fn print(hub: &CreatedHub, target: &Target) {
    let paint = Paint::stdout();
    let name = one_line(&hub.name);
    let partitions = crate::style::quantity(hub.partitions, "partition", "partitions");
    outln!(
        "{} hub {} with {partitions}\n",
        paint.good("created"),
        paint.strong(&name)
    );
    let mut strings = Vec::from_iter(hub.connection_strings.clone());
    strings.sort_by_key(|(policy, _)| policy != "iothubowner");
    let mut table = Table::new(["policy", "connection string"]).indented(2);
    for (policy, string) in strings {
        table.row([policy, string]);
    }
    outln!("{table}");
    match target.hosts.first().filter(|_| target.is_development) {
        Some(node) => outln!(
            "Commands reach it with --hub: roost device create thermostat-1 --hub {name}\n\
                 Devices reach it with ;GatewayHostName={node} appended to their connection strings."
        ),
        None => outln!(
            "Keep the owner's connection string: the cluster key grants no access to the hub.\n\
                 Let {name} resolve to the nodes. If their certificate does not cover that name,\n\
                 `roost hub certificate set --via NODE` gives the hub one of its own."
        ),
    }
}
