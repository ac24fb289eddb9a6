//! Warns about conditions that order dotted versions, which the query language compares as text.

use serde_json::Value as Json;

use super::ast::{Comparison, Expr, Literal, Path};

/// The maximum number of warnings about one condition.
const MAX_WARNINGS: usize = 3;

/// Returns a warning for each of the first such comparisons. `desired` holds the desired properties that are known.
pub(super) fn warnings(condition: &Expr<Path>, desired: &Json) -> Vec<String> {
    match condition {
        Expr::Not(inner) => warnings(inner, desired),
        Expr::All(terms) | Expr::Any(terms) => terms
            .iter()
            .flat_map(|term| warnings(term, desired))
            .take(MAX_WARNINGS)
            .collect(),
        Expr::Compare(Comparison::Equal | Comparison::NotEqual, ..) => Vec::new(),
        Expr::Compare(operator, left, right) => {
            Vec::from_iter(warning(operator.symbol(), left, right, desired))
        }
        _ => Vec::new(),
    }
}

fn warning(symbol: &str, left: &Expr<Path>, right: &Expr<Path>, desired: &Json) -> Option<String> {
    let advice = match (left, right) {
        (Expr::Path(path), Expr::Literal(version @ Literal::Text(text)))
        | (Expr::Literal(version @ Literal::Text(text)), Expr::Path(path))
            if is_dotted_version(text) =>
        {
            let (path, version) = (path.to_string(), version.to_string());
            format!("list the versions with IN or NIN, as in {path:.100} IN [{version:.40}]")
        }
        (Expr::Path(left), Expr::Path(right)) if are_versions([left, right], desired) => {
            "use = or !=".to_owned()
        }
        _ => return None,
    };
    let (left, right) = (left.to_string(), right.to_string());
    Some(format!(
        "{left:.100} {symbol} {right:.100} orders versions as text, in which '3.9' is greater than '3.10': \
         {advice}, or compare a whole number such as a build number"
    ))
}

/// Returns whether the first number in `text` is followed by a dot and a digit, as in `3.10` or `v1.2.3-rc1`.
fn is_dotted_version(text: &str) -> bool {
    let is_digit = |char: char| char.is_ascii_digit();
    let rest = text
        .trim_start_matches(|char| !is_digit(char))
        .trim_start_matches(is_digit);
    rest.strip_prefix('.')
        .is_some_and(|rest| rest.starts_with(is_digit))
}

/// Decides by the value of a path in `desired`, or else by the names of the paths.
fn are_versions(paths: [&Path; 2], desired: &Json) -> bool {
    let known = paths.iter().find_map(|path| match path.names() {
        [first, second, names @ ..] if first == "properties" && second == "desired" => names
            .iter()
            .try_fold(desired, |outer, name| outer.get(name)),
        _ => None,
    });
    // The twin's own `version`, `$version` and `$lastUpdatedVersion` are numbers.
    let is_system_field = |path: &&Path| path.names().len() == 1 || path.last().starts_with('$');
    let is_named_version = |path: &&Path| path.last().to_ascii_lowercase().contains("version");
    match known {
        Some(value) => value.as_str().is_some_and(is_dotted_version),
        None => !paths.iter().any(is_system_field) && paths.iter().any(is_named_version),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use crate::query::{QueryText, Source};

    #[test]
    fn only_conditions_that_order_dotted_versions_get_a_warning() {
        let desired = json!({"fw": "3.10", "version": 7});
        for (condition, expected) in [
            ("tags.fw >= '3.10'", "tags.fw IN ['3.10']"),
            ("'v1.2.3-rc1' < tags.fw", "tags.fw IN ['v1.2.3-rc1']"),
            ("tags.a = 1 AND NOT (tags.b = 2 OR tags.fw < '2.0')", "NIN"),
            ("properties.reported.fw >= properties.desired.fw", "use ="),
            ("properties.reported.os <= tags.osVersion", "use ="),
            ("tags.version >= properties.desired.version", ""),
            ("properties.reported.$version > tags.version", ""),
            ("tags.fw = '3.10' OR tags.fw <> '3.9'", ""),
            ("tags.build >= 310 AND tags.volts < 3.3", ""),
            ("lastMessageTime < '2027-03-01T03:00:00.0000000Z'", ""),
            ("tags.host > 'a.example'", ""),
        ] {
            let text = QueryText::Condition(condition, Source::Devices);
            let warnings = text.stored_warnings_given(&desired).concat();
            assert!(warnings.contains(expected), "{condition}: {warnings}");
            assert_eq!(warnings.is_empty(), expected.is_empty(), "{condition}");
        }
    }
}
