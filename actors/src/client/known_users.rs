//! Records the users who sign in.

use std::time::Duration;

use roost_cluster::SpawnBoxed as _;
use roost_model::oidc::{KnownUser, KnownUsers};
use roost_model::{ErrorCode, Precondition};
use tokio::task::JoinHandle;
use tokio::time::{Instant, timeout};

use super::HubClient;
use crate::wire::error::HubError;

/// How long a sign-in waits for its user to be stored.
const STORE_TIMEOUT: Duration = Duration::from_secs(5);

impl HubClient {
    /// Stores the user of a sign-in, and waits for a few seconds until all nodes have it. The user stays unknown if the
    /// cluster is not the hub's primary site, has no quorum, or receives too many new users.
    pub async fn remember_sign_in(&self, mut user: KnownUser) {
        let directory = self.user_directory();
        let stored = directory
            .known_users()
            .iter()
            .find(|old| old.subject == user.subject && old.issuer_url == user.issuer_url);
        if let Some(old) = stored {
            // The caller chooses the tokens, and must not be able to dissolve a pair or to cause a write at will.
            if user.id_token_subject.is_none() {
                user.id_token_subject.clone_from(&old.id_token_subject);
            }
            let is_rename = old.id_token_subject == user.id_token_subject
                && old.names.len() >= user.names.len();
            if *old == user || (is_rename && !self.context.oidc.admit_rename(Instant::now())) {
                return;
            }
        }
        if let Some(task) = self.spawn_store(user, true) {
            let _ = timeout(STORE_TIMEOUT, task).await;
        }
    }

    /// Stores the user of a single token in the background, if the subject is new and there is room.
    pub fn remember_user(&self, user: KnownUser) {
        if is_addition(self.user_directory().known_users(), &user) {
            self.spawn_store(user, false);
        }
    }

    fn spawn_store(&self, user: KnownUser, may_replace: bool) -> Option<JoinHandle<()>> {
        if !self.context.hub.site_role().is_primary()
            || !self.context.oidc.admit_user_write(Instant::now())
        {
            return None;
        }
        let hub = self.clone();
        Some(self.context.runtime.spawn_boxed(async move {
            let update = hub.update_document::<KnownUsers>("", Precondition::None, |before| {
                // An error keeps the unchanged list from being proposed.
                let unchanged = |reason: &str| HubError::new(ErrorCode::GenericConflict, reason);
                let known = before.unwrap_or_default();
                let is_stored = known.iter().any(|old| *old == user);
                if is_stored || !(may_replace || is_addition(&known, &user)) {
                    return Err(unchanged("the user is known, or the list is full"));
                }
                let directory = hub.user_directory();
                let after = known.with(user.clone(), |old| directory.depends_on(old));
                after.map(Some).ok_or_else(|| unchanged("the list is full"))
            });
            if let Err(error) = update.await {
                tracing::debug!(%error, "a user who signed in may not have been stored");
            }
        }))
    }
}

fn is_addition(known: &KnownUsers, user: &KnownUser) -> bool {
    !known.has_subject(&user.issuer_url, &user.subject) && known.has_room_for(user)
}
