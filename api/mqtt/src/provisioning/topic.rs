//! The topics of provisioning.

use roost_provisioning::RETRY_AFTER_SECONDS;

const MAX_REQUEST_ID_BYTES: usize = 128;

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Request<'a> {
    Register,
    /// Polls the operation with this id.
    Poll(&'a str),
}

/// Parses a topic into a request and its request id (`$rid`).
pub(super) fn parse(topic: &str) -> Option<(Request<'_>, &str)> {
    let (path, query) = topic.strip_prefix("$dps/registrations/")?.split_once('?')?;
    let value = |name: &str| {
        let mut pairs = query.split('&').filter_map(|pair| pair.split_once('='));
        pairs.find(|(key, _)| *key == name).map(|(_, value)| value)
    };
    let request = match path.trim_end_matches('/') {
        "PUT/iotdps-register" => Request::Register,
        "GET/iotdps-get-operationstatus" => Request::Poll(value("operationId").unwrap_or_default()),
        _ => return None,
    };
    let request_id = value("$rid").filter(|id| id.len() <= MAX_REQUEST_ID_BYTES)?;
    Some((request, request_id))
}

pub(super) fn is_response_filter(filter: &str) -> bool {
    filter.starts_with("$dps/registrations/res/")
        || matches!(filter, "$dps/registrations/#" | "$dps/#")
}

/// Returns the topic of a response. The Python SDK splits it at `$`, and the Node.js SDK expects the parameters in this
/// order.
pub(super) fn response(status: u16, request_id: &str) -> String {
    let topic = format!("$dps/registrations/res/{status}/?$rid={request_id}");
    match status {
        202 | 429.. => format!("{topic}&retry-after={RETRY_AFTER_SECONDS}"),
        _ => topic,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_needs_its_path_and_an_id() {
        let register = parse("$dps/registrations/PUT/iotdps-register/?$rid=1");
        assert_eq!(register, Some((Request::Register, "1")));
        let poll =
            parse("$dps/registrations/GET/iotdps-get-operationstatus/?$rid=a-b&operationId=0f");
        assert_eq!(poll, Some((Request::Poll("0f"), "a-b")));
        assert_eq!(parse("$dps/registrations/PUT/iotdps-register/?x=1"), None);
        assert_eq!(parse("devices/d/messages/events/?$rid=1"), None);
    }

    #[test]
    fn a_pending_or_retryable_response_has_retry_after() {
        assert_eq!(
            response(202, "1"),
            "$dps/registrations/res/202/?$rid=1&retry-after=1"
        );
        assert_eq!(
            response(503, "1"),
            "$dps/registrations/res/503/?$rid=1&retry-after=1"
        );
        assert_eq!(response(200, "1"), "$dps/registrations/res/200/?$rid=1");
    }
}
