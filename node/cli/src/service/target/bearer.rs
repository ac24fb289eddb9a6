//! Finds the hub for an access token, which names no hub itself.

use reqwest::Url;
use roost_model::HubName;

use super::{Scope, Target, TargetArgs, clean_path, host_in, hosts_of};
use crate::dev::Manifest;
use crate::service::{Credential, Login, ServiceError, read_connection_string};

impl TargetArgs {
    /// Finds the hub, for requests without a credential.
    ///
    /// # Errors
    /// No option names a hub, and there is no development cluster.
    pub(crate) fn resolve_anonymous(&self) -> Result<Target, ServiceError> {
        let manifest = self.manifest();
        let via = self.via.as_deref().map(host_in);
        let development = manifest.as_ref().and_then(|cluster| cluster.nodes.first());
        let hub = match (
            &self.hub,
            self.explicit_connection_string(),
            via,
            development,
        ) {
            (Some(hub), ..) => hub.clone(),
            (_, Some(text), ..) => read_connection_string(text)?.host,
            (_, _, Some(via), _) => hub_at(via)?,
            (.., Some(node)) => hub_at(&node.address.to_string())?,
            _ => return Err(ServiceError::NoHubForToken),
        };
        let address = hub.to_string();
        Ok(self.target_at(&address, Credential::Anonymous(hub)))
    }

    /// Returns the target for `--token` or the stored sign-in, or `None` if a key is to be used.
    pub(super) fn resolve_bearer(&self, scope: Scope<'_>) -> Result<Option<Target>, ServiceError> {
        if let Some(token) = &self.access_token {
            let mut target = self.resolve_anonymous()?;
            target.credential = Credential::token(target.credential.hub().clone(), token)?;
            return Ok(Some(target));
        }
        if self.explicit_connection_string().is_some() {
            return Ok(None);
        }
        let Some(login) = Login::load()?.filter(|login| self.is_for(login, scope)) else {
            return Ok(None);
        };
        let credential = Credential::login(hub_at(&login.hub)?, login.clone());
        let mut target = self.target_at(&login.address, credential);
        target.ca = target.ca.or(login.ca);
        Ok(Some(target))
    }

    /// Returns whether the command is meant for the hub of `login`. A command that may be meant for a development
    /// cluster must never reach a production hub.
    fn is_for(&self, login: &Login, scope: Scope<'_>) -> bool {
        match (scope, Manifest::read(&self.data_folder())) {
            (Scope::Hub(Some(hub)), _) => hub.as_str() == login.hub,
            (Scope::Hub(None), Ok(Some(manifest))) => has_node(&manifest, &login.address),
            (_, Ok(None)) => self.data_folder().as_os_str() == crate::dev::DEFAULT_DATA,
            _ => false,
        }
    }

    fn target_at(&self, address: &str, credential: Credential) -> Target {
        let address = self.via.as_deref().map_or(address, host_in);
        let manifest = self
            .manifest()
            .filter(|manifest| has_node(manifest, address));
        let ca = self.ca.as_deref().and_then(clean_path);
        Target {
            credential,
            is_development: manifest.is_some(),
            hosts: match &manifest {
                Some(manifest) if self.via.is_none() => hosts_of(manifest, address),
                _ => vec![address.to_owned()],
            },
            ca: ca.or(manifest.map(|manifest| manifest.ca)),
        }
    }

    fn manifest(&self) -> Option<Manifest> {
        Manifest::read(&self.data_folder()).ok().flatten()
    }
}

fn has_node(manifest: &Manifest, address: &str) -> bool {
    let mut nodes = manifest.nodes.iter();
    nodes.any(|node| node.address.to_string() == address)
}

/// Returns the host in `host[:port]`.
fn hub_at(address: &str) -> Result<HubName, ServiceError> {
    let url = Url::parse(&format!("https://{address}")).ok();
    let url = url.filter(|url| url.path() == "/" && !address.contains("://"));
    let hub = url.and_then(|url| HubName::parse(url.host_str()?).ok());
    hub.ok_or_else(|| ServiceError::InvalidAddress(address.to_owned()))
}
