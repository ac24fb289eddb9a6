//! The security schemes, and those that each route accepts.

use roost_model::Action;
use utoipa::Modify;
use utoipa::openapi::security::{
    ApiKey, ApiKeyValue, Http, HttpAuthScheme, SecurityRequirement, SecurityScheme,
};

use crate::route::{Access, Route};

/// Adds the security schemes.
pub(super) struct Security;

impl Modify for Security {
    fn modify(&self, document: &mut utoipa::openapi::OpenApi) {
        let key = ApiKeyValue::with_description(
            "Authorization",
            "SharedAccessSignature sr=<resource>&sig=<signature>&se=<expiry>[&skn=<policy>]",
        );
        let components = document.components.get_or_insert_default();
        components.add_security_scheme(
            "SharedAccessSignature",
            SecurityScheme::ApiKey(ApiKey::Header(key)),
        );
        let key = ApiKeyValue::with_description(
            "Authorization",
            "A shared access signature with skn=clusteroperator, signed with the cluster key. Once that key \
             exists, operations that name this scheme accept no other",
        );
        components.add_security_scheme("ClusterKey", SecurityScheme::ApiKey(ApiKey::Header(key)));
        let key =
            ApiKeyValue::with_description("sig", "From `sasToken` of POST /devices/{id}/files");
        components.add_security_scheme("UploadToken", SecurityScheme::ApiKey(ApiKey::Query(key)));
        let key = ApiKeyValue::with_description(
            "Authorization",
            "`Bearer <JWT>` of a user, or the signature of a policy, with a role that has the listed action",
        );
        components.add_security_scheme("Role", SecurityScheme::ApiKey(ApiKey::Header(key)));
        let key = ApiKeyValue::with_description(
            "Authorization",
            "Like `Role`, with a role that is limited to customers. The operation then covers only their devices",
        );
        components.add_security_scheme("CustomerRole", SecurityScheme::ApiKey(ApiKey::Header(key)));
        components.add_security_scheme(
            "EnrollmentKey",
            SecurityScheme::Http(Http::new(HttpAuthScheme::Basic)),
        );
        let description =
            "A device's certificate, which must match the identity's authentication settings";
        components.add_security_scheme(
            "ClientCertificate",
            SecurityScheme::MutualTls {
                description: Some(description.to_owned()),
                deprecated: None,
                extensions: None,
            },
        );
    }
}

/// Returns the permissions of a route as roles beside the scheme (OpenAPI 3.1, "Security Requirement Object"), so that
/// the document's diff shows when they change.
pub(super) fn requirements(route: &Route) -> Vec<SecurityRequirement> {
    if route.access == Access::Est && route.method.is_safe() {
        return for_access(Access::Public);
    }
    let other = route
        .other_right()
        .map(|right| SecurityRequirement::new("SharedAccessSignature", [right.to_string()]));
    let actions = route
        .access
        .actions()
        .unwrap_or_default()
        .iter()
        .map(Action::name);
    let limited = route
        .reach()
        .map(|_| SecurityRequirement::new("CustomerRole", actions));
    for_access(route.access)
        .into_iter()
        .chain(other)
        .chain(limited)
        .collect()
}

fn for_access(access: Access) -> Vec<SecurityRequirement> {
    let signature =
        |roles: &[&str]| SecurityRequirement::new("SharedAccessSignature", roles.iter().copied());
    let device = || {
        let certificate = SecurityRequirement::new("ClientCertificate", [""; 0]);
        vec![signature(&["DeviceConnect"]), certificate]
    };
    let owner = || {
        signature(&[
            "RegistryRead",
            "RegistryWrite",
            "ServiceConnect",
            "DeviceConnect",
        ])
    };
    let service = |action: Action| {
        let rights = match action.rights() {
            roost_model::Permissions::ALL => owner(),
            roost_model::Permissions::REGISTRY_WRITE => signature(&["RegistryWrite"]),
            right => signature(&[right.to_string().as_str()]),
        };
        vec![rights, SecurityRequirement::new("Role", [action.name()])]
    };
    match access {
        Access::Service(action) => service(action),
        // A device may also manage its own modules.
        Access::Modules(action) => [service(action), device()].concat(),
        Access::Authenticated => vec![signature(&[]), SecurityRequirement::new("Role", [""; 0])],
        // The owner policy is accepted only until there is a cluster key.
        Access::Operator => vec![owner(), SecurityRequirement::new("ClusterKey", [""; 0])],
        Access::Device | Access::Registration => device(),
        Access::Est => vec![
            SecurityRequirement::new("EnrollmentKey", [""; 0]),
            SecurityRequirement::new("ClientCertificate", [""; 0]),
        ],
        Access::Gateway => vec![signature(&["DeviceConnect"])],
        Access::File(action) => [
            service(action),
            vec![SecurityRequirement::new("UploadToken", [""; 0])],
        ]
        .concat(),
        Access::Tunnel | Access::Public => vec![SecurityRequirement::default()],
    }
}
