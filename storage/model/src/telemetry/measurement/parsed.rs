//! A text in a definition, together with the result of parsing it.

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

/// Compares and prints like its text. An empty text is not set.
pub struct Parsed<T> {
    text: String,
    result: Option<Arc<Result<T, String>>>,
}

impl<T> Parsed<T> {
    pub fn as_str(&self) -> &str {
        &self.text
    }

    /// Returns `None` if the text is empty or invalid.
    pub(super) fn get(&self) -> Option<&T> {
        self.result.as_deref()?.as_ref().ok()
    }

    pub(super) fn check(&self, field: &str) -> Result<(), String> {
        match self.result.as_deref() {
            Some(Err(error)) => Err(format!("invalid {field}: {error}")),
            _ => Ok(()),
        }
    }
}

impl<T: FromStr<Err = String>> From<String> for Parsed<T> {
    fn from(text: String) -> Self {
        let result = (!text.is_empty()).then(|| Arc::new(text.parse()));
        Self { text, result }
    }
}

impl<T> Default for Parsed<T> {
    fn default() -> Self {
        Self {
            text: String::new(),
            result: None,
        }
    }
}

impl<T> Clone for Parsed<T> {
    fn clone(&self) -> Self {
        Self {
            text: self.text.clone(),
            result: self.result.clone(),
        }
    }
}

impl<T> PartialEq for Parsed<T> {
    fn eq(&self, other: &Self) -> bool {
        self.text == other.text
    }
}

impl<T> fmt::Debug for Parsed<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.text.fmt(f)
    }
}
