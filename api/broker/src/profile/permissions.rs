//! Checks a profile's four lists of permissions.

use roost_model::plain::UserPart;

use super::Profile;
use super::parse::{InvalidProfile, invalid};
use crate::template::{CLIENT, Template, USER};

/// Maximum number of pairs of a `subscribe` and a `denySubscribe` template. A new filter is compared with each pair.
const MAX_PAIRS: usize = 100_000;
/// Maximum number of `%u`, `%c` and `{user:…}` per template, which bounds the template's size after substitution.
const MAX_SUBSTITUTIONS: usize = 8;

impl Profile {
    /// Returns each list with the name of its field.
    pub(super) fn permission_lists(&self) -> [(&'static str, &[Template]); 4] {
        [
            ("publish", &self.publish),
            ("subscribe", &self.subscribe),
            ("denyPublish", &self.deny_publish),
            ("denySubscribe", &self.deny_subscribe),
        ]
    }

    pub(super) fn check_pairs(&self) -> Result<(), InvalidProfile> {
        let (allowed, denied) = (self.subscribe.len(), self.deny_subscribe.len());
        if allowed * denied > MAX_PAIRS {
            let problem = format!(
                "has {denied} entries; at most {} are allowed beside the {allowed} of \"subscribe\"",
                MAX_PAIRS / allowed
            );
            return Err(invalid("denySubscribe", problem));
        }
        Ok(())
    }

    pub(super) fn check_substitutions(&self) -> Result<(), InvalidProfile> {
        for (field, templates) in self.permission_lists() {
            for text in templates.iter().map(Template::as_str) {
                let count = text.matches(USER).count()
                    + text.matches(CLIENT).count()
                    + UserPart::all_in(text).count();
                if count > MAX_SUBSTITUTIONS {
                    let problem = format!(
                        "{text:?} must have at most {MAX_SUBSTITUTIONS} of %u and %c, including {{user:…}}"
                    );
                    return Err(invalid(field, problem));
                }
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::super::Rights;
    use super::*;

    fn topics(count: usize) -> Vec<String> {
        (0..count).map(|number| format!("t/{number}")).collect()
    }

    #[test]
    fn lists_have_limits() {
        let parse = |json| Profile::from_json(json).map_err(|error| error.to_string());
        parse(json!({"denyPublish": topics(101)})).unwrap();
        parse(json!({"subscribe": topics(2000), "denySubscribe": topics(50)})).unwrap();
        for (json, expected) in [
            (json!({"publish": topics(2001)}), "at most 2000"),
            (
                json!({"publish": vec!["x".repeat(1024); 101]}),
                "at most 102400",
            ),
            (
                json!({"subscribe": topics(2000), "denySubscribe": topics(51)}),
                "at most 50",
            ),
            (json!({"commands": topics(101)}), "at most 100"),
        ] {
            let error = parse(json).unwrap_err();
            assert!(error.contains(expected), "{error}");
        }
    }

    #[test]
    fn a_part_of_the_user_name_confines_a_matching_device_and_refuses_others() {
        let json = json!({"publish": "#", "denyPublish": "x-{user:p_*}/#"});
        let profile = Profile::from_json(json).unwrap();
        let rights = |id: &str| Rights::new(&profile, &id.parse().unwrap());
        let printer = rights("p_1").unwrap();
        assert!(printer.check_publish("x-1/a").is_err() && printer.check_publish("x-2/a").is_ok());
        assert!(rights("q_1").is_err());
        for json in [
            json!({"publish": "{user:p_}"}),
            json!({"publish": "{user:*_*}"}),
            json!({"publish": "{user:p_*}{x}"}),
            json!({"publish": "#", "reported": {"topic": "{user:p_*}"}}),
            json!({"publish": "{user:p_*}", "reported": {"topic": "a"}}),
        ] {
            assert!(Profile::from_json(json.clone()).is_err(), "{json}");
        }
    }
}
