//! Routes a request, selects its hub, authorizes the caller and runs the handler.

use actix_web::http::{Method, header};
use actix_web::{HttpMessage, HttpRequest, web};
use roost_actors::auth::AuthError;
use roost_edge::{ClientKind, Credential, Edge, Principal, Protocol, Refusal};
use roost_model::{Actions, DeviceId, ErrorCode, Identity, ModuleId, Permissions, SasToken};

use crate::audit::{self, PendingRecord, Record};
use crate::call::Call;
use crate::error::ApiError;
use crate::feed::RequestTimer;
use crate::observe::{RouteLabel, mask_tokens};
use crate::params::Params;
use crate::query::Query;
use crate::respond::HandlerResult;
use crate::route::{Access, Route};
use crate::router::{self, Match};
use crate::state::Shared;
use crate::transport::connection;
use crate::{certificate, files, filter, headers, respond};

/// Handles every request: finds its route, authorizes the caller and runs the handler.
pub(crate) async fn dispatch(request: HttpRequest, payload: web::Payload) -> HandlerResult {
    let found = router::find(&method(&request), path(&request))?;
    let route = found.route;
    RouteLabel::set(&request, route.template);
    if route.audited_action(false).is_some() {
        audit::check_capacity().map_err(|error| to_client_format(route, error))?;
    }
    let change = begin_audit(&request, &found);
    let timer = RequestTimer::begin(&request, &found);
    let outcome = serve(request, payload, found).await;
    let outcome = outcome.map_err(|error| to_client_format(route, error));
    if let Some(timer) = timer {
        timer.complete(&outcome);
    }
    if let Some(change) = change {
        change.complete(&outcome);
    }
    outcome
}

/// Begins the audit record, if the route is audited.
pub(crate) fn begin_audit(request: &HttpRequest, found: &Match) -> Option<PendingRecord> {
    let is_update = request.headers().contains_key(header::IF_MATCH);
    let action = found.route.audited_action(is_update)?;
    let pending = Record::begin_action(request, action, &mask_tokens(&found.params.joined()));
    if found.route.access == Access::Operator {
        Record::mark_operator_route(request);
    }
    Some(pending)
}

/// Converts an error to the format that the route's clients expect.
fn to_client_format(route: &Route, error: ApiError) -> ApiError {
    match route.access {
        Access::File(_) => error.for_blob_client(None),
        Access::Registration => error.for_provisioning_client(),
        _ if route.has_provisioning_errors() => error.for_enrollment_client(),
        _ => error,
    }
}

async fn serve(request: HttpRequest, payload: web::Payload, found: Match) -> HandlerResult {
    let shared = request
        .app_data::<web::Data<Shared>>()
        .cloned()
        .ok_or_else(|| ApiError::internal("the application was built without its state"))?;
    let is_link =
        found.route.access.is_for_files() && files::link_token(&request, &found.params).is_some();
    let has_own_token = is_link || has_upload_token(&request, found.route.access);
    let is_device = has_own_token || found.route.access.is_for_devices();
    if is_device && connection::is_spare() {
        shared.state.edge.files().count_rejection("https");
        return respond::node_is_full();
    }
    let edge = select_hub(&request, found.route.access, &shared.state.edge)?;
    let edge = edge.for_peer(filter::address(&request));
    if let Some(kind) = client_kind(&request, found.route.access, has_own_token) {
        filter::check(&request, &edge, kind)?;
    }
    let token = request.headers().get(header::AUTHORIZATION).cloned();
    let token = token.filter(|_| {
        !matches!(
            found.route.access,
            Access::Operator | Access::Tunnel | Access::Registration
        )
    });
    let explain = |error| explain_expiry(error, token.as_ref(), &edge);
    let mut principal = None;
    if !has_own_token {
        principal = guard(&request, &found, &edge).await.map_err(explain)?;
        Record::set_caller(&request, principal.as_ref(), found.params.get("id"));
    }
    let query = query(&request, found.route)?;
    let handler = found.route.handler;
    let device = (found.route.access == Access::Device).then(|| identity(&found.params));
    let mut call = Call::new(
        request,
        payload,
        found.params,
        query,
        principal,
        edge.clone(),
        shared,
    );
    if let Some(class) = found.route.class() {
        crate::throttle::admit(
            &call,
            class,
            (found.route.method.as_str(), found.route.template),
        )?;
    }
    call.unknown_fields = found.route.unknown_fields();
    call.size = found.route.bounds().map(|bounds| bounds.size);
    let outcome = handler(call).await.map_err(explain);
    if let (Some(Some(device)), Err(error)) = (device, &outcome)
        && let Some(code) = ErrorCode::from_number(error.code().number)
    {
        edge.name_refusal(&device, code, &error.tracking().id());
    }
    outcome
}

