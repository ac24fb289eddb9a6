//! Matches a method and a path to a route.
//!
//! Paths are matched segment by segment. Literals are case-insensitive, because clients spell them differently;
//! parameters keep their case, because ids are case-sensitive. Segments are decoded after splitting, so an encoded
//! slash stays inside its id and makes it invalid. A trailing slash, which the Node SDK sends, is ignored.
//!
//! Azure IoT Explorer encodes all slashes. So an unknown path whose first segment holds one is split again after decoding.

use std::borrow::Cow;

use actix_web::http::Method;
use percent_encoding::percent_decode_str;
use roost_model::error_code::ReasonCode;

use crate::error::{ApiError, Code};
use crate::params::Params;
use crate::route::{self, Route};

/// The parameter that takes all remaining segments, with their slashes.
const REST_PARAMETER: &str = "path";

/// The parameter for an id scope. A scope begins with a digit, unlike any literal segment.
const SCOPE_PARAMETER: &str = "scope";

/// A route and the values of the parameters in its path.
#[derive(Debug, Clone)]
pub(crate) struct Match {
    pub(crate) route: &'static Route,
    pub(crate) params: Params,
}

/// Finds the route; 404 for an unknown path, 405 with the allowed methods for a wrong method.
pub(crate) fn find(method: &Method, path: &str) -> Result<Match, ApiError> {
    find_segments(method, &split(path)?)
}

fn find_segments(method: &Method, segments: &[Cow<'_, str>]) -> Result<Match, ApiError> {
    let mut allowed = Vec::new();
    for route in route::all() {
        if let Some(params) = match_template(route.template, segments) {
            if route.method == *method {
                return Ok(Match { route, params });
            }
            allowed.push(route.method.as_str());
        }
    }
    if allowed.is_empty() {
        if let [first, rest @ ..] = segments
            && first.contains('/')
        {
            let parts = split_at_slashes(first).map(Cow::Borrowed);
            return find_segments(method, &Vec::from_iter(parts.chain(rest.iter().cloned())));
        }
        let error = ApiError::new(Code::NOT_FOUND, "there is nothing at this path");
        Err(error.with_reason_code(ReasonCode::UnknownPath))
    } else {
        Err(ApiError::method_not_allowed(allowed.join(", ")))
    }
}

fn split_at_slashes(path: &str) -> impl Iterator<Item = &str> {
    let path = path.strip_prefix('/').unwrap_or(path);
    path.strip_suffix('/').unwrap_or(path).split('/')
}

fn split(path: &str) -> Result<Vec<Cow<'_, str>>, ApiError> {
    split_at_slashes(path)
        .map(|segment| percent_decode_str(segment).decode_utf8())
        .collect::<Result<_, _>>()
        .map_err(|_| ApiError::invalid("the path is not UTF-8"))
}

fn match_template(template: &'static str, segments: &[Cow<'_, str>]) -> Option<Params> {
    let mut params = Vec::new();
    let mut remaining = segments.iter();
    for expected in template.split('/').skip(1) {
        let segment = remaining.next()?;
        match parameter(expected) {
            Some(REST_PARAMETER) => {
                let rest = [segment].into_iter().chain(&mut remaining);
                params.push((
                    REST_PARAMETER,
                    Vec::from_iter(rest.map(Cow::as_ref)).join("/"),
                ));
            }
            Some(SCOPE_PARAMETER) if !segment.starts_with(|first: char| first.is_ascii_digit()) => {
                return None;
            }
            Some(_) if segment.is_empty() => return None,
            Some(name) => params.push((name, segment.to_string())),
            None if expected.eq_ignore_ascii_case(segment) => {}
            None => return None,
        }
    }
    remaining.next().is_none().then_some(Params(params))
}

/// Returns the parameter name of a segment such as `{id}`.
fn parameter(segment: &'static str) -> Option<&'static str> {
    segment.strip_prefix('{')?.strip_suffix('}')
}

/// Returns the path as segments with parameters filled in. A token's resource must cover it.
///
/// In a token, the segment after `devices` is a device id. A route with a literal there, such as `/devices/query`,
/// concerns all devices, so a token for a device named `query` must not cover it.
pub(crate) fn resource<'a>(template: &'static str, params: &'a Params) -> Vec<&'a str> {
    let mut segments = template.split('/').skip(1);
    let is_under_devices = segments.next() == Some("devices");
    if is_under_devices
        && segments
            .next()
            .is_some_and(|word| parameter(word).is_none())
    {
        return vec!["devices"];
    }
    template
        .split('/')
        .skip(1)
        .map(|segment| parameter(segment).map_or(segment, |name| params.get(name)))
        .collect()
}

#[cfg(test)]
mod tests;
