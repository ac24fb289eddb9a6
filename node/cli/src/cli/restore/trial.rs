//! `roost restore --trial`: runs a copy of a hub as a development cluster of one node.
//!
//! The copy cannot affect anything else. It listens on a loopback address, its endpoints are paused, it has no floating
//! IPs and no keys of issuing CAs, and its node may not connect to any network.

use std::net::Ipv4Addr;
use std::path::Path;
use std::sync::Arc;

use roost::backup::adjust;
use roost::daemon::config::NodeConfig;
use roost::daemon::owner_socket;
use roost::policies::Policies;
use roost_cluster::HubRecord;
use roost_http::RestoreOptions;
use roost_model::HubName;
use roost_model::document::DocumentKind;

use crate::dev::{self, DevError, Manifest, Options, Rollback};

const DEFAULT_NAME: &str = "trial.local";

/// A prepared development folder. Dropping it before [`Trial::run`] removes the prepared files.
#[derive(Debug)]
pub(super) struct Trial {
    pub(super) config: NodeConfig,
    policies: Policies,
    options: Options,
    rollback: RollbackOnDrop,
}

#[derive(Debug)]
struct RollbackOnDrop(Option<Rollback>);

impl Trial {
    /// Checks the folder and the ports, and writes the node's configuration.
    pub(super) fn prepare(
        directory: &Path,
        name: Option<&HubName>,
        first_address: Option<Ipv4Addr>,
    ) -> anyhow::Result<Self> {
        let options = Options {
            directory: directory.to_owned(),
            fresh: false,
            nodes: Some(1),
            hub: Some(name.map_or(DEFAULT_NAME, HubName::as_str).to_owned()),
            partitions: None,
            first_address,
            hostname: None,
            key: None,
            listen: None,
            plaintext: false,
            until_stdin_closes: false,
        };
        let (config, policies, rollback) = dev::prepare_trial(&options)?;
        Ok(Self {
            config,
            policies,
            options,
            rollback: RollbackOnDrop(Some(rollback)),
        })
    }

    /// Gives the hub the names of the development cluster, and new keys for the default policies, which are printed.
    pub(super) fn adjust(&self, hub: &mut HubRecord) {
        let options = RestoreOptions {
            name: Some(self.config.hub.name.clone()),
            pause_routes: true,
            ..RestoreOptions::default()
        };
        adjust(hub, &options);
        Arc::make_mut(&mut hub.documents).remove_kind(DocumentKind::Issuance);
        let settings = &mut hub.definition.settings;
        settings
            .configuration
            .aliases
            .clone_from(&self.config.hub.aliases);
        settings.policies.extend(self.policies.clone().into_map());
    }

    /// Runs the restored hub until a stop signal arrives.
    pub(super) async fn run(mut self) -> anyhow::Result<()> {
        self.rollback.0 = None;
        let folder = self.config.storage.dir;
        // The hub's access settings may exclude the loopback network or the default policies.
        let reset_access = async |_: &Manifest| {
            let reset =
                tokio::task::spawn_blocking(move || owner_socket::reset_access(&folder, None));
            let reset = reset.await.unwrap_or_else(|error| Err(error.into()));
            reset.map_err(|error| DevError::ResetAccess(format!("{error:#}")))
        };
        Ok(dev::run(self.options, reset_access).await?)
    }
}

impl Drop for RollbackOnDrop {
    fn drop(&mut self) {
        if let Some(rollback) = &self.0 {
            rollback.undo();
        }
    }
}