/// Returns the client kind for the IP filter, or `None` if the route selects its hub later and applies the IP filter
/// then.
fn client_kind(request: &HttpRequest, access: Access, has_own_token: bool) -> Option<ClientKind> {
    match access {
        Access::Operator | Access::Tunnel | Access::Registration => None,
        Access::Device | Access::Gateway => Some(ClientKind::Device),
        _ if has_own_token => Some(ClientKind::Device),
        _ if access.is_for_module_owners()
            && is_device_credential(request, authorization(request)) =>
        {
            Some(ClientKind::Device)
        }
        _ => Some(ClientKind::Service),
    }
}

/// Adds the expiry time to the error for an expired token. The time is read from the token itself, so it reveals
/// nothing.
fn explain_expiry(error: ApiError, token: Option<&header::HeaderValue>, edge: &Edge) -> ApiError {
    if error.code().number == ErrorCode::IotHubUnauthorized.number()
        && let Some(token) = token.and_then(|token| SasToken::parse(token.to_str().ok()?).ok())
        && token.is_expired(edge.now().saturating_sub(edge.token_clock_skew()))
    {
        let text = format!(
            "the credentials were not accepted: the token expired at {}. \
             The setting access.token_clock_skew_seconds allows for slow clocks",
            token.expires_at()
        );
        return ApiError::new(error.code(), text).because(error);
    }
    error
}

/// Returns the edge of the hub that the request addresses, and stores it in the request for logging.
fn select_hub(request: &HttpRequest, access: Access, node: &Edge) -> Result<Edge, ApiError> {
    if matches!(
        access,
        Access::Operator | Access::Tunnel | Access::Registration
    ) {
        return Ok(node.clone());
    }
    let host = headers::host(request);
    // The dashboard passes on the hub of its session.
    let signed_in = request.extensions().get::<Edge>().cloned();
    let edge = match signed_in.map_or_else(|| node.for_request(&host, authorization(request)), Ok) {
        // Let the hub named by `Host` refuse the device, so that it counts the refusal and records the cause.
        Err(refusal)
            if access == Access::Device && refusal.code() == ErrorCode::IotHubUnauthorized =>
        {
            node.named(&host)?
        }
        Err(refusal) if access == Access::Device => {
            Edge::count_unknown_hub(Protocol::Https, &refusal);
            return Err(refusal.into());
        }
        selected => selected?,
    };
    Record::set_hub(request, edge.hub_label());
    request.extensions_mut().insert(edge.clone());
    Ok(edge)
}

/// Returns whether the request's credential is the token of an upload.
fn has_upload_token(request: &HttpRequest, access: Access) -> bool {
    let has_token = |query: Query| !matches!(query.get("sig"), Ok(None));
    access.is_for_files() && Query::parse(request.query_string()).is_ok_and(has_token)
}

fn authorization(request: &HttpRequest) -> Option<&str> {
    request.headers().get(header::AUTHORIZATION)?.to_str().ok()
}

/// Returns the device or module in the path of a device's route.
fn identity(params: &Params) -> Option<Identity> {
    let device = DeviceId::parse(params.get("id")).ok()?;
    Some(match params.get("mid") {
        "" => Identity::device(device),
        module => Identity::module(device, ModuleId::parse(module).ok()?),
    })
}

