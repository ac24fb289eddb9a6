//! Parses and validates query strings.

use percent_encoding::percent_decode_str;
use roost_model::Timestamp;
use roost_model::nearest::{Reach, is_same, nearest};

use crate::error::ApiError;

/// Other names by which tools ask for a dry run.
const DRY_RUN_NAMES: [&str; 4] = ["dry", "whatIf", "validateOnly", "preview"];

/// The decoded query of a request. Names are compared case-insensitively, as in IoT Hub; a plus sign stays a plus
/// sign, because time zones need it, except in free text.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Query(Vec<(String, String)>);

impl Query {
    /// Errors: ArgumentInvalid when a name or value is not UTF-8 after percent-decoding.
    pub(crate) fn parse(raw: &str) -> Result<Self, ApiError> {
        raw.split('&')
            .filter(|pair| !pair.is_empty())
            .map(|pair| {
                let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
                // Forms and most libraries write a plus sign for a space. In ids, a plus sign is literal.
                let is_free_text = ["text", "field", "group", "subject", "where", "sort"]
                    .iter()
                    .any(|free| name.eq_ignore_ascii_case(free));
                let value = if is_free_text {
                    decode(&value.replace('+', " "))?
                } else {
                    decode(value)?
                };
                Ok((decode(name)?, value))
            })
            .collect::<Result<_, _>>()
            .map(Query)
    }

    /// Returns the value of a parameter that may be given once. Errors: ArgumentInvalid when given twice.
    pub(crate) fn get(&self, name: &str) -> Result<Option<&str>, ApiError> {
        let mut values = self
            .0
            .iter()
            .filter(|(given, _)| given.eq_ignore_ascii_case(name));
        let first = values.next().map(|(_, value)| value.as_str());
        match values.next() {
            None => Ok(first),
            Some(_) => Err(ApiError::invalid(format!(
                "query parameter {name} is given twice"
            ))),
        }
    }

    /// Returns the values of a parameter that may be repeated.
    pub(crate) fn all<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a str> {
        let given = self
            .0
            .iter()
            .filter(move |(given, _)| given.eq_ignore_ascii_case(name));
        given.map(|(_, value)| value.as_str())
    }

    /// Refuses parameters other than `known` and `api-version`, whose value is ignored.
    pub(crate) fn only(&self, known: &[&str]) -> Result<(), ApiError> {
        let is_known = |name: &str| {
            name.eq_ignore_ascii_case("api-version")
                || known.iter().any(|known| known.eq_ignore_ascii_case(name))
        };
        match self.0.iter().find(|(name, _)| !is_known(name)) {
            None => Ok(()),
            Some((name, _)) => {
                let suggestion = nearest(name, known.iter().copied(), Reach::Qualified);
                let suggestion = suggestion.map_or_else(String::new, |suggestion| {
                    format!(", did you mean {suggestion}?")
                });
                let text = format!("unknown query parameter {name}{suggestion}");
                Err(ApiError::invalid(text))
            }
        }
    }

    /// Refuses unknown parameters that are unsafe to ignore: a misspelt or unsupported dry run, and a misspelt
    /// `removeSettings`.
    pub(crate) fn check_safety_flags(&self, known: &[&str]) -> Result<(), ApiError> {
        for (name, value) in &self.0 {
            if value.eq_ignore_ascii_case("false")
                || known.iter().any(|known| known.eq_ignore_ascii_case(name))
            {
                continue;
            }
            let is_dry_run = nearest(name, ["dryRun"], Reach::Qualified).is_some()
                || DRY_RUN_NAMES.iter().any(|other| is_same(name, other));
            let advice = if is_dry_run && known.contains(&"dryRun") {
                "did you mean dryRun?"
            } else if is_dry_run {
                "this route has no dry run"
            } else if known.contains(&"removeSettings")
                && nearest(name, ["removeSettings", "remove"], Reach::Mistyped).is_some()
            {
                "did you mean removeSettings?"
            } else {
                continue;
            };
            return Err(ApiError::invalid(format!(
                "unknown query parameter {name}: {advice}"
            )));
        }
        Ok(())
    }

