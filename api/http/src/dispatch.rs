//! Routes a request, selects its hub, authorizes the caller and runs the handler.

mod customers;
mod expiry;
mod guard;
mod site;

use actix_web::http::{Method, header};
use actix_web::{HttpMessage, HttpRequest, web};
use roost_edge::client_exceptions::http::{EST_HEADERS, HttpClient};
use roost_edge::{ClientKind, Edge, Protocol};
use roost_model::{DeviceId, ErrorCode, Identity};

use crate::audit::{self, PendingRecord, Record};
use crate::call::{Call, ServedWhileDemoted};
use crate::error::ApiError;
use crate::feed::RequestTimer;
use crate::observe::{RouteLabel, mask_tokens};
use crate::query::Query;
use crate::respond::HandlerResult;
use crate::route::{Access, Route};
use crate::router::{self, Match};
use crate::state::Shared;
use crate::throttle::{self, Admitted};
use crate::transport::{HeaderCase, connection};
use crate::{files, filter, headers, respond};
use expiry::PresentedToken;
use guard::{authorization, device_check, guard, identity, is_module_owner, revalidate_device};

/// Handles every request: finds its route, authorizes the caller and runs the handler.
pub(crate) async fn dispatch(request: HttpRequest, payload: web::Payload) -> HandlerResult {
    let found = router::find(&method(&request), path(&request))?;
    let route = found.route;
    RouteLabel::set(&request, route.template);
    if route.audited_action(false).is_some() {
        audit::check_capacity().map_err(|error| to_client_format(&request, route, error))?;
    }
    let change = begin_audit(&request, &found);
    let timer = RequestTimer::begin(&request, &found);
    let outcome = serve(request.clone(), payload, found).await;
    let outcome = outcome.map_err(|error| to_client_format(&request, route, error));
    if route.access == Access::Est {
        HeaderCase::set(&request, EST_HEADERS.map(str::to_owned).to_vec());
    }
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
fn to_client_format(request: &HttpRequest, route: &Route, error: ApiError) -> ApiError {
    match route.access {
        Access::File(_) => error.for_blob_client(None),
        Access::Est => error.for_est_client(),
        Access::Registration => error.for_provisioning_client(),
        _ if route.has_provisioning_errors() => error.for_enrollment_client(),
        Access::Device | Access::Gateway => error.for_device(),
        access if is_module_owner(request, access) => {
            let error = error.for_device();
            let query = Query::parse(request.query_string()).unwrap_or_default();
            let client = HttpClient::of_module_owner(query.get("api-version").ok().flatten());
            let status = client.status_for(error.code().status().as_u16());
            error.with_status(status)
        }
        _ if route.is_direct_method()
            && headers::back_end(request.headers()).needs_nested_method_errors() =>
        {
            error.with_nested_message()
        }
        _ => error,
    }
}

async fn serve(request: HttpRequest, payload: web::Payload, found: Match) -> HandlerResult {
    let shared = request
        .app_data::<web::Data<Shared>>()
        .cloned()
        .ok_or_else(|| ApiError::internal("the application was built without its state"))?;
    let has_own_token = has_own_token(&request, &found);
    let is_device = has_own_token || found.route.access.is_for_devices();
    if is_device && connection::is_spare() {
        shared.state.edge.files().count_rejection("https");
        return respond::node_is_full();
    }
    let edge = select_hub(&request, found.route.access, &shared.state.edge)?
        .for_peer(filter::address(&request))
        .over_tls(request.conn_data().copied());
    let kind = client_kind(&request, found.route.access, has_own_token);
    if let Some(kind) = kind {
        site::check(&request, found.route, &edge)?;
        filter::check(&request, &edge, kind)?;
    }
    let token = PresentedToken::new(hub_token(&request, found.route.access), &edge);
    let explain = |error| token.explain(token.excuse_delay(error, &edge), &edge);
    let mut principal = None;
    if !has_own_token {
        principal = guard(&request, &found, &edge).await.map_err(explain)?;
        Record::set_caller(&request, principal.as_ref(), found.params.get("id"));
    }
    let query = query(&request, found.route)?;
    let mut class = found.route.class();
    if principal.is_none()
        && let Ok(device) = DeviceId::parse(found.params.get("id")).map(Identity::device)
        && let Some(class) = class.take()
    {
        let admitted = throttle::admit_device(&edge, class, &device, &shared.shutdown);
        if admitted.await? == Admitted::AfterWaiting {
            Box::pin(revalidate_device(&request, &found, &edge, &token, &device)).await?;
        }
    }
    // A long poll waits at its caller's request, and ends when the token expires.
    let is_long_poll = found.route.query.contains(&"wait")
        && matches!(query.get("wait"), Ok(Some(seconds)) if seconds != "0");
    let device = (found.route.access == Access::Device).then(|| identity(&found.params));
    let device_check = device_check(&request, &found, &edge);
    let is_gated = kind.is_some() && !request.extensions().contains::<ServedWhileDemoted>();
    let mut call = Call::new(
        request,
        payload,
        found.params,
        query,
        principal,
        edge.clone(),
        shared,
    );
    if let Some(class) = class {
        throttle::admit(
            &call,
            class,
            (found.route.method.as_str(), found.route.template),
        )?;
    }
    call.device_check = device_check;
    call.unknown_fields = found.route.unknown_fields();
    call.size = found.route.bounds().map(|bounds| bounds.size);
    let outcome = customers::handle(call, found.route)
        .await
        .map_err(|mut error| {
            if is_gated {
                error = site::excuse_failover(error, found.route, &edge);
            }
            if is_long_poll {
                token.explain(error, &edge)
            } else {
                explain(error)
            }
        });
    if let Some(Some(device)) = device {
        record_outcome(&edge, &device, &outcome);
    }
    outcome
}

/// Records the refusal of a device's request. The first success on a connection shows its TLS parameters in the feed.
fn record_outcome(edge: &Edge, device: &Identity, outcome: &HandlerResult) {
    match outcome {
        Ok(response) if response.status().is_success() && connection::note_device_request() => {
            let peer = connection::client().map(|peer| peer.to_string());
            edge.record_authentication(device, Protocol::Https, &peer.unwrap_or_default());
        }
        Ok(_) => {}
        Err(error) => {
            if let Some(code) = ErrorCode::from_number(error.code().number) {
                edge.name_refusal(device, code, &error.tracking().id());
            }
        }
    }
}

/// Returns the client kind for the IP filter, or `None` if the route selects its hub later, and then applies the IP
/// filter and checks the site's role.
fn client_kind(request: &HttpRequest, access: Access, has_own_token: bool) -> Option<ClientKind> {
    match access {
        Access::Operator | Access::Tunnel | Access::Registration => None,
        Access::Device | Access::Gateway | Access::Est => Some(ClientKind::Device),
        _ if has_own_token => Some(ClientKind::Device),
        _ if is_module_owner(request, access) => Some(ClientKind::Device),
        _ => Some(ClientKind::Service),
    }
}

/// Returns the request's token, unless the route has a credential of another kind.
fn hub_token(request: &HttpRequest, access: Access) -> Option<&str> {
    match access {
        Access::Operator | Access::Tunnel | Access::Registration | Access::Est => None,
        _ => authorization(request),
    }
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
        // An unknown name must not select another hub, whose CA the client would then trust.
        _ if access == Access::Est => node.named(&host)?,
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

/// Returns whether the request's credential is the token of a link or of an upload, which its handler checks.
fn has_own_token(request: &HttpRequest, found: &Match) -> bool {
    let access = found.route.access;
    let is_link = access.is_for_files() && files::link_token(request, &found.params).is_some();
    is_link || has_upload_token(request, access)
}

/// Returns whether the request's credential is the token of an upload.
fn has_upload_token(request: &HttpRequest, access: Access) -> bool {
    let has_token = |query: Query| !matches!(query.get("sig"), Ok(None));
    access.is_for_files() && Query::parse(request.query_string()).is_ok_and(has_token)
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
