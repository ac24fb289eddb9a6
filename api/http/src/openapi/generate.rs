//! Generates `docs/openapi.json` from the handlers and the route table.

use roost_admin::issuance::EnrollmentIssuer;
use utoipa::openapi::path::Operation;
use utoipa::openapi::{RefOr, Schema};
use utoipa::{Modify, OpenApi, PartialSchema as _};

use super::operation;
use super::security::Security;
use crate::error::{ErrorBody, ProvisioningErrorBody};
use crate::route::{self, Route};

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
    components(schemas(ErrorBody, ProvisioningErrorBody, EnrollmentIssuer)),
    modifiers(&Paths, &Security),
)]
struct Document;

/// Adds the operations of the route table.
struct Paths;

impl Modify for Paths {
    fn modify(&self, document: &mut utoipa::openapi::OpenApi) {
        for operations in route::operations() {
            document.merge(operations);
        }
        add_issuer_fields(document);
        let annotated = route::all().map(|route| operation_of(document, route).clone());
        let annotated = Vec::from_iter(annotated);
        for route in route::all() {
            operation::complete(route, operation_of(document, route), &annotated);
        }
    }
}

/// Adds the fields of an enrollment that have a Rust type of their own.
fn add_issuer_fields(document: &mut utoipa::openapi::OpenApi) {
    let schemas = &mut document.components.get_or_insert_default().schemas;
    if let Some(RefOr::T(Schema::Object(enrollment))) = schemas.get_mut("Enrollment")
        && let RefOr::T(Schema::Object(issuer)) = EnrollmentIssuer::schema()
    {
        enrollment.properties.extend(issuer.properties);
    }
}

fn operation_of<'a>(
    document: &'a mut utoipa::openapi::OpenApi,
    route: &Route,
) -> &'a mut Operation {
    let item = document.paths.paths.get_mut(route.template);
    let operation = item.and_then(|item| match route.method.as_str() {
        "GET" => item.get.as_mut(),
        "HEAD" => item.head.as_mut(),
        "PUT" => item.put.as_mut(),
        "POST" => item.post.as_mut(),
        "PATCH" => item.patch.as_mut(),
        _ => item.delete.as_mut(),
    });
    operation.unwrap_or_else(|| panic!("no annotation has the method and path of {route:?}"))
}
