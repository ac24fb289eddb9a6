//! `roost enrollment replace-ca`

use anyhow::{Context as _, ensure};
use clap::Args;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use reqwest::Method;
use roost_admin::issuance::{Issuance, IssuanceState};
use serde_json::json;

use crate::cli::input;
use crate::cli::provisioning::CommonArgs;
use crate::service::{EnrollmentDocument, ServiceClient, enrollments_path};
use crate::style;

const CONCURRENT_REQUESTS: usize = 16;

/// Give another issuing CA to all enrollments and groups that name one; it can be repeated after a failure
#[derive(Debug, Args)]
pub(super) struct ReplaceCaArgs {
    /// The CA that they name now, which may be deleted
    old: String,
    /// The CA that signs from now on
    new: String,
    #[command(flatten)]
    common: CommonArgs,
}

impl ReplaceCaArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        ensure!(!self.new.is_empty(), "the name of the new CA is empty");
        let client = self.common.connect()?;
        // Only an owner can read the CA, and it may be in a linked hub.
        if let Ok(response) = client
            .get(&["admin", "certificates", &self.new, "issuance"], &[])
            .await
        {
            let is_active = response.json::<Issuance>().await?.state == IssuanceState::Active;
            ensure!(
                is_active,
                "the CA {} is pending: run `roost ca activate` first",
                self.new
            );
        }
        let mut found = Vec::new();
        for is_group in [true, false] {
            let select = |document: EnrollmentDocument| {
                if document.issuer.certificate_authority_name.as_ref() == Some(&self.old) {
                    found.push(document);
                }
                Ok(())
            };
            client.for_each_enrollment(is_group, false, select).await?;
        }
        let count = found.len();
        if count == 0 {
            input::warn(&format!("no enrollment names the CA {:?}", self.old));
        }
        let updates = stream::iter(found).map(|document| self.update(&client, document));
        updates
            .buffer_unordered(CONCURRENT_REQUESTS)
            .try_collect::<()>()
            .await?;
        let text = style::quantity(count, "enrollment", "enrollments");
        self.common
            .report("updated", &text, &json!({"updated": count}))
    }

    async fn update(
        &self,
        client: &ServiceClient,
        mut document: EnrollmentDocument,
    ) -> anyhow::Result<()> {
        document.issuer.certificate_authority_name = Some(self.new.clone());
        document.issuer.credential_policy_name = None;
        // The hub keeps the stored attestation if the request has none.
        document.enrollment.attestation = None;
        let enrollment = &document.enrollment;
        let group = enrollment.enrollment_group_id.as_deref();
        let id = group
            .or(enrollment.registration_id.as_deref())
            .unwrap_or_default();
        let path = [enrollments_path(group.is_some()), id];
        let sent = client.send_json_if(
            Method::PUT,
            &path,
            &[],
            &document,
            enrollment.etag.as_deref(),
        );
        sent.await
            .map(drop)
            .with_context(|| format!("cannot update {id}"))
    }
}
