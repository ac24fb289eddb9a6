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
    let given = plain(given);
    let within_reach = known
        .into_iter()
        .filter_map(|name| Some((reach.distance(&given, &plain(name))?, name)));
    within_reach
        .min_by_key(|(distance, _)| *distance)
        .map(|(_, name)| name)
}

/// Returns whether the names are equal, ignoring case and punctuation.
pub fn is_same(one: &str, other: &str) -> bool {
    plain(one) == plain(other)
}

fn plain(name: &str) -> String {
    let letters = name.chars().filter(|c| c.is_alphanumeric());
    letters.map(|c| c.to_ascii_lowercase()).collect()
}

// === impl Reach ===

impl Reach {
    /// Ranks a match of normalized names by kind, then edit distance, then the first letter, which is rarely mistyped.
    fn distance(self, given: &str, known: &str) -> Option<(usize, usize, bool)> {
        let letters = |name: &str| name.chars().count();
        let own = letters(given);
        let other = letters(known);
        let changes = strsim::damerau_levenshtein(given, known);
        let is_mistyped = changes * 3 <= own.max(other);
        let first_differs = given.chars().next() != known.chars().next();
        match self {
            Reach::Mistyped => is_mistyped.then_some((0, changes, first_differs)),
            Reach::Qualified if is_mistyped => Some((0, changes, first_differs)),
            Reach::Qualified => (other > 0 && given.ends_with(known)).then_some((1, 0, false)),
            Reach::Related => {
                let is_part =
                    own.min(other) > 2 && (given.contains(known) || known.contains(given));
                let rank = if is_part { changes.min(1) } else { changes };
                (rank <= MAX_EDIT_DISTANCE.min(own / 2)).then_some((rank, changes, first_differs))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn assert_meant(reach: Reach, known: &[&str], cases: &[(&str, Option<&str>)]) {
        for (given, meant) in cases {
            let found = nearest(given, known.iter().copied(), reach);
            assert_eq!(found, *meant, "{given}, {reach:?}");
        }
    }

    #[test]
    fn a_mistyped_name_leads_to_the_right_one_and_another_name_to_none() {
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
        assert_meant(Reach::Mistyped, &known, &cases);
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
        assert_meant(Reach::Qualified, &known, &cases);
    }

    #[test]
    fn a_setting_is_found_by_a_part_of_its_name_and_by_more_than_it() {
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
        assert_meant(Reach::Related, &known, &cases);
        let levels = ["off", "error", "warn", "warning", "info", "debug", "trace"];
        let cases = [
            ("wran", Some("warn")),
            ("dbug", Some("debug")),
            ("loud", None),
        ];
        assert_meant(Reach::Related, &levels, &cases);
    }

    #[test]
    fn the_nearest_name_wins_and_ties_go_to_the_first() {
        let known = ["formal", "forms", "form"];
        assert_meant(
            Reach::Mistyped,
            &known,
            &[("from", Some("form")), ("forma", Some("formal"))],
        );
        assert_meant(Reach::Related, &known, &[("for", Some("form"))]);
        let twice = ["importMode", "ImportMode"];
        assert_meant(
            Reach::Qualified,
            &twice,
            &[("import_modes", Some("importMode"))],
        );
    }

    #[test]
    fn a_name_longer_than_any_is_not_compared() {
        let long = "a".repeat(MAX_NAME_BYTES + 1);
        for reach in [Reach::Mistyped, Reach::Qualified, Reach::Related] {
            assert_eq!(nearest(&long, [long.as_str()], reach), None);
            assert_eq!(nearest(&long[1..], [&long[1..]], reach), Some(&long[1..]));
        }
        assert!(is_same("Primary_Key", "primaryKey"));
        assert!(!is_same("primaryKeys", "primaryKey"));
    }
}
