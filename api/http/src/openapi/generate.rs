//! Generates `docs/openapi.json` from the handlers and the route table.

use actix_web::http::StatusCode;
use roost_model::Action;
use utoipa::openapi::RefOr;
use utoipa::openapi::security::{ApiKey, ApiKeyValue, SecurityRequirement, SecurityScheme};
use utoipa::{Modify, OpenApi};

use crate::route::{self, Access};

/// Returns the document as formatted JSON. The output is deterministic.
pub(super) fn generate() -> String {
    let mut text = Document::openapi().to_pretty_json().unwrap_or_default();
    text.push('\n');
    text
}

#[derive(OpenApi)]
#[openapi(
    info(
        title = "Roost",
        description = "The HTTPS side of a Roost hub. Paths under `/devices`, `/twins` and \
            `/statistics` and the WebSocket are those of Azure IoT Hub, whose SDKs use them. Paths \
            under `/messages/events` and `/admin`, and those that end in `/connection`, are Roost \
            extensions, which IoT Hub does not have. A trailing slash is ignored; the query \
            parameter `api-version` is accepted everywhere and ignored. IoT Hub's operations \
            ignore unknown query parameters, and Roost extensions refuse them. The roles beside \
            SharedAccessSignature are the permissions that \
            the policy behind a token must have; a device's own token has DeviceConnect for itself.",
        license(name = "Apache-2.0", identifier = "Apache-2.0"),
    ),
    tags(
        (name = "registry", description = "The identity registry: RegistryRead or RegistryWrite"),
        (name = "service", description = "Back-end operations on devices: ServiceConnect"),
        (name = "device", description = "Operations that a device calls with its own credential"),
        (name = "events", description = "Roost extension. The event stream for back ends \
            without AMQP: ServiceConnect"),
        (name = "admin", description = "Roost extension. Managing a hub needs every permission, \
            as the policy iothubowner has. Managing the cluster needs the cluster key"),
    ),
    modifiers(&Paths, &Security, &Permissions, &Descriptions),
)]
struct Document;

/// Adds the operations of the route table, which the later modifiers complete.
struct Paths;

impl Modify for Paths {
    fn modify(&self, document: &mut utoipa::openapi::OpenApi) {
        for operations in route::operations() {
            document.merge(operations);
        }
    }
}

struct Security;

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

/// Adds the permissions of the route table as roles beside the scheme (OpenAPI 3.1, "Security Requirement Object"),
/// so that the document's diff shows when a route's permissions change.
struct Permissions;

impl Modify for Permissions {
    fn modify(&self, document: &mut utoipa::openapi::OpenApi) {
        for route in route::all() {
            let Some(item) = document.paths.paths.get_mut(route.template) else {
                continue;
            };
            let operation = match route.method.as_str() {
                "GET" => &mut item.get,
                "HEAD" => &mut item.head,
                "PUT" => &mut item.put,
                "POST" => &mut item.post,
                "PATCH" => &mut item.patch,
                _ => &mut item.delete,
            };
            if let Some(operation) = operation {
                let mut security = requirements(route.access);
                security.extend(route.other_right().map(|right| {
                    SecurityRequirement::new("SharedAccessSignature", [right.to_string()])
                }));
                operation.security = Some(security);
            }
        }
    }
}

fn requirements(access: Access) -> Vec<SecurityRequirement> {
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
        Access::Gateway => vec![signature(&["DeviceConnect"])],
        Access::File(action) => [
            service(action),
            vec![SecurityRequirement::new("UploadToken", [""; 0])],
        ]
        .concat(),
        Access::Tunnel | Access::Public => vec![SecurityRequirement::default()],
    }
}

/// Fills empty response descriptions with the status phrase, because OpenAPI requires one.
struct Descriptions;

impl Modify for Descriptions {
    fn modify(&self, document: &mut utoipa::openapi::OpenApi) {
        let items = document.paths.paths.values_mut();
        let operations = items.flat_map(|item| {
            [
                &mut item.get,
                &mut item.head,
                &mut item.put,
                &mut item.post,
                &mut item.patch,
                &mut item.delete,
            ]
            .into_iter()
            .flatten()
        });
        for (status, response) in operations.flat_map(|entry| &mut entry.responses.responses) {
            if let RefOr::T(response) = response
                && response.description.is_empty()
            {
                let status = StatusCode::from_bytes(status.as_bytes()).ok();
                let phrase = status.and_then(|status| status.canonical_reason());
                phrase
                    .unwrap_or("Response")
                    .clone_into(&mut response.description);
            }
        }
    }
}
