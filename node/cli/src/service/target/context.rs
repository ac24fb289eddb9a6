//! Finds the hub of a saved context.

use roost_model::{ConnectionString, HubName};

use super::{Scope, Target, TargetArgs, clean_path, host_in};
use crate::dev::{DEFAULT_DATA, Manifest};
use crate::service::{Contexts, Credential, Login, SavedContext, ServiceError};

impl TargetArgs {
    /// Returns the context that the command uses, with its name: the named one, or else the current one.
    ///
    /// # Errors
    /// The context does not exist, its file is unusable, or another option selects a hub as well.
    pub(crate) fn selected_context(&self) -> Result<Option<(String, SavedContext)>, ServiceError> {
        let data = self.data_folder();
        let names_other_source =
            self.explicit_connection_string().is_some() || data.as_os_str() != DEFAULT_DATA;
        if let Some(name) = self.context.as_ref().filter(|name| !name.is_empty()) {
            if names_other_source {
                return Err(ServiceError::ContextConflict);
            }
            return Ok(Some((name.clone(), Contexts::load()?.get(name)?.clone())));
        }
        // A command that may be meant for a development cluster must never reach a production hub.
        if names_other_source || !matches!(Manifest::read(&data), Ok(None)) {
            return Ok(None);
        }
        let contexts = Contexts::load()?;
        let Some(name) = &contexts.current else {
            return Ok(None);
        };
        let context = contexts.get(name)?;
        let applies = self
            .hub
            .as_ref()
            .is_none_or(|hub| hub.as_str() == context.hub);
        Ok(applies.then(|| (name.clone(), context.clone())))
    }

    /// Returns the target of `context`. `--token`, `--ca` and `--via` replace the corresponding parts of it.
    pub(super) fn resolve_context(
        &self,
        context: SavedContext,
        scope: Scope<'_>,
    ) -> Result<Target, ServiceError> {
        let Ok(hub) = HubName::parse(&context.hub) else {
            return Err(ServiceError::InvalidAddress(context.hub));
        };
        let key = match scope {
            Scope::Cluster => context.cluster_key.or(context.connection_string),
            Scope::Hub(_) => context.connection_string,
        };
        let credential = match (&self.access_token, key) {
            (Some(token), _) => Credential::token(hub, token)?,
            (None, Some(key)) => Credential::Key(ConnectionString::parse(&key)?),
            (None, None) => match Login::load()? {
                Some(login) if login.hub == context.hub => Credential::login(hub, login),
                _ => return Err(ServiceError::NotSignedIn(hub)),
            },
        };
        Ok(Target {
            credential,
            ca: self.ca.as_deref().and_then(clean_path).or(context.ca),
            hosts: match &self.via {
                Some(via) => vec![host_in(via).to_owned()],
                None if context.hosts.is_empty() => vec![context.hub],
                None => context.hosts,
            },
            is_development: false,
        })
    }
}
