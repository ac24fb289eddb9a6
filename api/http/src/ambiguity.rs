//! Refuses a query in which a hyphen can be part of a name as well as a minus sign.
//!
//! The REST API reads `tags.zone-2 = 7` as a subtraction, as IoT Hub does. The command line and the dashboard take
//! their queries from people, who more often mean the name, so they refuse it.

use roost_model::query::{Ambiguity, QueryText, Source};
use serde_json::Value;

/// The fields of a job, configuration or alarm rule that hold a condition.
const CONDITIONS: [&str; 4] = [
    "/queryCondition",
    "/targetCondition",
    "/rollout/succeedWhen",
    "/rollout/failWhen",
];

/// The error for a subtraction that is also a valid path.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "the hyphen in {text} is ambiguous: write {name} for a name with a hyphen, or {subtraction} for a subtraction"
)]
pub struct AmbiguousQuery {
    text: String,
    name: String,
    subtraction: String,
}

impl AmbiguousQuery {
    /// Checks a query or condition. Invalid text passes.
    ///
    /// # Errors
    /// The text is ambiguous.
    pub fn check(text: QueryText<'_>) -> Result<(), Self> {
        text.ambiguity().map(Self::new).map_or(Ok(()), Err)
    }

    /// Checks the queries and conditions in the body of a query, job, configuration or alarm rule.
    ///
    /// # Errors
    /// One of them is ambiguous.
    pub fn check_body(body: &Value) -> Result<(), Self> {
        for condition in CONDITIONS
            .iter()
            .filter_map(|field| body.pointer(field)?.as_str())
        {
            Self::check(QueryText::Condition(condition, Source::Devices))?;
        }
        let metrics = body["metrics"]["queries"].as_object();
        let metrics = metrics.into_iter().flat_map(|queries| queries.values());
        let mut queries = metrics.chain([&body["query"]]).filter_map(Value::as_str);
        queries.try_for_each(|query| Self::check(QueryText::Query(query)))
    }

    fn new(Ambiguity { text, path }: Ambiguity) -> Self {
        let mut subtraction = String::new();
        for part in text.split_inclusive("]]") {
            let (bare, bracketed) = part.split_at(part.find("[[").unwrap_or(part.len()));
            subtraction.extend([&bare.replace('-', " - "), bracketed]);
        }
        Self {
            text,
            name: path,
            subtraction,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_hyphens_outside_brackets_become_minus_signs() {
        let check = |text| AmbiguousQuery::check(QueryText::Condition(text, Source::Devices));
        let error = check("tags.[[a-b]].c-1 = 2").unwrap_err();
        assert_eq!(error.name, "tags.[[a-b]].[[c-1]]");
        assert_eq!(error.subtraction, "tags.[[a-b]].c - 1");
        assert_eq!(check("tags.version < '3.10'"), Ok(()));
    }
}
