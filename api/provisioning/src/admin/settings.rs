//! The id scope and the links to other hubs.

use roost_admin::provisioning::{
    GroupAuthentication, LinkedHub, NewLink, ProvisioningChange, ProvisioningReport,
    ProvisioningStatus,
};
use roost_model::kv::Keyspace;
use roost_model::{ConnectionString, ConnectionSubject, ErrorCode, Level};

use super::Administration;
use crate::catalog::{Catalog, hub_of_scope};
use crate::error::Error;
use crate::id::{check_scope, excerpt};
use crate::random;
use crate::settings::{HubRef, Link, Settings};
use crate::store::Store;

const MAX_LINKS: usize = 50;

impl Administration {
    /// Returns the settings and the numbers of enrollments, groups and registrations. The first call generates the id
    /// scope.
    ///
    /// # Errors
    /// 503001 without a leader.
    pub async fn status(&self) -> Result<ProvisioningStatus, Error> {
        let edge = &self.edge;
        let settings = self.settings().await?;
        let holder = hub_of_scope(edge, &settings.scope);
        let other = holder.filter(|holder| holder.cluster_hub().id() != edge.cluster_hub().id());
        let links = settings.links.iter().map(|link| LinkedHub {
            name: link.hub.clone(),
            policy: link.policy.clone(),
            is_valid: link.open(edge).is_ok(),
        });
        let linked_hubs = links.collect();
        let groups = Catalog::of(edge)?.groups.len();
        Ok(ProvisioningStatus {
            id_scope: settings.scope,
            host_name: HubRef::Own.name(edge),
            overwrite: settings.overwrite,
            linked_hubs,
            shadowed_by: other.map(|other| other.hub().to_string()),
            enrollments: Store(edge).count(Keyspace::Enrollment).await?,
            enrollment_groups: groups as u64,
            registrations: Store(edge).count(Keyspace::Registration).await?,
        })
    }

    /// Returns the [status](Self::status) with the options for groups.
    ///
    /// # Errors
    /// As [`Administration::status`].
    pub async fn report(&self) -> Result<ProvisioningReport, Error> {
        let status = self.status().await?;
        let authentication = if Catalog::of(&self.edge)?.uses_thumbprints {
            GroupAuthentication::SelfSigned
        } else {
            GroupAuthentication::CertificateAuthority
        };
        let mut report = ProvisioningReport::new(status, authentication);
        report.require_if_match = self.requires_if_match()?;
        Ok(report)
    }

    /// Returns whether a `PUT` needs `If-Match`, or the current ETag in its body, to replace an enrollment. That is always
    /// so once the upgrade from 0.7 is finished; until then, the stored setting decides.
    pub(super) fn requires_if_match(&self) -> Result<bool, Error> {
        let stored = self.edge.client().document::<Settings>("")?;
        Ok(self.edge.client().level() >= Level::V0_8
            || stored.is_some_and(|(settings, _)| settings.requires_if_match))
    }

    /// Changes the settings, including the group options.
    ///
    /// # Errors
    /// 400004 for a malformed scope, 409000 for the scope or name of another hub.
    pub async fn configure(&self, change: ProvisioningChange) -> Result<(), Error> {
        if change.require_if_match == Some(false) && self.edge.client().level() >= Level::V0_8 {
            let problem = "it is always true since release 0.8: replace an enrollment with If-Match, which may be *";
            return Err(Error::field("requireIfMatch", problem));
        }
        let current = Catalog::of(&self.edge)?.uses_thumbprints;
        let uses_thumbprints = change
            .group_authentication
            .map(|authentication| authentication == GroupAuthentication::SelfSigned)
            .filter(|uses_thumbprints| *uses_thumbprints != current);
        if let Some(scope) = &change.id_scope {
            self.check_scope_is_free(scope)?;
        }
        self.change_settings(|settings| {
            if let Some(scope) = &change.id_scope {
                if !settings.scope.eq_ignore_ascii_case(scope) {
                    settings.scope_since = self.edge.now();
                }
                settings.scope.clone_from(scope);
            }
            settings.overwrite = change.overwrite.unwrap_or(settings.overwrite);
            settings.uses_thumbprints = uses_thumbprints.or(settings.uses_thumbprints);
            settings.requires_if_match = change
                .require_if_match
                .unwrap_or(settings.requires_if_match);
            Ok(())
        })
        .await?;
        Ok(())
    }

