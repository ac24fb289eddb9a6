//! `/ui/api/…`: those routes of the hub that the page uses, called with the session's rights.

use actix_web::body::BoxBody;
use actix_web::dev::{ServiceRequest, ServiceResponse};
use actix_web::http::header::{self, HeaderValue};
use actix_web::http::{Method, Uri};
use actix_web::middleware::Next;
use actix_web::{HttpMessage as _, HttpRequest};
use roost_model::error_code::ReasonCode;
use roost_model::pool::PoolPermit;
use roost_model::query::{QueryText, Source};
use roost_model::{Action, ErrorCode};

use super::offered::{ResponseHandling, response_handling};
use super::session::{self, Scope, Session};
use super::{Dashboard, browser};
use crate::ambiguity::AmbiguousQuery;
use crate::audit::{self, Record};
use crate::call::{HideKeys, SessionHost, TypedByHand};
use crate::error::{ApiError, Code};
use crate::feed::RecordOnlyFailure;
use crate::observe::RouteLabel;
use crate::query::Query;
use crate::route::Access;
use crate::{respond, router};

const PREFIX: &str = "/ui/api";

/// The request header with which the page asks for keys to be included in a response.
const SHOW_KEYS_HEADER: &str = "roost-show-keys";

/// The routes whose bodies have queries, conditions or twins that the user has typed.
const TYPED_ROUTES: [&str; 8] = [
    "/enrollments",
    "/enrollments/{id}",
    "/enrollmentGroups",
    "/enrollmentGroups/{id}",
    "/devices/query",
    "/jobs/v2/{id}",
    "/configurations/{id}",
    "/alarms/rules/{name}",
];

/// An authorized call, ready to be forwarded to its route.
struct AdmittedCall {
    uri: Uri,
    session: Session,
    response_handling: ResponseHandling,
    shows_keys: bool,
    is_cluster_route: bool,
    /// The token for a cluster route.
    operator_token: Option<HeaderValue>,
    /// The permit from the hub's request pool. The cluster key needs none, so that a busy hub cannot lock out the
    /// operator.
    permit: Option<PoolPermit>,
}

pub(super) fn is_api_path(path: &str) -> bool {
    path.strip_prefix(PREFIX)
        .is_some_and(|rest| rest.starts_with('/'))
}

/// Strips the prefix and calls the route on behalf of the session's caller.
pub(super) async fn forward(
    dashboard: &Dashboard,
    mut request: ServiceRequest,
    next: Next<BoxBody>,
) -> Result<ServiceResponse, actix_web::Error> {
    let admitted = match admit(dashboard, request.request()) {
        Ok(admitted) => admitted,
        Err(error) => return Ok(request.error_response(error)),
    };
    if !admitted.is_cluster_route {
        let mut extensions = request.extensions_mut();
        extensions.insert(admitted.session.edge.clone());
        extensions.insert(admitted.session.principal.clone());
        extensions.insert(SessionHost(admitted.session.host.clone()));
    }
    if !(admitted.shows_keys && admitted.response_handling == ResponseHandling::WithoutKeys) {
        request.extensions_mut().insert(HideKeys);
    }
    let head = request.head_mut();
    head.uri = admitted.uri;
    head.headers.remove(header::AUTHORIZATION);
    if let Some(token) = admitted.operator_token {
        head.headers.insert(header::AUTHORIZATION, token);
    }
    // The route was authorized for the actual method, so an override must not change it.
    head.headers.remove("x-http-method-override");
    let mut response = next.call(request).await?;
    if !response.status().is_success() {
        return Ok(response);
    }
    match admitted.response_handling {
        ResponseHandling::WithoutKeys if admitted.shows_keys => {
            record_shown_keys(response.request(), &admitted.session);
        }
        ResponseHandling::Download => browser::force_download(response.headers_mut()),
        ResponseHandling::WithoutKeys | ResponseHandling::Unchanged => {}
    }
    let permit = admitted.permit;
    Ok(response.map_body(|_, body| respond::with_permit(body, permit)))
}

fn admit(dashboard: &Dashboard, request: &HttpRequest) -> Result<AdmittedCall, ApiError> {
    let target = request.uri().path_and_query();
    let target = target.and_then(|target| target.as_str().strip_prefix(PREFIX));
    let uri = target.and_then(|target| target.parse::<Uri>().ok());
    let uri = uri.ok_or_else(|| ApiError::invalid("the path cannot be read"))?;
    let route = router::find(request.method(), uri.path())?.route;
    RouteLabel::set(request, route.template);
    let response_handling = response_handling(route).ok_or_else(|| {
        let text = "the dashboard does not offer this operation: use the hub's HTTPS port";
        ApiError::new(Code::NOT_FOUND, text)
    })?;
    // The page polls these routes, and recording each request would flood the feed.
    if route.method == Method::GET || route.template == "/devices/query" {
        request.extensions_mut().insert(RecordOnlyFailure);
    }
    let operator = match route.access {
        Access::Operator => Session::of(dashboard, request, Scope::Cluster).filter(Result::is_ok),
        _ => None,
    };
    let session = operator.or_else(|| Session::of(dashboard, request, Scope::Hub));
    let session = session.ok_or_else(session::ended_error)??;
    if TYPED_ROUTES.contains(&route.template) {
        request.extensions_mut().insert(TypedByHand);
    }
    if let Some(condition) = Query::parse(request.query_string())?.get("where")? {
        AmbiguousQuery::check(QueryText::Condition(condition, Source::Devices))
            .map_err(|error| ApiError::invalid(error.to_string()))?;
    }
    let shows_keys = request.headers().contains_key(SHOW_KEYS_HEADER);
    if shows_keys && !session.principal.allows(Action::WriteDevices) {
        let text = format!("showing keys needs {}", Action::WriteDevices.requirement());
        return Err(ApiError::new(Code::FORBIDDEN, text));
    }
    if shows_keys {
        audit::check_capacity()?;
    }
    let operator_token = match route.access {
        Access::Operator => Some(operator_token(&session)?),
        // An operator's list includes the cluster's problems.
        _ if route.template == "/admin/problems" => {
            let cluster = Session::of(dashboard, request, Scope::Cluster).and_then(Result::ok);
            operator_token(cluster.as_ref().unwrap_or(&session)).ok()
        }
        _ => None,
    };
    let permit = match session.scope {
        Scope::Hub => Some(
            dashboard
                .limits
                .admit_request(session.edge.cluster_hub().id())?,
        ),
        Scope::Cluster => None,
    };
    Ok(AdmittedCall {
        uri,
        session,
        response_handling,
        shows_keys,
        is_cluster_route: route.access == Access::Operator,
        operator_token,
        permit,
    })
}

fn operator_token(session: &Session) -> Result<HeaderValue, ApiError> {
    let token = session.operator_token().ok_or_else(|| {
        let text = "cluster operations require the cluster key; a role is not sufficient";
        ApiError::new(ErrorCode::IotHubUnauthorizedAccess, text)
            .with_reason_code(ReasonCode::ClusterKey)
    })?;
    HeaderValue::from_str(&token).map_err(ApiError::internal)
}

fn record_shown_keys(request: &HttpRequest, session: &Session) {
    let record = Record::begin_action(request, "show keys", request.path());
    Record::set_caller(request, Some(&session.principal), "");
    session::attribute_to_hub(request, &session.edge);
    record.complete(&respond::no_content());
}
