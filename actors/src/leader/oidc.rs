//! Keeps the stored key sets of OpenID Connect providers current.
//!
//! A key set is stored only if it has changed, because every revision revalidates all sessions. After a failed fetch
//! the stored keys stay in use.

use std::time::Duration;

use roost_cluster::{MetaCommand, MetaOutcome, MetaRejection};
use roost_model::document::{Document as _, DocumentKey};
use roost_model::feed::{Category, Operation, Severity};
use roost_model::oidc::{Issuer, Provider, UserDirectory};
use tokio::time::{Instant, sleep, timeout};

use super::{Leadership, ServeAtLeader};
use crate::node::Context;
use crate::node::oidc::count_refresh;
use crate::node::revocation::{REVISION_TIMEOUT, await_revision};
use crate::wire::oidc::{FindSigningKey, KEY_SET_PARTITION};
use crate::wire::request::Answer;

const REFRESH_INTERVAL: Duration = Duration::from_secs(3600);
/// The delay of a term's first refresh, and of the one after a failure.
const RETRY_INTERVAL: Duration = Duration::from_secs(300);
/// The minimum delay after a fetch that did not find the requested key, because any client can send an unknown key id.
const UNKNOWN_KEY_BACKOFF: Duration = Duration::from_secs(60);

impl ServeAtLeader for FindSigningKey {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        let context = &leadership.context;
        let is_known = || context.has_signing_key(&self.issuer, &self.key_id);
        if let Some(mut missed_at) = leadership
            .state
            .key_misses
            .lock(context, &self.issuer)
            .await
            && !is_known()
            && missed_at.is_none_or(|at| at.elapsed() >= UNKNOWN_KEY_BACKOFF)
        {
            Box::pin(refresh(context, &self.issuer)).await;
            *missed_at = (!is_known()).then(Instant::now);
        }
        Ok(context.settings().map_or(0, |settings| settings.revision))
    }
}

/// Leader task: refreshes every issuer's key set hourly.
pub(super) async fn refresh_key_sets(leadership: Leadership) {
    if leadership.partition() != KEY_SET_PARTITION {
        return;
    }
    let context = &leadership.context;
    let mut delay = RETRY_INTERVAL;
    loop {
        sleep(delay).await;
        delay = REFRESH_INTERVAL;
        let directory = context.user_directory();
        for name in directory.issuers.keys() {
            let _guard = leadership.state.key_misses.lock(context, name).await;
            if !Box::pin(refresh(context, name)).await {
                delay = RETRY_INTERVAL;
            }
        }
    }
}

/// Fetches and stores an issuer's key set, and reports the result. Returns `false` if it failed.
async fn refresh(context: &Context, name: &str) -> bool {
    let directory = context.user_directory();
    let Some(issuer) = directory.issuers.get(name) else {
        return true;
    };
    let hub = context
        .hub
        .name()
        .map(|hub| hub.to_string())
        .unwrap_or_default();
    let stored = match context.fetch_provider(&issuer.settings).await {
        Ok(provider) if provider == issuer.provider => {
            count_refresh(&hub, "unchanged");
            return true;
        }
        Ok(provider) => store(context, name, issuer, &provider).await,
        Err(reason) => Err(reason),
    };
    let operation =
        Operation::new(Category::Administrative, "refreshSigningKeys").with("issuer", name);
    if let Err(reason) = &stored {
        count_refresh(&hub, "failed");
        tracing::warn!(%hub, issuer = name, %reason, "the issuer's signing keys were not refreshed");
        context.record(operation.because(Severity::Warning, reason));
    } else {
        count_refresh(&hub, "changed");
        tracing::info!(%hub, issuer = name, "the issuer's signing keys were updated");
        context.record(operation);
    }
    stored.is_ok()
}

/// Stores `provider`, unless the issuer was replaced or deleted since it was read as `before`.
async fn store(
    context: &Context,
    name: &str,
    before: &Issuer,
    provider: &Provider,
) -> Result<(), String> {
    let hub = context.hub.id();
    let key = DocumentKey::of::<UserDirectory>("");
    let mut meta = context.meta.clone();
    loop {
        let state = meta.borrow_and_update().clone();
        let stored = state.document(hub, &key).cloned();
        let Some(stored) = stored else {
            return Ok(());
        };
        let mut directory = stored
            .read::<UserDirectory>()
            .map_err(|error| error.to_string())?;
        match directory.issuers.get_mut(name) {
            Some(issuer)
                if issuer.settings == before.settings && issuer.provider == before.provider =>
            {
                issuer.provider = provider.clone();
            }
            _ => return Ok(()),
        }
        let bytes = directory.encode_stored();
        let command = MetaCommand::Document {
            hub,
            key: key.clone(),
            bytes: Some(bytes.into()),
            read: Some(stored.etag),
        };
        let outcome = context
            .cluster
            .propose_meta(command)
            .await
            .map_err(|error| error.to_string())?;
        match outcome {
            MetaOutcome::Rejected(MetaRejection::PreconditionFailed) => {}
            MetaOutcome::Rejected(rejection) => {
                let error = context.meta_state().decode_rejection(hub, rejection);
                return Err(error.to_string());
            }
            MetaOutcome::Revised(revision) => {
                await_revision(context, revision).await;
                return Ok(());
            }
            MetaOutcome::Done => return Ok(()),
        }
        if !matches!(timeout(REVISION_TIMEOUT, meta.changed()).await, Ok(Ok(()))) {
            return Err("this node is behind the meta group".to_owned());
        }
    }
}
