//! `roost endpoint skip`, `dead-letters` and `resend`

use clap::Args;
use roost::output::{Paint, Table, out, outln, pretty_json};
use roost_admin::EndpointDeadLetters;

use crate::service::{Received, ServiceClient, TargetArgs};
use crate::style;

/// Dead-letter one pending event, to unblock the events after it
#[derive(Debug, Args)]
pub(super) struct SkipArgs {
    /// The endpoint
    name: String,
    /// Partition and sequence number, as in 2-1041; `roost endpoint show` names the next one of each partition
    #[arg(long, value_name = "ID")]
    event: String,
    #[command(flatten)]
    target: TargetArgs,
}

/// List an endpoint's dead letters, except those whose events retention has deleted
#[derive(Debug, Args)]
pub(super) struct ListArgs {
    /// The endpoint
    name: String,
    /// Print them as JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    target: TargetArgs,
}

/// Resend an endpoint's dead letters; each is removed from the list once it is delivered
#[derive(Debug, Args)]
pub(super) struct ResendArgs {
    /// The endpoint
    name: String,
    /// Only this event, as in 2-1041 [default: all]
    #[arg(long, value_name = "ID")]
    event: Option<String>,
    #[command(flatten)]
    target: TargetArgs,
}

impl SkipArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.target.resolve()?)?;
        client
            .post_to_endpoint(&self.name, &["skip"], Some(&self.event))
            .await?;
        outln!(
            "{} {} for {}",
            Paint::stdout().good("skipped"),
            self.event,
            self.name
        );
        Ok(())
    }
}

impl ListArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.target.resolve()?)?;
        let path = ["admin", "routing", "endpoints", &self.name, "deadLetters"];
        let mut pages = Vec::new();
        let mut next = Some("0-0".to_owned());
        while let Some(from) = next {
            let page: Received<EndpointDeadLetters> =
                client.get(&path, &[("from", &from)]).await?.json().await?;
            next = page.next.clone();
            pages.push(page);
        }
        if self.json {
            let letters = Vec::from_iter(pages.iter().flat_map(Received::items));
            outln!("{}", pretty_json(&letters)?);
            return Ok(());
        }
        let mut table = Table::new(["event", "at", "reason"]);
        for letter in pages.iter().flat_map(|page| page.value.clone()) {
            table.row([letter.event, style::time(letter.time), letter.reason]);
        }
        out!("{table}");
        Ok(())
    }
}

impl ResendArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.target.resolve()?)?;
        client
            .post_to_endpoint(
                &self.name,
                &["deadLetters", "resend"],
                self.event.as_deref(),
            )
            .await?;
        let selection = self.event.as_deref().unwrap_or("all dead letters");
        let name = &self.name;
        outln!(
            "{} {selection}; `roost endpoint dead-letters {name}` shows what is left",
            Paint::stdout().good("resending")
        );
        Ok(())
    }
}
