//! `roost user …`

use clap::{Args, Subcommand};
use reqwest::Method;
use roost::output::{Paint, Table, out, outln, pretty_json};
use roost_admin::oidc::BlockedUser;

use crate::service::{Received, ServiceClient, TargetArgs};

const PATH: &[&str] = &["admin", "blocked-users"];

const EXAMPLES: &str = "\
Examples:
  roost user block --issuer staff --subject 6f1c0a52
  roost user blocked
  roost user unblock --issuer staff --subject 6f1c0a52

The subject is the `sub` claim of the user's tokens, as the audit log shows it. The hub has no list
of users, so it cannot tell whether a subject exists.";

/// Block and unblock the users of an issuer
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct UserArgs {
    #[command(subcommand)]
    command: UserCommand,
}

#[derive(Debug, Subcommand)]
enum UserCommand {
    /// Refuse a user regardless of roles, and end their sessions on all nodes
    Block(SubjectArgs),
    /// Accept a blocked user again
    Unblock(SubjectArgs),
    /// List the blocked users
    Blocked {
        /// Print them as JSON
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        target: TargetArgs,
    },
}

#[derive(Debug, Args)]
struct SubjectArgs {
    /// The issuer of the user's tokens
    #[arg(long, value_name = "NAME")]
    issuer: String,
    /// The user's `sub` claim
    #[arg(long)]
    subject: String,
    #[command(flatten)]
    target: TargetArgs,
}

impl UserArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        match self.command {
            UserCommand::Block(args) => {
                let client = ServiceClient::new(&args.target.resolve()?)?;
                client.send_json(Method::POST, PATH, &args.user()).await?;
                outln!("{} {}", Paint::stdout().good("blocked"), args.subject);
            }
            UserCommand::Unblock(args) => {
                let client = ServiceClient::new(&args.target.resolve()?)?;
                client.delete_matching(PATH, &args.user()).await?;
                outln!("{} {}", Paint::stdout().good("unblocked"), args.subject);
            }
            UserCommand::Blocked { json, target } => list(&target, json).await?,
        }
        Ok(())
    }
}

impl SubjectArgs {
    fn user(&self) -> BlockedUser {
        let mut user = BlockedUser::default();
        user.issuer.clone_from(&self.issuer);
        user.subject.clone_from(&self.subject);
        user
    }
}

async fn list(target: &TargetArgs, json: bool) -> anyhow::Result<()> {
    let client = ServiceClient::new(&target.resolve()?)?;
    let users: Received<Vec<BlockedUser>> = client.get(PATH, &[]).await?.json().await?;
    if json {
        outln!("{}", pretty_json(&users)?);
        return Ok(());
    }
    let mut table = Table::new(["issuer", "subject"]);
    for user in users.iter() {
        table.row([user.issuer.clone(), user.subject.clone()]);
    }
    out!("{table}");
    Ok(())
}
