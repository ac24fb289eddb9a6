//! `/devices/query`: queries over twins.

use actix_web::HttpResponse;
use actix_web::http::header::{self, HeaderMap, HeaderName, HeaderValue};
use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};
use roost_actors::QueryExplanation;
use roost_model::Action;
use roost_model::limits::DEFAULT_QUERY_PAGE;
use roost_model::query::{Query, QueryText, Select, Source};

use crate::call::Call;
use crate::dto::QueryRequest;
use crate::error::{ApiError, JSON};
use crate::offload;
use crate::respond::HandlerResult;

const MAX_ITEM_COUNT: &str = "x-ms-max-item-count";
pub(super) const CONTINUATION: HeaderName = HeaderName::from_static("x-ms-continuation");
pub(super) const ITEM_TYPE: HeaderName = HeaderName::from_static("x-ms-item-type");
/// The header with the query plan. A Roost extension.
const PLAN: HeaderName = HeaderName::from_static("roost-query-plan");
/// The header with the first warning about the query. A Roost extension.
const WARNING: HeaderName = HeaderName::from_static("roost-query-warning");
/// The factor by which copying rows is faster than serializing them. The response size is divided by it when deciding
/// whether to use a blocking thread.
const COPY_SPEEDUP: usize = 64;
/// The characters to escape in the headers of the plan and the warning. Header values must be visible ASCII, but
/// property names may contain anything.
const ESCAPED_IN_HEADER: &AsciiSet = &CONTROLS.add(b'%');

/// Queries twins of devices or modules. Roost extends IoT Hub's query language with ORDER BY, LIKE and TOP.
#[cfg_attr(test, utoipa::path(post, path = "/devices/query", operation_id = "queryTwins",
    params(
        ("x-ms-max-item-count" = Option<u32>, Header, minimum = 1,
            description = "The maximum rows per page; 100 by default, and never more than the hub allows"),
        ("x-ms-continuation" = Option<String>, Header,
            description = "From the previous response: selects the next page of the same query")),
    request_body = QueryRequest,
    responses(
        (status = 200, description = "Rows: twins, or objects with a field for each column that is defined",
            body = Vec<serde_json::Value>, headers(
            ("x-ms-item-type" = String,
                description = "`Twin` for whole twins, `DeviceJob` for whole job records, else `Raw`"),
            ("x-ms-continuation" = String, description = "Present if there is another page"),
            ("roost-query-warning" = String,
                description = "Roost extension: present if a subtraction may be meant as a name with a hyphen"),
            ("roost-query-plan" = String,
                description = "Roost extension: how rows were found, and how many were looked at"))),
        (status = 400, description = "An invalid query; the message gives the position of the error"),
        (status = 503))))]
pub(crate) async fn post(mut call: Call) -> HandlerResult {
    let limit = page_size(call.headers(), call.hub().limits().max_query_page)?;
    let continuation = text(call.headers(), &CONTINUATION)?;
    let QueryRequest { query } = call.json().await?;
    let query = query.ok_or_else(|| ApiError::missing("the body needs a query"))?;
    // RegistryRead admits queries of twins only: the records of jobs hold the responses of direct methods.
    if !call.allows(Action::ReadTwins)
        && Query::parse(&query).is_ok_and(|query| query.source == Source::Jobs)
    {
        call.require(Action::ReadTwins)?;
    }
    let page = call
        .hub()
        .query_for(call.customers(), &query, limit, continuation.as_deref())
        .await?;
    let mut response = HttpResponse::Ok();
    response
        .insert_header((header::CONTENT_TYPE, JSON))
        .insert_header((ITEM_TYPE, item_type(page.twins, &query)));
    if call.customers().is_none() {
        response.insert_header((PLAN, plan_header(&page.plan)));
    }
    if let Some(token) = page.continuation {
        response.insert_header((CONTINUATION, token));
    }
    if let Some(warning) = QueryText::Query(&query).warnings().first() {
        let escaped = utf8_percent_encode(warning, ESCAPED_IN_HEADER);
        response.insert_header((WARNING, escaped.to_string()));
    }
    let size = page.rows.iter().map(|row| row.len() + 1).sum::<usize>() + 2;
    let rows = move || Ok(array(&page.rows, size));
    Ok(response.body(offload::run(size / COPY_SPEEDUP, rows).await?))
}

