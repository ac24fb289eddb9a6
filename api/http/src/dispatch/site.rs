//! Refuses requests at a site that is not its hub's primary, and at a node that cannot serve hubs yet.

use actix_web::http::header::HeaderValue;
use actix_web::{HttpMessage as _, HttpRequest};
use roost_admin::slot::{ANY_EPOCH, PRIMARY_EPOCH_HEADER};
use roost_edge::Edge;
use roost_model::document::SiteRole;
use roost_model::{ErrorCode, Level};

use crate::call::ServedWhileDemoted;
use crate::error::ApiError;
use crate::observe::PrimaryOnly;
use crate::query::Query;
use crate::route::Route;

/// Fails with 503001 if only the primary may serve the request and this site is not it. Fails with 412001 if the request
/// is for the primary of another epoch, and with 409000 if it is for a backup of data that is being replaced.
pub(super) fn check(request: &HttpRequest, route: &Route, edge: &Edge) -> Result<(), ApiError> {
    check_floor(edge)?;
    let epoch = request.headers().get(PRIMARY_EPOCH_HEADER);
    if epoch.is_none()
        && reads_audit_log(request, route)
        && edge.cluster_hub().site_role() == SiteRole::Demoted
    {
        request.extensions_mut().insert(ServedWhileDemoted);
        return Ok(());
    }
    if epoch.is_some() || !route.is_served_at_standby() {
        edge.check_primary()?;
    }
    if route.template.starts_with("/admin/backup/")
        && edge.cluster_hub().site_role() == SiteRole::Replacing
    {
        let text = "this site's data is being replaced by a new copy: back up the primary site";
        return Err(ApiError::new(ErrorCode::GenericConflict, text));
    }
    if !route.is_served_at_standby() && edge.cluster_hub().site().peer.is_some() {
        request.extensions_mut().insert(PrimaryOnly(edge.clone()));
    }
    match epoch {
        Some(asked) => check_epoch(asked, edge.cluster_hub().site().epoch),
        None => Ok(()),
    }
}

/// Fails with 503001 until the cluster has been raised to the floor. Routes that read only the meta state would
/// otherwise answer, because they need no partition.
fn check_floor(edge: &Edge) -> Result<(), ApiError> {
    let meta = edge.cluster_hub().cluster().meta_state();
    if meta.is_formed() && meta.level < Level::FLOOR {
        return Err(ApiError::new(
            ErrorCode::ServiceUnavailable,
            "the hub is starting",
        ));
    }
    Ok(())
}

/// Returns whether the request reads only the audit log, which at a demoted site lists the changes that the new primary
/// lacks. The handler requires the owner's permissions for it.
fn reads_audit_log(request: &HttpRequest, route: &Route) -> bool {
    route.template == "/admin/events"
        && Query::parse(request.query_string()).is_ok_and(|query| {
            matches!(query.get("category"), Ok(Some(name)) if name.eq_ignore_ascii_case("Administrative"))
        })
}

fn check_epoch(asked: &HeaderValue, own: u64) -> Result<(), ApiError> {
    let asked = asked.to_str().unwrap_or_default();
    if asked == ANY_EPOCH {
        return Ok(());
    }
    match asked.parse::<u64>() {
        Ok(asked) if asked == own => Ok(()),
        Ok(asked) => Err(ApiError::new(
            ErrorCode::PreconditionFailed,
            format!(
                "the hub has failed over: this site is the primary of epoch {own}, not {asked}"
            ),
        )),
        Err(_) => Err(ApiError::invalid(format!(
            "{PRIMARY_EPOCH_HEADER} must be a whole number or {ANY_EPOCH}, not {asked:.64}"
        ))),
    }
}

/// Turns an error into 503 if the site has stopped being the primary since [`check`]. The failover may have caused the
/// error, for example by disconnecting a device. There is no reason code, because the request may have had an effect.
///
/// Also explains a 503 of a primary that waits for its standby.
pub(super) fn excuse_failover(error: ApiError, route: &Route, edge: &Edge) -> ApiError {
    let hub = edge.cluster_hub();
    let text = match hub.site_role().refusal() {
        Some(text) if !route.is_served_at_standby() => Some(text.to_owned()),
        _ if error.code() == ErrorCode::ServiceUnavailable.into() => hub.why_site_waits(),
        _ => None,
    };
    let Some(text) = text else { return error };
    let reason = format!("{text} ({error})");
    ApiError::new(ErrorCode::ServiceUnavailable, text).because(reason)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::route::{self, Access};

    #[test]
    fn a_request_for_another_epoch_is_refused() {
        for (asked, code) in [
            ("*", None),
            ("2", None),
            ("1", Some(412_001)),
            ("3", Some(412_001)),
            ("", Some(400_004)),
            ("-1", Some(400_004)),
        ] {
            let checked = check_epoch(&HeaderValue::from_static(asked), 2);
            assert_eq!(
                checked.err().map(|error| error.code().number),
                code,
                "{asked}"
            );
        }
    }

    #[test]
    fn a_standby_serves_operators_and_backups_but_no_client() {
        for route in route::all() {
            let is_served = route.is_served_at_standby();
            if route.access == Access::Operator || route.template.starts_with("/admin/backup/") {
                assert!(is_served, "{route:?}");
            }
            if !route.template.starts_with("/admin/") {
                assert!(!is_served, "{route:?}");
            }
        }
    }
}
