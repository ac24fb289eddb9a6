//! Extracts table cells from message documents.

use serde_json::Value;

/// Returns the body on one line, or its size.
pub(super) fn body(document: &Value) -> String {
    const MAX_CHARS: usize = 60;
    let Some(body) = document.get("bodyText").and_then(Value::as_str) else {
        let encoded = document.get("body").and_then(Value::as_str);
        return format!("({} bytes)", encoded.map_or(0, |text| text.len() / 4 * 3));
    };
    let mut line = format!("{body:.MAX_CHARS$}").replace(char::is_control, " ");
    if body.chars().count() > MAX_CHARS {
        line.push('…');
    }
    line
}

/// Returns the message id that the sender assigned.
pub(super) fn message_id(document: &Value) -> String {
    let id = document.pointer("/systemProperties/message-id");
    id.and_then(Value::as_str).unwrap_or_default().to_owned()
}

/// Returns the page's last sequence number, which is the cursor for the next page.
pub(super) fn last_sequence(page: &[Value]) -> Option<u64> {
    page.last()?.get("sequenceNumber")?.as_u64()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_body_is_shown_on_one_line() {
        assert_eq!(body(&json!({ "bodyText": "a\nb" })), "a b");
        let long = "x".repeat(61);
        assert!(body(&json!({ "bodyText": long })).ends_with('…'));
        assert_eq!(body(&json!({ "body": "AAAA" })), "(3 bytes)");
    }
}
