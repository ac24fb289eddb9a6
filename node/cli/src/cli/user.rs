//! `roost user …`

use clap::{Args, Subcommand};
use reqwest::Method;
use roost::output::{Paint, Table, out, outln, pretty_json};
use roost_admin::oidc::{BlockedUser, KnownUser};

use super::input;
use crate::service::{Received, ServiceClient, ServiceError, TargetArgs};

const PATH: &[&str] = &["admin", "blocked-users"];

const EXAMPLES: &str = "\
Examples:
  roost user list
  roost user block --issuer staff --subject 6f1c0a52
  roost user blocked
  roost user unblock --issuer staff --subject 6f1c0a52

The subject is the `sub` claim of the user's tokens, never a name. `roost user list` and the audit
log show it. A subject that has not signed in yet can be blocked too.";

/// List, block and unblock the users of an issuer
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct UserArgs {
    #[command(subcommand)]
    command: UserCommand,
}

#[derive(Debug, Subcommand)]
enum UserCommand {
    /// List the subjects and names of the people and back ends that have signed in
    List {
        /// Print them as JSON
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        target: TargetArgs,
    },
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
                let warning = check_subject(&client, &args.issuer, &args.subject).await;
                client.send_json(Method::POST, PATH, &args.user()).await?;
                outln!("{} {}", Paint::stdout().good("blocked"), args.subject);
                if let Some(warning) = warning {
                    input::warn(&warning);
                }
            }
            UserCommand::Unblock(args) => {
                let client = ServiceClient::new(&args.target.resolve()?)?;
                client.delete_matching(PATH, &args.user()).await?;
                outln!("{} {}", Paint::stdout().good("unblocked"), args.subject);
            }
            UserCommand::Blocked { json, target } => list_blocked(&target, json).await?,
            UserCommand::List { json, target } => list_known(&target, json).await?,
        }
        Ok(())
    }
}

impl SubjectArgs {
    fn user(&self) -> BlockedUser {
        BlockedUser {
            issuer: self.issuer.clone(),
            subject: self.subject.clone(),
        }
    }
}

/// Returns a warning unless a user with this subject has signed in.
pub(super) async fn check_subject(
    client: &ServiceClient,
    issuer: &str,
    subject: &str,
) -> Option<String> {
    let known = fetch_known(client).await.ok();
    let known = known.iter().flat_map(|users| users.iter());
    let users = Vec::from_iter(known.filter(|user| user.issuer == issuer));
    subject_warning(&users, subject)
}

fn subject_warning(users: &[&KnownUser], subject: &str) -> Option<String> {
    let has_subject = |user: &&KnownUser| {
        user.subject == subject || user.id_token_subject.as_deref() == Some(subject)
    };
    if users.iter().any(has_subject) {
        return None;
    }
    let lowercase = subject.to_lowercase();
    let named = users.iter().filter(|user| {
        let mut names = user.names.iter().chain([&user.subject]);
        names.any(|name| name.to_lowercase() == lowercase)
    });
    let options =
        named.map(|user| format!("--subject {} ({})", user.subject, user.names.join(", ")));
    let options = Vec::from_iter(options).join(" or ");
    Some(if options.is_empty() {
        format!(
            "the hub knows no user with the subject {subject:?}. Only the `sub` claim is matched, never a name; \
             `roost user list` shows who has signed in"
        )
    } else {
        format!(
            "only the `sub` claim is matched, so this does not affect those who have signed in under the name \
             {subject:?}: repeat it with {options}"
        )
    })
}

async fn fetch_known(client: &ServiceClient) -> Result<Received<Vec<KnownUser>>, ServiceError> {
    client.get(&["admin", "users"], &[]).await?.json().await
}

async fn list_known(target: &TargetArgs, json: bool) -> anyhow::Result<()> {
    let users = fetch_known(&ServiceClient::new(&target.resolve()?)?).await?;
    if json {
        outln!("{}", pretty_json(&users)?);
        return Ok(());
    }
    let mut table = Table::new(["issuer", "subject", "names", "subject of ID tokens"]);
    for user in users.iter() {
        table.row([
            user.issuer.clone(),
            user.subject.clone(),
            user.names.join(", "),
            user.id_token_subject.clone().unwrap_or_default(),
        ]);
    }
    out!("{table}");
    Ok(())
}

async fn list_blocked(target: &TargetArgs, json: bool) -> anyhow::Result<()> {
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
