//! Revalidates the caller of a long-running request.

use std::time::Duration;

use roost_edge::{Edge, Principal, Refusal};
use roost_model::customer::OwnDevices;
use roost_model::document::SiteRole;
use roost_model::{Action, ErrorCode};
use roost_service::prelude::*;

/// How often a waiting request checks that its caller is still authorized.
const REVALIDATION_INTERVAL: Duration = Duration::from_secs(5);
/// The same for a customer's request, whose devices can be handed over without any change of the hub's settings.
const HANDOVER_INTERVAL: Duration = Duration::from_secs(1);

/// The caller of a long-running request, whose rights are revalidated while it runs.
#[derive(Debug, Clone)]
pub(crate) struct Caller {
    pub(super) edge: Edge,
    pub(super) principal: Option<Principal>,
    pub(super) own: OwnDevices,
    pub(super) is_served_while_demoted: bool,
}

impl Caller {
    /// Returns the value of the log field `hub`.
    pub(crate) fn hub_label(&self) -> &str {
        self.edge.hub_label()
    }

    /// Returns whether this site is still the primary of the caller's hub.
    pub(crate) fn is_at_primary(&self) -> bool {
        self.edge.is_primary()
    }

    /// Checks that the caller is still authorized.
    ///
    /// Errors: the same as for a new request, if the policy has since lost the key or the permission.
    pub(crate) fn revalidate(&self) -> Result<(), Refusal> {
        match &self.principal {
            Some(principal) => self.edge.revalidate(principal),
            None => self.edge.check_peer(roost_edge::ClientKind::Device),
        }
    }

    /// Checks that no device of a limited request has been handed over or deleted since the guard has checked it.
    pub(crate) async fn check_own_devices(&self) -> Result<(), Refusal> {
        let Some(customers) = self.principal.as_ref().and_then(Principal::customers) else {
            return Ok(());
        };
        let devices = self.own.keys().cloned().collect();
        let current = self
            .edge
            .client()
            .require_own_devices(customers, devices)
            .await?;
        let mut pairs = self.own.iter().zip(current.values());
        match pairs
            .find(|((_, then), now)| now.generation != then.generation || now.since > then.since)
        {
            Some(((id, _), _)) => Err(Refusal::new(
                ErrorCode::DeviceNotFound,
                format!("{id} was handed over"),
            )),
            None => Ok(()),
        }
    }

    /// Awaits `work` for as long as the caller's token is valid.
    ///
    /// Errors: IotHubUnauthorized when the token expires first, or the policy has lost the key or the right.
    /// ServiceUnavailable when the site stops being the hub's primary.
    pub(crate) async fn while_authorized<T>(
        &self,
        work: impl Future<Output = T>,
    ) -> Result<T, Refusal> {
        self.watch(work, true).await
    }

    /// Like [`Caller::while_authorized`], but lets the token expire.
    pub(crate) async fn until_revoked<T>(
        &self,
        work: impl Future<Output = T>,
    ) -> Result<T, Refusal> {
        self.watch(work, false).await
    }

    async fn watch<T>(
        &self,
        work: impl Future<Output = T>,
        ends_with_token: bool,
    ) -> Result<T, Refusal> {
        let Some(principal) = &self.principal else {
            return Ok(work.await);
        };
        let mut work = std::pin::pin!(work);
        let mut meta = self.edge.cluster_hub().cluster().meta();
        let interval = if self.own.is_empty() {
            REVALIDATION_INTERVAL
        } else {
            HANDOVER_INTERVAL
        };
        loop {
            if !self.is_served_while_demoted
                || self.edge.cluster_hub().site_role() != SiteRole::Demoted
            {
                self.edge.check_primary()?;
            }
            // Wait in short steps, because the clock may be adjusted in the meantime.
            let remaining = if ends_with_token {
                self.edge.token_left(principal).min(interval)
            } else {
                interval
            };
            let output = tokio::select! {
                biased;
                output = tokio::time::timeout(remaining, &mut work) => output.ok(),
                refusal = self.edge.deleted() => return Err(refusal),
                Ok(()) = meta.changed() => None,
            };
            if ends_with_token {
                self.edge.revalidate_token(principal)?;
            } else {
                self.edge.revalidate(principal)?;
            }
            if !self.own.is_empty() {
                Box::pin(self.check_own_devices()).await?;
            }
            if let Some(output) = output {
                return Ok(output);
            }
        }
    }

    /// Returns whether the caller is a policy or user that may perform `action`.
    pub(crate) fn allows(&self, action: Action) -> bool {
        self.principal
            .as_ref()
            .is_some_and(|principal| principal.allows(action))
    }
}
