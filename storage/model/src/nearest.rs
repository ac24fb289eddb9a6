//! Suggests the nearest known name for a mistyped setting, member of a document, parameter or field of a
//! twin.
//!
//! Letter case and signs make no difference: `device_id`, `Device-ID` and `deviceId` are one name.

/// Characters of the longest name that is compared: each one costs as much as all known names have.
const LONGEST: usize = 100;
/// More changes than these make another setting.
const FAR: usize = 3;

/// How far a name may be from the one that was meant. The more else it could stand for, the closer it has to be.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reach {
    /// Mistyped, by a third of its letters at most. For names that may be right elsewhere: `region` in a
    /// query of twins means a tag, not `version`.
    Mistyped,
    /// Or with another word before it: `deviceId` is `id` in an import.
    Qualified,
    /// Or with more or fewer words, or half of its letters mistyped. For closed lists such as settings, where every
    /// other name is a mistake.
    Related,
}

/// The known name that `given` is nearest to, if it is within reach. Of several that are equally near it is the first.
pub fn nearest<'a>(
    given: &str,
    known: impl IntoIterator<Item = &'a str>,
    reach: Reach,
) -> Option<&'a str> {
    if given.len() > LONGEST {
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

/// Whether names differ in letter case and signs alone.
pub fn is_same(one: &str, other: &str) -> bool {
    plain(one) == plain(other)
}

fn plain(name: &str) -> String {
    let letters = name.chars().filter(|c| c.is_alphanumeric());
    letters.map(|c| c.to_ascii_lowercase()).collect()
}

// === impl Reach ===

impl Reach {
    /// Compares plain names: by how they are alike, then by the letters that differ, then by the first one, which is
    /// mistyped least.
    fn distance(self, given: &str, known: &str) -> Option<(usize, usize, bool)> {
        let letters = |name: &str| name.chars().count();
        let (own, other) = (letters(given), letters(known));
        let changes = strsim::damerau_levenshtein(given, known);
        let is_mistyped = changes * 3 <= own.max(other);
        let begins_otherwise = given.chars().next() != known.chars().next();
        match self {
            Reach::Mistyped => is_mistyped.then_some((0, changes, begins_otherwise)),
            Reach::Qualified if is_mistyped => Some((0, changes, begins_otherwise)),
            Reach::Qualified => (other > 0 && given.ends_with(known)).then_some((1, 0, false)),
            Reach::Related => {
                let is_part =
                    own.min(other) > 2 && (given.contains(known) || known.contains(given));
                let rank = if is_part { changes.min(1) } else { changes };
                (rank <= FAR.min(own / 2)).then_some((rank, changes, begins_otherwise))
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
    fn a_word_before_the_name_is_no_other_name_where_documents_differ_in_that() {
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
    fn the_nearest_name_comes_before_the_first_and_the_first_before_equals() {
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
        let long = "a".repeat(LONGEST + 1);
        for reach in [Reach::Mistyped, Reach::Qualified, Reach::Related] {
            assert_eq!(nearest(&long, [long.as_str()], reach), None);
            assert_eq!(nearest(&long[1..], [&long[1..]], reach), Some(&long[1..]));
        }
        assert!(is_same("Primary_Key", "primaryKey"));
        assert!(!is_same("primaryKeys", "primaryKey"));
    }
}
