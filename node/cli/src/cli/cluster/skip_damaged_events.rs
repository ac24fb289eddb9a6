//! `roost cluster skip-damaged-events`

use clap::Args;
use reqwest::Method;
use roost::output::outln;
use roost_admin::storage::DamagedEvents;

use crate::cli::confirm::Confirm;
use crate::service::{Received, ServiceClient, TargetArgs};

const PATH: [&str; 4] = ["admin", "cluster", "damaged-events", "skip"];

const EXAMPLES: &str = "\
Examples:
  roost cluster skip-damaged-events          lists the events, and asks before it gives them up
  roost cluster skip-damaged-events --yes

Run `roost cluster verify` first, so that all damage is known. A partition with several replicas
repairs itself.";

/// Give up damaged events that no other replica has, so that readers, backups and copies go on
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct SkipArgs {
    #[command(flatten)]
    confirm: Confirm,

    #[command(flatten)]
    target: TargetArgs,
}

impl SkipArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.target.resolve_cluster()?)?;
        let damaged: Received<Vec<DamagedEvents>> =
            client.get(&PATH[..3], &[]).await?.json().await?;
        for events in damaged.iter() {
            outln!("{}", describe(events));
        }
        if let Some(first) = damaged.first() {
            let warning = "These events will be given up for good. A backup or a standby may still have them.";
            self.confirm.ask_for_name(&first.hub, warning)?;
        }
        // A file is also replaced if its damaged events have expired.
        let response = client.send_json(Method::POST, &PATH, &*damaged).await?;
        let skipped: Received<Vec<DamagedEvents>> = response.json().await?;
        match skipped.iter().map(count).sum::<u64>() {
            0 => outln!(
                "no events were given up. Only those of a partition with one replica can be; if several have the same \
                 damage, see \"Damaged events\" in docs/operations/disks.md"
            ),
            1 => outln!("gave up 1 event"),
            total => outln!("gave up {total} events"),
        }
        Ok(())
    }
}

fn count(events: &DamagedEvents) -> u64 {
    events.last_sequence_number + 1 - events.first_sequence_number
}

fn describe(events: &DamagedEvents) -> String {
    let from = events.not_before.iter().map(|at| format!(" from {at}"));
    let until = events.not_after.iter().map(|at| format!(" until {at}"));
    format!(
        "{}, partition {}: events {} to {}, enqueued{}",
        events.hub,
        events.partition,
        events.first_sequence_number,
        events.last_sequence_number,
        String::from_iter(from.chain(until)),
    )
}
