//! The causes for which a route cannot read `$body`.

use serde_json::Value as Json;

use crate::body::{Unreadable, replace_lone_surrogates};

/// Why `$body` is undefined for a message.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum UnreadableBody {
    #[error(
        "$body needs the content type application/json and the content encoding utf-8, utf-16 or utf-32, \
         or one of these as the type's charset"
    )]
    Undeclared,
    #[error("the body is not valid text in its declared encoding")]
    NotText,
    #[error("the body is not JSON at line {line}, column {column}")]
    NotJson { line: usize, column: usize },
    #[error("the body is JSON, but $body needs an object")]
    NotAnObject,
    #[error(transparent)]
    Undecodable(Unreadable),
}

pub(super) fn parse_object(text: &str) -> Result<Json, UnreadableBody> {
    match serde_json::from_str::<Json>(&replace_lone_surrogates(text)) {
        Ok(json) if json.is_object() => Ok(json),
        Ok(_) => Err(UnreadableBody::NotAnObject),
        Err(error) => Err(UnreadableBody::NotJson {
            line: error.line(),
            column: error.column(),
        }),
    }
}
