//! Suggests the nearest known name for a mistyped setting, parameter or field.
//!
//! Case and punctuation are ignored: `device_id`, `Device-ID` and `deviceId` are equal.

/// Longer input is not compared, because the cost is its length times the total length of the known names.
const MAX_NAME_BYTES: usize = 100;
/// Maximum edit distance for [`Reach::Related`].
const MAX_EDIT_DISTANCE: usize = 3;

/// How loosely to match. The more likely an unknown name is intentional, the stricter the match should be.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reach {
    /// At most a third of the letters differ. For names that may be intentional: `region` in a twin query means a tag,
    /// not `version`.
    Mistyped,
    /// Also matches a name with a prefix: `deviceId` suggests `id` in an import.
    Qualified,
    /// Matches substrings, or up to half of the letters differing. For closed lists such as settings, where every
    /// unknown name is a mistake.
    Related,
}

/// Returns the known name closest to `given` within `reach`. Ties go to the first.
pub fn nearest<'a>(
    given: &str,
    known: impl IntoIterator<Item = &'a str>,
    reach: Reach,
) -> Option<&'a str> {
    if given.len() > MAX_NAME_BYTES {
        return None;
    }
    let given = normalize(given);
    let candidates = known
        .into_iter()
        .filter_map(|name| Some((reach.distance(&given, &normalize(name))?, name)));
    candidates
        .min_by_key(|(distance, _)| *distance)
        .map(|(_, name)| name)
}

/// Returns whether the names are equal, ignoring case and punctuation.
pub fn is_same(one: &str, other: &str) -> bool {
    normalize(one) == normalize(other)
}

fn normalize(name: &str) -> String {
    let letters = name.chars().filter(|c| c.is_alphanumeric());
    letters.flat_map(char::to_lowercase).collect()
}

// === impl Reach ===

impl Reach {
    /// Ranks a match of normalized names by kind, then edit distance, then the first letter, which is rarely mistyped.
    fn distance(self, given: &str, known: &str) -> Option<(usize, usize, bool)> {
        let letters = |name: &str| name.chars().count();
        let given_len = letters(given);
        let other = letters(known);
        let edits = strsim::damerau_levenshtein(given, known);
        let is_mistyped = edits * 3 <= given_len.max(other);
        let first_differs = given.chars().next() != known.chars().next();
        match self {
            Reach::Mistyped => is_mistyped.then_some((0, edits, first_differs)),
            Reach::Qualified if is_mistyped => Some((0, edits, first_differs)),
            Reach::Qualified => (other > 0 && given.ends_with(known)).then_some((1, 0, false)),
            Reach::Related => {
                let is_substring =
                    given_len.min(other) > 2 && (given.contains(known) || known.contains(given));
                let rank = if is_substring { edits.min(1) } else { edits };
                (rank <= MAX_EDIT_DISTANCE.min(given_len / 2)).then_some((
                    rank,
                    edits,
                    first_differs,
                ))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn assert_suggestions(reach: Reach, known: &[&str], cases: &[(&str, Option<&str>)]) {
        for (given, expected) in cases {
            let found = nearest(given, known.iter().copied(), reach);
            assert_eq!(found, *expected, "{given}, {reach:?}");
        }
    }

    #[test]
    fn only_a_mistyped_name_gets_a_suggestion() {
        let known = ["deviceId", "version", "status", "etag", "tags", "id"];
        let cases = [
            ("devieId", Some("deviceId")),
            ("device_id", Some("deviceId")),
            ("DEVICE-ID", Some("deviceId")),
            ("satuts", Some("status")),
            ("state", Some("status")),
            ("tag", Some("tags")),
            ("region", None),
            ("stage", None),
            ("siteId", None),
            ("colour", None),
            ("", None),
            ("_", None),
        ];
        assert_suggestions(Reach::Mistyped, &known, &cases);
    }

    #[test]
    fn qualified_matching_allows_a_prefix() {
        let known = ["id", "importMode", "status", "tags"];
        let cases = [
            ("ImportModee", Some("importMode")),
            ("import_mode", Some("importMode")),
            ("deviceId", Some("id")),
            ("deviceStatus", Some("status")),
            ("statusOfIt", None),
            ("colour", None),
            ("", None),
        ];
        assert_suggestions(Reach::Qualified, &known, &cases);
    }

    #[test]
    fn related_matching_allows_substrings_in_both_directions() {
        let known = ["listen", "ports", "max_tokens", "idle_timeout"];
        let cases = [
            ("listen_on", Some("listen")),
            ("port", Some("ports")),
            ("timeout", Some("idle_timeout")),
            ("maxtoken", Some("max_tokens")),
            ("lsitne", Some("listen")),
            ("everything", None),
            ("", None),
        ];
        assert_suggestions(Reach::Related, &known, &cases);
        let levels = ["off", "error", "warn", "warning", "info", "debug", "trace"];
        let cases = [
            ("wran", Some("warn")),
            ("dbug", Some("debug")),
            ("loud", None),
        ];
        assert_suggestions(Reach::Related, &levels, &cases);
    }

    #[test]
    fn the_nearest_name_wins_and_ties_go_to_the_first() {
        let known = ["formal", "forms", "form"];
        assert_suggestions(
            Reach::Mistyped,
            &known,
            &[("from", Some("form")), ("forma", Some("formal"))],
        );
        assert_suggestions(Reach::Related, &known, &[("for", Some("form"))]);
        let twice = ["importMode", "ImportMode"];
        assert_suggestions(
            Reach::Qualified,
            &twice,
            &[("import_modes", Some("importMode"))],
        );
    }

    #[test]
    fn an_overlong_name_is_not_compared() {
        let long = "a".repeat(MAX_NAME_BYTES + 1);
        for reach in [Reach::Mistyped, Reach::Qualified, Reach::Related] {
            assert_eq!(nearest(&long, [long.as_str()], reach), None);
            assert_eq!(nearest(&long[1..], [&long[1..]], reach), Some(&long[1..]));
        }
        assert!(is_same("Primary_Key", "primaryKey") && is_same("КУХНЯ", "Кухня"));
        assert!(!is_same("primaryKeys", "primaryKey"));
    }
}
