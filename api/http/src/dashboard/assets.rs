//! The page's files, built from `api/http/ui` and embedded in the binary.

use std::io::Write as _;
use std::sync::LazyLock;

use actix_web::http::Method;
use actix_web::http::header::{self, AcceptEncoding, ContentEncoding, Encoding};
use actix_web::{HttpMessage as _, HttpRequest, HttpResponse};
use flate2::Compression;
use flate2::write::GzEncoder;

use crate::error::{ApiError, Code};
use crate::respond::HandlerResult;

const PAGE: &str = include_str!("../../ui/dist/index.html");
const SCRIPT: &str = include_str!("../../ui/dist/app.js");
const STYLES: &str = include_str!("../../ui/dist/app.css");
const NOTICES: &str = include_str!("../../ui/dist/notices.txt");

static GZIP_SCRIPT: LazyLock<Vec<u8>> = LazyLock::new(|| gzip(SCRIPT));
static GZIP_STYLES: LazyLock<Vec<u8>> = LazyLock::new(|| gzip(STYLES));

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
    let (content_type, text, compressed) = match request.path() {
        "/" => ("text/html; charset=utf-8", PAGE, None),
        "/ui/app.js" => ("text/javascript; charset=utf-8", SCRIPT, Some(&GZIP_SCRIPT)),
        "/ui/app.css" => ("text/css; charset=utf-8", STYLES, Some(&GZIP_STYLES)),
        "/ui/notices.txt" => ("text/plain; charset=utf-8", NOTICES, None),
        path => {
            let text = "this port serves the dashboard at /, the hub's API is on the HTTPS port";
            let guide = guide(path).ok_or_else(|| ApiError::new(Code::NOT_FOUND, text))?;
            ("text/plain; charset=utf-8", guide, None)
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
    response.content_type(content_type);
    if let Some(compressed) = compressed {
        response.insert_header((header::VARY, "Accept-Encoding"));
        if prefers_gzip(request) {
            response.insert_header(ContentEncoding::Gzip);
            return Ok(response.body(compressed.as_slice()));
        }
    }
    Ok(response.body(text))
}

fn prefers_gzip(request: &HttpRequest) -> bool {
    let supported = [Encoding::gzip(), Encoding::identity()];
    let accepted = request.get_header::<AcceptEncoding>();
    accepted.and_then(|accepted| accepted.negotiate(supported.iter())) == Some(Encoding::gzip())
}

fn gzip(text: &str) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
    let written = encoder.write_all(text.as_bytes());
    written
        .and_then(|()| encoder.finish())
        .expect("writing into memory does not fail")
}

#[cfg(test)]
mod tests {
    use actix_web::body::MessageBody as _;
    use actix_web::test::TestRequest;
    use flate2::read::GzDecoder;

    use super::*;

    #[test]
    fn the_script_is_compressed_only_for_clients_that_accept_gzip() {
        for (accepted, is_compressed) in [
            (Some("gzip, deflate, br, zstd"), true),
            (Some("gzip;q=0"), false),
            (Some("br"), false),
            (None, false),
        ] {
            let mut request = TestRequest::with_uri("/ui/app.js");
            if let Some(accepted) = accepted {
                request = request.insert_header((header::ACCEPT_ENCODING, accepted));
            }
            let (head, body) = serve(&request.to_http_request()).unwrap().into_parts();
            let has = |name| head.headers().contains_key(name);
            assert!(has(header::VARY));
            assert_eq!(has(header::CONTENT_ENCODING), is_compressed, "{accepted:?}");
            let body = body.try_into_bytes().unwrap();
            let text = if is_compressed {
                std::io::read_to_string(GzDecoder::new(&body[..]))
            } else {
                std::io::read_to_string(&body[..])
            };
            assert!(text.unwrap() == SCRIPT, "{accepted:?}");
        }
    }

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