/// Returns the effective method. Java's HTTP client lacks PATCH, so that SDK sends a POST with an override header.
fn method(request: &HttpRequest) -> Method {
    let value = request.headers().get("x-http-method-override");
    let is_patch = value.is_some_and(|value| value.as_bytes().eq_ignore_ascii_case(b"PATCH"));
    match request.method() {
        &Method::POST if is_patch => Method::PATCH,
        method => method.clone(),
    }
}

/// Returns the effective path. The provisioning SDKs of C# and Java, and plain MQTT clients, open their WebSocket at
/// `/` or `/mqtt`.
fn path(request: &HttpRequest) -> &str {
    let upgrade = request.headers().get(header::UPGRADE);
    let is_web_socket = upgrade.is_some_and(|to| to.as_bytes().eq_ignore_ascii_case(b"websocket"));
    match request.uri().path() {
        "/" | "/mqtt" | "/mqtt/" if is_web_socket => "/$iothub/websocket",
        path => path,
    }
}

/// Parses the query. IoT Hub ignores unknown parameters, and clients of its routes rely on that. Roost extensions
/// reject them, because a misspelt one would change the meaning of the request.
fn query(request: &HttpRequest, route: &Route) -> Result<Query, ApiError> {
    if route.access == Access::Tunnel {
        // The query that SDKs send here is meant for proxies.
        return Ok(Query::default());
    }
    let query = Query::parse(request.query_string())?;
    if route.is_extension() {
        query.only(route.query)?;
    } else if !route.method.is_safe() {
        query.check_safety_flags(route.query)?;
    }
    Ok(query)
}

/// Checks that the caller may perform the action that the route requires. A device that manages its own modules
/// is authenticated by its device credential instead.
async fn guard(
    request: &HttpRequest,
    found: &Match,
    edge: &Edge,
) -> Result<Option<Principal>, ApiError> {
    if matches!(found.route.access, Access::Device | Access::Gateway) {
        check_token_endpoint(request, found, edge)?;
    }
    if found.route.access == Access::Gateway {
        return authorize_gateway(request, found, edge).await.map(|()| None);
    }
    let Some(needed) = found.route.access.actions() else {
        return Ok(None);
    };
    let authorization = authorization(request);
    if found.route.access.is_for_module_owners() && is_device_credential(request, authorization) {
        check_token_endpoint(request, found, edge)?;
        authorize_module_owner(request, found, edge).await?;
        return Ok(None);
    }
    let resource = router::resource(found.route.template, &found.params);
    let signed_in = request.extensions().get::<Principal>().cloned();
    let principal = match (found.route.access, signed_in) {
        (Access::Operator, _) => {
            return Ok(Some(edge.authorize_operator(
                authorization,
                &resource,
                Permissions::ALL,
            )?));
        }
        (_, Some(principal)) => principal,
        (_, None) => {
            if let Some(loading) = authorization.and_then(|token| edge.load_signing_key(token)) {
                loading.await?;
            }
            edge.authorize_actions(authorization, &resource, Actions::NONE)?
        }
    };
    // Record the caller first, so that the audit log names it even if permission is denied.
    Record::set_caller(request, Some(&principal), "");
    Ok(Some(principal.require(needed)?))
}

/// Refuses a token that is limited to another endpoint of a device or module. All other checks are made by the leader
/// of the identity's partition.
fn check_token_endpoint(request: &HttpRequest, found: &Match, edge: &Edge) -> Result<(), ApiError> {
    let resource = router::resource(found.route.template, &found.params);
    let token = authorization(request).and_then(|token| SasToken::parse(token).ok());
    if token.is_none_or(|token| token.allows_endpoint_of(&resource)) {
        return Ok(());
    }
    let refusal = Refusal::from(AuthError::OtherResource);
    if let Some(identity) = identity(&found.params) {
        edge.note_claim(&identity, &refusal);
        certificate::record_refusal(request, edge, &identity, &refusal);
    }
    Err(refusal.into())
}

/// Returns whether a credential is a device's own: a certificate, or a token that names no policy.
fn is_device_credential(request: &HttpRequest, authorization: Option<&str>) -> bool {
    match authorization.filter(|token| !token.trim().is_empty()) {
        Some(token) => SasToken::parse(token).is_ok_and(|token| token.policy().is_none()),
        None => certificate::client_chain(request).is_some(),
    }
}

