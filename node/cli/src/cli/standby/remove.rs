//! `roost standby remove`

use clap::Args;
use roost::output::{Paint, outln};
use roost_admin::standby::{SiteRole, StandbyStatus};
use roost_model::HubName;

use crate::cli::confirm::Confirm;
use crate::cli::input;
use crate::service::{ServiceClient, TargetArgs};

const EXAMPLES: &str = "\
Examples:
  roost standby remove hub.example.com --connection-string primary-cluster.key

Run it at the primary, which frees the log that it keeps for the standby and deletes the policy
`standby`. The standby's cluster keeps its copy, which no longer follows the primary.

A former primary stops only when it reaches this site. Unless the other site answers as a standby or
as demoted, the command therefore asks for the hub's name, and a script needs --yes.";

/// Make the primary forget its standby; needs the cluster key, if there is one
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct RemoveArgs {
    /// The hub's name
    name: HubName,

    #[command(flatten)]
    confirm: Confirm,

    #[command(flatten)]
    target: TargetArgs,
}

impl RemoveArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.target.resolve_cluster()?)?;
        let name = &self.name;
        if may_leave_two_primaries(&client.standby_status(name, false).await?) {
            let warning = "The other site does not answer as a standby or as demoted. If it is a former primary, \
                           nothing will stop it after this removal, and both sites will serve clients: run `roost \
                           standby demote` there first, or make sure that it never returns.";
            input::warn(warning);
            let consequence = "The removal cannot be undone.";
            self.confirm.ask_for_name(name.as_str(), consequence)?;
        } else {
            self.confirm.ask(&format!(
                "Remove the standby of {name}, which then needs a new copy to follow again?"
            ))?;
        }
        client.remove_standby(name).await?;
        outln!("{} the standby of {name}", Paint::stdout().good("removed"));
        outln!(
            "Its cluster keeps the copy, with all keys: run `roost hub delete {name}` there, or wipe the nodes if it is their first hub."
        );
        Ok(())
    }
}

/// Returns whether this primary has another site that is not known to refuse clients.
fn may_leave_two_primaries(status: &StandbyStatus) -> bool {
    status.role == SiteRole::Primary
        && status
            .peer
            .as_ref()
            .is_some_and(|peer| !matches!(peer.role, Some(SiteRole::Standby | SiteRole::Demoted)))
}

#[cfg(test)]
mod tests {
    use roost_admin::standby::PeerStatus;

    use super::*;

    #[test]
    fn only_a_peer_that_answers_as_standby_or_demoted_is_safe_to_forget() {
        for (role, expected) in [
            (None, true),
            (Some(SiteRole::Primary), true),
            (Some(SiteRole::Standby), false),
            (Some(SiteRole::Demoted), false),
        ] {
            let peer = PeerStatus {
                role,
                ..PeerStatus::default()
            };
            let status = StandbyStatus {
                peer: Some(peer),
                ..StandbyStatus::default()
            };
            assert_eq!(may_leave_two_primaries(&status), expected, "{role:?}");
        }
    }
}