    fn check_scope_is_free(&self, scope: &str) -> Result<(), Error> {
        check_scope(scope)?;
        // A hub restored from a backup has the same scope as the original hub, so an unchanged scope is always
        // accepted.
        let stored = self.edge.client().document::<Settings>("")?;
        if stored.is_some_and(|(settings, _)| settings.scope == scope) {
            return Ok(());
        }
        let holders = [hub_of_scope(&self.edge, scope), self.edge.named(scope).ok()];
        if holders
            .iter()
            .flatten()
            .any(|other| other.cluster_hub().id() != self.edge.cluster_hub().id())
        {
            let cause = format!("the id scope {scope} is already the scope or name of another hub");
            return Err(Error::new(ErrorCode::GenericConflict, cause));
        }
        Ok(())
    }

    /// Links another hub of the cluster, or gives its link a new key.
    ///
    /// # Errors
    /// 400004 unless the connection string is that of a policy of that hub with RegistryWrite and ServiceConnect.
    pub async fn link(&self, name: &str, request: NewLink) -> Result<(), Error> {
        const FIELD: &str = "connectionString";
        let text = request
            .connection_string
            .ok_or_else(|| Error::field(FIELD, "it is missing"))?;
        let parsed = ConnectionString::parse(&text).map_err(|error| Error::field(FIELD, error))?;
        if self.edge.is_hub(name) {
            return Err(Error::invalid(format!(
                "cannot link the hub {name} to itself"
            )));
        }
        // One message for all causes, so that an owner cannot probe for the hubs and policies of others.
        let refused = || {
            let problem = format!(
                "must belong to a policy with RegistryWrite and ServiceConnect of the hub {:?} in this cluster",
                excerpt(name)
            );
            Error::field(FIELD, problem)
        };
        let other = self
            .edge
            .named(name)
            .ok()
            .filter(|other| other.is_hub(parsed.host.as_str()));
        let (Some(other), ConnectionSubject::Policy(policy)) = (other, parsed.subject) else {
            return Err(refused());
        };
        let link = Link {
            hub: other.hub().to_string(),
            policy,
            key: parsed.key.fingerprint(),
            owner: self.edge.hub().to_string(),
        };
        link.open(&self.edge).map_err(|_| refused())?;
        self.change_settings(|settings| {
            // If the linked hub was renamed, the link keeps the old name, because assignments refer to it.
            if let Some(existing) = settings
                .links
                .iter_mut()
                .find(|existing| other.is_hub(&existing.hub))
            {
                existing.policy = link.policy.clone();
                existing.key = link.key;
            } else if settings.links.len() < MAX_LINKS {
                settings.links.push(link.clone());
            } else {
                return Err(Error::invalid(format!(
                    "at most {MAX_LINKS} hubs can be linked"
                )));
            }
            Ok(())
        })
        .await
        .map(drop)
    }

    /// Removes a link. The identities in that hub stay.
    ///
    /// # Errors
    /// 404000 if the hub is not linked.
    pub async fn unlink(&self, name: &str) -> Result<(), Error> {
        self.change_settings(|settings| {
            let Some(HubRef::Linked(hub)) = settings.find_hub(&self.edge, name) else {
                let cause = format!("there is no link to a hub {:?}", excerpt(name));
                return Err(Error::new(ErrorCode::GenericNotFound, cause));
            };
            settings.links.retain(|link| link.hub != hub);
            Ok(())
        })
        .await
        .map(drop)
    }

    /// Returns the settings. On first use, creates and stores the defaults.
    pub(super) async fn settings(&self) -> Result<Settings, Error> {
        self.change_settings(|_| Ok(())).await
    }

    async fn change_settings(
        &self,
        change: impl Fn(&mut Settings) -> Result<(), Error>,
    ) -> Result<Settings, Error> {
        let client = self.edge.client();
        loop {
            let (before, etag) = client.document::<Settings>("")?.unzip();
            let mut after = before.clone().unwrap_or_else(|| Settings {
                scope: random::id_scope(),
                scope_since: self.edge.now(),
                overwrite: false,
                links: Vec::new(),
                uses_thumbprints: None,
                requires_if_match: false,
            });
            change(&mut after)?;
            if before.as_ref() == Some(&after) {
                return Ok(after);
            }
            if self.swap_document("", etag, Some(&after)).await? {
                return Ok(after);
            }
        }
    }
}