async fn authorize_module_owner(
    request: &HttpRequest,
    found: &Match,
    edge: &Edge,
) -> Result<(), ApiError> {
    let device = DeviceId::parse(found.params.get("id"));
    let device = device.map_err(|error| ApiError::invalid(error.to_string()))?;
    let credential = certificate::credential(request)?;
    let verified = edge.client().verify_module_owner(&device, credential);
    verified.await.map_err(|error| match error.code() {
        // Return the same error for both, so that a wrong credential cannot probe for device ids.
        ErrorCode::IotHubUnauthorized | ErrorCode::DeviceNotFound => {
            let text = "the credentials were not accepted";
            ApiError::new(ErrorCode::IotHubUnauthorized, text).because(error)
        }
        _ => error.into(),
    })
}

/// Checks the token of a gateway's `$edgeHub`. A policy's token is not accepted: DeviceConnect does not permit reading
/// keys.
async fn authorize_gateway(
    request: &HttpRequest,
    found: &Match,
    edge: &Edge,
) -> Result<(), ApiError> {
    let refused = || {
        ApiError::new(
            ErrorCode::IotHubUnauthorized,
            "the credentials were not accepted",
        )
    };
    let token = authorization(request).filter(|token| is_device_credential(request, Some(token)));
    let token = token.ok_or_else(|| refused().because("the request has no token of $edgeHub"))?;
    let device = DeviceId::parse(found.params.get("id"));
    let device = device.map_err(|error| ApiError::invalid(error.to_string()))?;
    let module = ModuleId::parse("$edgeHub").map_err(ApiError::internal)?;
    let host = edge.hub();
    let credential = Credential::Sas(token.to_owned());
    let gateway = Identity::module(device, module);
    edge.admit(gateway.clone(), host.as_str(), credential)
        .await
        .inspect_err(|refusal| certificate::record_refusal(request, edge, &gateway, refusal))
        .map_err(|refusal| match refusal.code().http_status() {
            404 => refused().because(refusal),
            _ => refusal.into(),
        })
}

#[cfg(test)]
mod tests {
    use actix_web::http::Method;
    use actix_web::test::TestRequest;

    use super::{method, query};
    use crate::error::ApiError;
    use crate::router;

    fn read(uri: &str) -> Result<(), ApiError> {
        let request = TestRequest::with_uri(uri).to_http_request();
        let found = router::find(&Method::GET, request.uri().path()).unwrap();
        query(&request, found.route).map(drop)
    }

    #[test]
    fn method_override_only_turns_post_into_patch() {
        let effective = |sent: Method, header: &str| {
            let request = TestRequest::default().method(sent);
            let request = request.insert_header(("X-HTTP-Method-Override", header));
            method(&request.to_http_request())
        };
        assert_eq!(effective(Method::POST, "PATCH"), Method::PATCH);
        assert_eq!(effective(Method::POST, "DELETE"), Method::POST);
        assert_eq!(effective(Method::GET, "PATCH"), Method::GET);
    }

    #[test]
    fn a_misspelt_parameter_is_refused_where_iot_hub_has_no_such_route() {
        for uri in [
            "/devices?tpo=5",
            "/twins/d?deep=true&api-version=2021-04-12",
            "/devices/d/messages/devicebound?iothub-x=1",
            "/devices?top=5&api-version=2021-04-12",
            "/devices/?API-Version=x&&Top=5",
            "/statistics/devices?api-version=1999",
            "/$iothub/websocket?iothub-no-client-cert=true",
        ] {
            read(uri).unwrap();
        }
        for (uri, unknown) in [
            ("/admin/cluster?node=1", "node"),
            ("/devices/d/connection?since=1", "since"),
            ("/messages/events/partitions/0?form=earliest", "form"),
        ] {
            let error = read(uri).unwrap_err();
            assert_eq!(error.code().number, 400_004, "{uri}");
            assert!(error.to_string().contains(unknown), "{error}");
        }
    }
}
