//! `/admin/users`: the people and back ends that have signed in.

use roost_admin::oidc::KnownUser;

use crate::call::Call;
use crate::respond::{self, HandlerResult};

/// Lists the subjects and names of the users who have presented a valid token. The hub remembers a few thousand.
/// Roost extension.
#[cfg_attr(test, utoipa::path(get, path = "/admin/users", operation_id = "listKnownUsers",
    responses((status = 200, body = Vec<KnownUser>))))]
pub(crate) async fn list(call: Call) -> HandlerResult {
    let directory = call.hub().user_directory();
    let mut documents = Vec::new();
    for (name, issuer) in &directory.issuers {
        let users = directory.known_users().iter();
        for user in users.filter(|user| user.issuer_url == issuer.settings.url) {
            let document = KnownUser {
                issuer: name.clone(),
                subject: user.subject.clone(),
                id_token_subject: user.id_token_subject.clone(),
                names: user.names.clone(),
            };
            documents.push(document);
        }
    }
    respond::document(&documents)
}