/// Returns the row type. Case matters, because the C# SDK looks the name up in an enumeration.
fn item_type(twins: bool, query: &str) -> &'static str {
    let selects_records =
        |query: Query| query.source == Source::Jobs && query.select == Select::All;
    if twins {
        "Twin"
    } else if Query::parse(query).is_ok_and(selects_records) {
        "DeviceJob"
    } else {
        "Raw"
    }
}

/// Returns the requested page size, capped at `limit`.
pub(super) fn page_size(headers: &HeaderMap, limit: u32) -> Result<u32, ApiError> {
    let Some(text) = text(headers, &HeaderName::from_static(MAX_ITEM_COUNT))? else {
        return Ok(DEFAULT_QUERY_PAGE.min(limit));
    };
    match text.trim().parse::<u32>() {
        Ok(count) if count > 0 => Ok(count.min(limit)),
        _ => Err(ApiError::invalid(format!(
            "{MAX_ITEM_COUNT} must be a positive number"
        ))),
    }
}

/// Returns a header's value. An empty one, which some SDKs send, counts as absent.
pub(super) fn text(headers: &HeaderMap, name: &HeaderName) -> Result<Option<String>, ApiError> {
    let Some(value) = headers.get(name).filter(|value| !value.is_empty()) else {
        return Ok(None);
    };
    let text = value.to_str();
    let text = text.map_err(|_| ApiError::invalid(format!("{name} must be ASCII")))?;
    Ok(Some(text.to_owned()))
}

fn plan_header(plan: &QueryExplanation) -> HeaderValue {
    let plans: Vec<_> = plan
        .plans
        .keys()
        .map(|plan| utf8_percent_encode(plan, ESCAPED_IN_HEADER).to_string())
        .collect();
    let text = format!("{}; looked-at={}", plans.join(", "), plan.looked_at);
    HeaderValue::from_str(&text).unwrap_or(HeaderValue::from_static("unprintable"))
}

/// Joins rows that are already JSON into an array.
fn array(rows: &[Vec<u8>], size: usize) -> Vec<u8> {
    let mut body = Vec::with_capacity(size);
    body.push(b'[');
    for (index, row) in rows.iter().enumerate() {
        if index > 0 {
            body.push(b',');
        }
        body.extend_from_slice(row);
    }
    body.push(b']');
    body
}

#[cfg(test)]
mod tests {
    use super::*;

    fn headers(value: &'static str) -> HeaderMap {
        let mut headers = HeaderMap::new();
        let name = HeaderName::from_static(MAX_ITEM_COUNT);
        headers.insert(name, HeaderValue::from_static(value));
        headers
    }

    #[test]
    fn the_page_size_defaults_to_100_and_is_capped() {
        assert_eq!(page_size(&HeaderMap::new(), 1000).unwrap(), 100);
        assert_eq!(page_size(&HeaderMap::new(), 10).unwrap(), 10);
        assert_eq!(page_size(&headers(""), 1000).unwrap(), 100);
        assert_eq!(page_size(&headers("1000"), 1000).unwrap(), 1000);
        assert_eq!(page_size(&headers("1001"), 1000).unwrap(), 1000);
        for bad in ["0", "-1", "x", "4294967296"] {
            let error = page_size(&headers(bad), 1000).unwrap_err();
            assert_eq!(error.code().number, 400_004, "{bad}");
        }
    }

    #[test]
    fn rows_are_joined_verbatim() {
        assert_eq!(array(&[], 2), b"[]");
        let rows = [b"{\"a\":1}".to_vec(), b"{}".to_vec()];
        assert_eq!(array(&rows, 12), b"[{\"a\":1},{}]");
    }

    #[test]
    fn the_plan_header_is_percent_encoded() {
        let plan = QueryExplanation {
            plans: [("index tags.\u{e4}\n".to_owned(), 3)].into(),
            looked_at: 7,
        };
        assert_eq!(plan_header(&plan), "index tags.%C3%A4%0A; looked-at=7");
    }
}
