//! Redacts values that could contain a secret or quote a payload.

use reqwest::Url;
use serde_json::Value;

const MASK: &str = "****";
/// Fields with credentials, with values that users wrote, or with errors that may quote a message.
const MASKED_FIELDS: [&str; 6] = [
    "headers",
    "details",
    "reason",
    "setAside",
    "lastKnownErrorReason",
    "failure",
];

pub(super) fn document(value: &mut Value) {
    match value {
        Value::String(string) => *string = text(string),
        Value::Array(items) => items.iter_mut().for_each(document),
        Value::Object(fields) => {
            let is_connect =
                fields.get("operation").and_then(Value::as_str) == Some("deviceConnect");
            for (name, field) in fields {
                // A refused connection has not sent a payload yet.
                let is_safe = field.is_null() || (is_connect && name == "reason");
                if MASKED_FIELDS.contains(&name.as_str()) && !is_safe {
                    *field = Value::from(MASK);
                } else {
                    document(field);
                }
            }
        }
        _ => {}
    }
}

/// Masks tokens and connection strings, and reduces URLs to their scheme and host.
pub(super) fn text(text: &str) -> String {
    Vec::from_iter(text.split(' ').map(word)).join(" ")
}

fn word(word: &str) -> String {
    let lowercase = word.to_ascii_lowercase();
    if lowercase.contains("key=") || lowercase.contains("sig=") {
        return MASK.to_owned();
    }
    if !word.contains("://") {
        return word.to_owned();
    }
    match Url::parse(word) {
        Ok(url) => format!("{}://{}", url.scheme(), url.host_str().unwrap_or(MASK)),
        Err(_) => MASK.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    #[test]
    fn secrets_and_quoted_payloads_are_removed() {
        let mut value = json!([
            {"endpoint": "https://me:hush@collector/hush?hush", "headers": {"a": "hush"}},
            {"operation": "update", "reason": "bad value hush"},
            {"operation": "deviceConnect", "reason": "expired sr=a&sig=hush"},
        ]);
        super::document(&mut value);
        assert!(!value.to_string().contains("hush"), "{value}");
        assert_eq!(value[0]["endpoint"], "https://collector");
        assert_eq!(value[2]["reason"], "expired ****");
    }
}
