//! `/admin/whoami`: the caller's identity and permissions.

use roost_admin::WhoAmI;

use crate::call::Call;
use crate::error::ApiError;
use crate::respond::{self, HandlerResult};

/// Describes the calling policy or user, with its roles and actions, and identifies the hub. Needs no permission. Roost extension.
#[cfg_attr(test, utoipa::path(get, path = "/admin/whoami", operation_id = "whoAmI",
    responses((status = 200, body = WhoAmI))))]
pub(crate) async fn get(call: Call) -> HandlerResult {
    let principal = call.principal.as_ref();
    let principal = principal.ok_or_else(|| ApiError::internal("missing caller identity"))?;
    let permissions = principal.permissions;
    let mut caller = WhoAmI {
        hub: call.edge().hub().to_string(),
        lineage: call.edge().cluster_hub().lineage(),
        site_epoch: Some(call.edge().cluster_hub().site().epoch),
        rights: permissions.to_string(),
        roles: permissions.roles().names(),
        actions: permissions
            .actions()
            .iter()
            .map(|action| action.to_string())
            .collect(),
        customers: principal.customer_rights.action_names(),
        expires_at: principal.expires_at().to_iso(),
        ..WhoAmI::default()
    };
    match principal.user() {
        Some(user) => {
            caller.issuer = Some(user.issuer.clone());
            caller.subject = Some(user.subject.clone());
            caller.name = Some(user.name.clone()).filter(|name| !name.is_empty());
            caller.groups.clone_from(&user.groups);
        }
        None => caller.policy = Some(principal.policy.clone()),
    }
    respond::document(&caller)
}
