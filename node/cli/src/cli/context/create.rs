//! `roost context create`

use std::path;

use anyhow::{Context as _, bail, ensure};
use clap::Args;
use roost::output::{Paint, outln};
use roost_model::ConnectionSubject;

use crate::service::{
    Contexts, Credential, SavedContext, ServiceClient, TargetArgs, read_connection_string,
};

/// Save the hub and the credential that any other command would use with the same options
#[derive(Debug, Args)]
pub(super) struct CreateArgs {
    /// The context: up to 64 letters, digits, `-`, `.` and `_`
    name: String,

    /// Connection string of the cluster key, or a file with it, for commands that manage the cluster
    #[arg(long, value_name = "STRING")]
    cluster_key: Option<String>,

    /// Replace an existing context of that name entirely
    #[arg(long)]
    replace: bool,

    #[command(flatten)]
    target: TargetArgs,
}

impl CreateArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        let name = &self.name;
        ensure!(
            Contexts::is_valid_name(name),
            "the name of a context must have 1 to 64 letters, digits, `-`, `.` and `_`"
        );
        let context = self.context()?;
        let hub = context.hub.clone();
        let change = Contexts::update(|saved| {
            ensure!(
                self.replace || !saved.contexts.contains_key(name),
                "there is a context named {name} already; --replace replaces it"
            );
            saved.contexts.insert(name.clone(), context);
            Ok(())
        });
        change.await?;
        let paint = Paint::stdout();
        outln!("{} {} for {hub}", paint.good("saved"), paint.name(name));
        Ok(())
    }

    fn context(&self) -> anyhow::Result<SavedContext> {
        let target = self.target.resolve()?;
        // This refuses a device's key and an unusable CA, and sends no request.
        ServiceClient::new(&target)?;
        let connection_string = match &target.credential {
            Credential::Key(key) => Some(key.to_string()),
            Credential::Login { .. } => None,
            Credential::Token { .. } | Credential::Anonymous(_) => bail!(
                "a context cannot hold an access token, which expires: give --connection-string, or run `roost login`"
            ),
        };
        let cluster_key = self.cluster_key.as_deref().map(read_policy_key);
        Ok(SavedContext {
            hub: target.credential.hub().to_string(),
            ca: target.ca().map(path::absolute).transpose()?,
            hosts: target.hosts,
            connection_string,
            cluster_key: cluster_key.transpose().context("invalid --cluster-key")?,
        })
    }
}

fn read_policy_key(input: &str) -> anyhow::Result<String> {
    let key = read_connection_string(input)?;
    ensure!(
        matches!(key.subject, ConnectionSubject::Policy(_)),
        "this connection string belongs to a device"
    );
    Ok(key.to_string())
}