    /// Parses `true` or `false`, case-insensitively. An absent parameter is `false`.
    pub(crate) fn flag(&self, name: &str) -> Result<bool, ApiError> {
        match self.get(name)? {
            None => Ok(false),
            Some(text) if text.eq_ignore_ascii_case("true") => Ok(true),
            Some(text) if text.eq_ignore_ascii_case("false") => Ok(false),
            Some(_) => Err(ApiError::invalid(format!("{name} must be true or false"))),
        }
    }

    /// Parses a time, if the parameter is present.
    pub(crate) fn time(&self, name: &str) -> Result<Option<Timestamp>, ApiError> {
        let time = self.get(name)?.map(Timestamp::parse_strict).transpose();
        time.map_err(|error| ApiError::invalid(format!("{name} {error}")))
    }

    /// Parses an integer within `range`. Returns `default` if the parameter is absent.
    pub(crate) fn number(
        &self,
        name: &str,
        range: std::ops::RangeInclusive<u64>,
        default: u64,
    ) -> Result<u64, ApiError> {
        let Some(text) = self.get(name)? else {
            return Ok(default);
        };
        match text.parse() {
            Ok(number) if range.contains(&number) => Ok(number),
            _ => Err(ApiError::invalid(format!(
                "{name} must be a whole number from {} to {}",
                range.start(),
                range.end()
            ))),
        }
    }
}

fn decode(text: &str) -> Result<String, ApiError> {
    percent_decode_str(text)
        .decode_utf8()
        .map(|text| text.into_owned())
        .map_err(|_| ApiError::invalid("the query is not UTF-8"))
}

#[cfg(test)]
mod tests {
    use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
    use proptest::prelude::*;

    use super::Query;

    #[test]
    fn the_value_of_api_version_does_not_matter() {
        let query = Query::parse("api-version=nonsense&from=earliest").unwrap();
        query.only(&["from"]).unwrap();
        assert_eq!(query.get("from").unwrap(), Some("earliest"));
    }

    #[test]
    fn an_unknown_parameter_is_named() {
        let error = Query::parse("form=earliest")
            .unwrap()
            .only(&["from"])
            .unwrap_err();
        let text = error.to_string();
        assert!(text.contains("form, did you mean from?"), "{text}");
    }

    #[test]
    fn a_misspelt_or_unsupported_safety_flag_is_refused() {
        for (text, known, is_accepted) in [
            ("dry-run=true", "dryRun", false),
            ("dry_run", "dryRun", false),
            ("what-if=1", "dryRun", false),
            ("dryRun=true", "removeSettings", false),
            ("remove-settings=true", "removeSettings", false),
            ("DRYRUN=true&api-version=1&timeout=5", "dryRun", true),
            ("dry-run=false", "dryRun", true),
            ("try=2", "reject", true),
        ] {
            let checked = Query::parse(text).unwrap().check_safety_flags(&[known]);
            assert_eq!(checked.is_ok(), is_accepted, "{text}");
        }
    }

    #[test]
    fn a_parameter_given_twice_is_refused() {
        assert!(Query::parse("top=1&TOP=2").unwrap().get("top").is_err());
    }

    #[test]
    fn a_name_without_value_has_an_empty_value() {
        assert_eq!(
            Query::parse("reject").unwrap().get("reject").unwrap(),
            Some("")
        );
    }

    #[test]
    fn numbers_outside_their_range_are_refused() {
        for text in [
            "top=0",
            "top=11",
            "top=-1",
            "top=ten",
            "top=",
            "top=99999999999999999999",
        ] {
            assert!(
                Query::parse(text)
                    .unwrap()
                    .number("top", 1..=10, 5)
                    .is_err(),
                "{text}"
            );
        }
        assert_eq!(
            Query::parse("").unwrap().number("top", 1..=10, 5).unwrap(),
            5
        );
        assert_eq!(
            Query::parse("top=10")
                .unwrap()
                .number("top", 1..=10, 5)
                .unwrap(),
            10
        );
    }

    proptest! {
        #[test]
        fn every_encoded_pair_is_read_back(name in "[a-z]{1,8}", value in ".{0,40}") {
            let encoded = utf8_percent_encode(&value, NON_ALPHANUMERIC);
            let query = Query::parse(&format!("{name}={encoded}")).unwrap();
            prop_assert_eq!(query.get(&name).unwrap(), Some(value.as_str()));
        }

        #[test]
        fn no_text_makes_the_parser_panic(text in ".{0,80}") {
            let _ = Query::parse(&text);
        }
    }
}
