//! The page's files, built from `api/http/ui` and embedded in the binary.

use actix_web::http::{Method, header};
use actix_web::{HttpRequest, HttpResponse};

use crate::error::{ApiError, Code};
use crate::respond::HandlerResult;

const PAGE: &str = include_str!("../../ui/dist/index.html");
const SCRIPT: &str = include_str!("../../ui/dist/app.js");
const STYLES: &str = include_str!("../../ui/dist/app.css");
const NOTICES: &str = include_str!("../../ui/dist/notices.txt");

/// The guides that the page links to. They are embedded, because a node may have neither the manual nor the internet.
const GUIDES: [(&str, &str); 5] = [
    (
        "dashboard.md",
        include_str!("../../../../docs/guides/dashboard.md"),
    ),
    (
        "alarms.md",
        include_str!("../../../../docs/guides/alarms.md"),
    ),
    (
        "devices.md",
        include_str!("../../../../docs/guides/devices.md"),
    ),
    (
        "device-certificates.md",
        include_str!("../../../../docs/guides/device-certificates.md"),
    ),
    (
        "plain-mqtt.md",
        include_str!("../../../../docs/guides/plain-mqtt.md"),
    ),
];

fn guide(path: &str) -> Option<&'static str> {
    let name = path.strip_prefix("/ui/guides/")?;
    let found = GUIDES.iter().find(|(known, _)| *known == name);
    found.map(|(_, text)| *text)
}

pub(super) fn serve(request: &HttpRequest) -> HandlerResult {
    let (content_type, text) = match request.path() {
        "/" => ("text/html; charset=utf-8", PAGE),
        "/ui/app.js" => ("text/javascript; charset=utf-8", SCRIPT),
        "/ui/app.css" => ("text/css; charset=utf-8", STYLES),
        "/ui/notices.txt" => ("text/plain; charset=utf-8", NOTICES),
        path => {
            let text = "this port serves the dashboard at /, the hub's API is on the HTTPS port";
            let guide = guide(path).ok_or_else(|| ApiError::new(Code::NOT_FOUND, text))?;
            ("text/plain; charset=utf-8", guide)
        }
    };
    if !matches!(*request.method(), Method::GET | Method::HEAD) {
        return Err(ApiError::method_not_allowed("GET, HEAD".to_owned()));
    }
    let mut response = HttpResponse::Ok();
    // The page's asset URLs contain a content hash. During an upgrade a browser may ask this node for the
    // files of another release, and must not cache that response.
    let quoted = format!("\"{}?{}\"", request.path(), request.query_string());
    if PAGE.contains(&quoted) {
        response.insert_header((header::CACHE_CONTROL, "max-age=31536000, immutable"));
    }
    Ok(response.content_type(content_type).body(text))
}

#[cfg(test)]
mod tests {
    use actix_web::test::TestRequest;

    use super::*;

    #[test]
    fn only_the_files_that_this_page_names_are_cached() {
        let is_cached = |uri: &str| {
            let response = serve(&TestRequest::with_uri(uri).to_http_request()).unwrap();
            response.headers().contains_key(header::CACHE_CONTROL)
        };
        let script = PAGE.split('"').find(|part| part.starts_with("/ui/app.js?"));
        assert!(is_cached(script.unwrap()));
        for uri in ["/", "/ui/app.js", "/ui/app.js?v=0"] {
            assert!(!is_cached(uri), "{uri}");
        }
    }
}
