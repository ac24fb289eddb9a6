//! Defences against cross-site attacks: the origin check on requests, and the security headers on responses.

use actix_web::http::Method;
use actix_web::http::header::{self, HeaderMap, HeaderValue};

use crate::error::{ApiError, Code};

/// The content security policy: only the page's own script runs, and it cannot turn strings into markup.
const PAGE_CSP: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; \
    connect-src 'self'; base-uri 'none'; form-action 'self'; frame-ancestors 'none'; \
    require-trusted-types-for 'script'";

/// Refuses a request that can change something unless its headers show that the dashboard itself sent it.
///
/// `SameSite` cookies are not enough: other ports and sibling hosts are the same site.
pub(super) fn check_origin(method: &Method, headers: &HeaderMap) -> Result<(), ApiError> {
    let text = |name: &str| headers.get(name).and_then(|value| value.to_str().ok());
    let is_same_origin = match text("sec-fetch-site") {
        Some(site) => site == "same-origin",
        None => text("origin")
            .and_then(|origin| origin.split_once("://"))
            .zip(text("host"))
            .is_some_and(|((_, origin), host)| origin.eq_ignore_ascii_case(host)),
    };
    if is_same_origin || matches!(*method, Method::GET | Method::HEAD) {
        return Ok(());
    }
    let text = "this request came from another site and was refused: only the dashboard's own page may make changes";
    Err(ApiError::new(Code::FORBIDDEN, text))
}

/// Adds the security headers, except those that the response already has.
pub(super) fn add_security_headers(headers: &mut HeaderMap) {
    for (name, value) in [
        (header::CONTENT_SECURITY_POLICY, PAGE_CSP),
        (header::CACHE_CONTROL, "no-store"),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (header::REFERRER_POLICY, "no-referrer"),
        (header::CROSS_ORIGIN_OPENER_POLICY, "same-origin"),
        (header::CROSS_ORIGIN_RESOURCE_POLICY, "same-origin"),
    ] {
        if !headers.contains_key(&name) {
            headers.insert(name, HeaderValue::from_static(value));
        }
    }
}

/// Serves a stored file as an attachment, whatever content type its uploader declared: a device must not get a page or
/// a script onto the dashboard's origin.
pub(super) fn force_download(headers: &mut HeaderMap) {
    for (name, value) in [
        (header::CONTENT_TYPE, "application/octet-stream"),
        (header::CONTENT_DISPOSITION, "attachment"),
        (header::CACHE_CONTROL, "no-store"),
    ] {
        headers.insert(name, HeaderValue::from_static(value));
    }
    headers.remove(header::CONTENT_ENCODING);
}

#[cfg(test)]
mod tests {
    use actix_web::test::TestRequest;

    use super::*;

    #[test]
    fn only_the_dashboards_own_origin_may_change_something() {
        let own = ("origin", "https://hub.example:8600");
        for (headers, is_allowed) in [
            (vec![("sec-fetch-site", "same-origin")], true),
            (vec![own], true),
            (vec![("sec-fetch-site", "same-site"), own], false),
            (vec![("sec-fetch-site", "cross-site")], false),
            (vec![("origin", "https://hub.example")], false),
            (vec![("origin", "null")], false),
            (vec![], false),
        ] {
            let mut request = TestRequest::default().insert_header(("host", "hub.example:8600"));
            for header in &headers {
                request = request.insert_header(*header);
            }
            let request = request.to_http_request();
            let checked = check_origin(&Method::POST, request.headers());
            assert_eq!(checked.is_ok(), is_allowed, "{headers:?}");
            check_origin(&Method::GET, request.headers()).unwrap();
        }
    }
}
