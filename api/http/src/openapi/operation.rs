//! Adds to an operation what its row in the route table implies, so that the handler's annotation need not repeat it.
//!
//! | the annotation omits | which comes from |
//! |---|---|
//! | the tag and the security requirements | the row's [`Access`] |
//! | path parameters | [`path_parameter`], unless the annotation describes them |
//! | the responses 400 and 401 | every route has them, except that a tunnel has 401 only if it lists it |
//! | the body of an error response | the row's [`Access`]; a body in the annotation is a second possible one |
//! | the description of a response | its status phrase |
//!
//! An annotation with `extensions(("x-variant-of" = json!("updateTwin")))` also takes that operation's request body,
//! query and header parameters, and the responses that it does not list itself.

use actix_web::http::StatusCode;
use roost_model::{Action, Permissions};
use utoipa::ToSchema as _;
use utoipa::openapi::path::{Operation, Parameter, ParameterIn};
use utoipa::openapi::schema::AnyOfBuilder;
use utoipa::openapi::{Content, Ref, RefOr, Response, Schema};

use super::{path_parameter, security};
use crate::error::{ErrorBody, ProvisioningErrorBody};
use crate::route::{Access, Route};

const JSON: &str = "application/json";

/// Completes the operation of `route`. `annotated` has all operations as their annotations define them.
pub(super) fn complete(route: &Route, operation: &mut Operation, annotated: &[Operation]) {
    inherit(operation, annotated);
    operation.tags = Some(vec![tag(route).to_owned()]);
    operation.security = Some(security::requirements(route));
    add_path_parameters(route, operation);
    let responses = &mut operation.responses.responses;
    let empty = || RefOr::T(Response::default());
    responses.entry("400".to_owned()).or_insert_with(empty);
    if route.access != Access::Tunnel {
        responses.entry("401".to_owned()).or_insert_with(empty);
    }
    for (status, response) in responses {
        if let RefOr::T(response) = response {
            complete_response(route, status.parse().unwrap(), response);
        }
    }
}

/// Resolves `x-variant-of`, which is not published.
fn inherit(variant: &mut Operation, annotated: &[Operation]) {
    let Some(extensions) = variant.extensions.take() else {
        return;
    };
    let id = extensions["x-variant-of"].as_str();
    let base = annotated
        .iter()
        .find(|base| base.operation_id.as_deref() == id)
        .unwrap_or_else(|| panic!("x-variant-of names the unknown operation {id:?}"));
    variant.request_body.clone_from(&base.request_body);
    let parameters = base.parameters.iter().flatten();
    let inherited = parameters.filter(|parameter| path_name(parameter).is_none());
    let own = variant.parameters.get_or_insert_default();
    own.extend(inherited.cloned());
    let mut responses = base.responses.responses.clone();
    responses.append(&mut variant.responses.responses);
    variant.responses.responses = responses;
}

fn tag(route: &Route) -> &'static str {
    let for_action = |action: Action| match action.rights() {
        Permissions::SERVICE_CONNECT if route.template.starts_with("/messages/events") => "events",
        Permissions::SERVICE_CONNECT => "service",
        Permissions::ALL => "admin",
        _ => "registry",
    };
    match route.access {
        Access::Service(action) | Access::Modules(action) => for_action(action),
        Access::Authenticated | Access::Public | Access::Operator => "admin",
        Access::Device
        | Access::Gateway
        | Access::File(_)
        | Access::Tunnel
        | Access::Registration
        | Access::Est => "device",
    }
}

/// Lists the path parameters first, in the order of the path.
fn add_path_parameters(route: &Route, operation: &mut Operation) {
    let mut own = operation.parameters.take().unwrap_or_default();
    let mut parameters = Vec::new();
    for common in path_parameter::of(route) {
        let name = Some(common.name.as_str());
        parameters.push(match own.iter().position(|own| path_name(own) == name) {
            Some(index) => own.remove(index),
            None => RefOr::T(common),
        });
    }
    parameters.append(&mut own);
    operation.parameters = (!parameters.is_empty()).then_some(parameters);
}

/// Returns the name of a path parameter, or `None` for any other parameter.
fn path_name(parameter: &RefOr<Parameter>) -> Option<&str> {
    match parameter {
        RefOr::T(parameter) if parameter.parameter_in == ParameterIn::Path => Some(&parameter.name),
        _ => None,
    }
}

fn complete_response(route: &Route, status: StatusCode, response: &mut Response) {
    if response.description.is_empty() {
        let phrase = status.canonical_reason().unwrap_or("Response");
        phrase.clone_into(&mut response.description);
    }
    if status < StatusCode::BAD_REQUEST {
        return;
    }
    let error: RefOr<Schema> = match route.access {
        // The blob API's errors are XML, and those of EST are plain text.
        Access::File(_) | Access::Est => return,
        Access::Registration => Ref::from_schema_name(ProvisioningErrorBody::name()).into(),
        _ => Ref::from_schema_name(ErrorBody::name()).into(),
    };
    let own = match response.content.get(JSON) {
        Some(RefOr::T(content)) => content.schema.clone().filter(|own| *own != error),
        _ => None,
    };
    // Not `oneOf`: a handler's own error body may also have the fields of the common one.
    let schema: RefOr<Schema> = match own {
        Some(own) => AnyOfBuilder::new().item(own).item(error).into(),
        None => error,
    };
    let content = RefOr::T(Content::new(Some(schema)));
    response.content.insert(JSON.to_owned(), content);
}
