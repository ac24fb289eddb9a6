//! Translates a mosquitto ACL file into profiles.
//!
//! mosquitto applies the first match among a user's `topic deny` rules, that user's other `topic` rules, all
//! `pattern deny` rules, and all other patterns. In a profile every denial comes first. Where a profile cannot
//! reproduce mosquitto's result, it grants less, and a warning names the line.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context as _, bail, ensure};
use roost_broker::{Filter, Profile};
use serde_json::{Value, json};

use super::lines::{entries, parse_each};

/// A parsed ACL file.
#[derive(Debug, Default)]
pub(super) struct Acl {
    users: BTreeMap<String, Section>,
    patterns: Vec<Rule>,
    /// The warnings with their line numbers. The number is `None` if the user does not appear in the file.
    warnings: BTreeSet<(Option<usize>, String)>,
}

/// The `topic` rules of one user.
#[derive(Debug, Default)]
struct Section {
    /// The number of the user's last `user` line.
    line: Option<usize>,
    rules: Vec<Rule>,
}

#[derive(Debug)]
struct Rule {
    line: usize,
    access: Access,
    filter: Filter,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Access {
    Read,
    Write,
    ReadWrite,
    Deny,
}

impl Acl {
    /// Parses a file. Fails on invalid syntax, and on a `deny` rule that no profile can express.
    pub(super) fn parse(text: &str) -> anyhow::Result<Self> {
        ensure!(
            entries(text).next().is_some(),
            "the file has no rules; without an ACL, use --profile unrestricted"
        );
        let mut acl = Self::default();
        let mut user: Option<String> = None;
        parse_each(text, |line, entry| {
            match split_word(entry) {
                ("user", "") => bail!("expected a name after `user`"),
                ("user", name) => {
                    acl.users.entry(name.to_owned()).or_default().line = Some(line);
                    user = Some(name.to_owned());
                }
                ("topic", rule) => acl.add_topic(user.as_deref(), Rule::parse(line, rule)?)?,
                ("pattern", rule) => {
                    let rule = Rule::parse(line, rule)?;
                    if acl.is_translatable(&rule, true)? {
                        acl.patterns.push(rule);
                    }
                }
                // The error does not quote the line, in case a password file was passed by mistake.
                _ => bail!("expected `user`, `topic` or `pattern`"),
            }
            Ok(())
        })?;
        Ok(acl)
    }

    fn add_topic(&mut self, user: Option<&str>, rule: Rule) -> anyhow::Result<()> {
        let Some(user) = user else {
            self.warn(&rule, "is skipped: rules before the first `user` are for anonymous clients, which the hub refuses");
            return Ok(());
        };
        if self.is_translatable(&rule, false)? {
            self.users
                .entry(user.to_owned())
                .or_default()
                .rules
                .push(rule);
        }
        Ok(())
    }

    /// Returns whether a profile can express a rule, and warns if not. Fails instead for a `deny` rule, because
    /// skipping it would widen access.
    fn is_translatable(&mut self, rule: &Rule, is_pattern: bool) -> anyhow::Result<bool> {
        let topic = rule.filter.as_str();
        if topic.starts_with("$SYS") && rule.grants(Access::Read) {
            self.warn(rule, "gets no statistics: the hub does not publish to $SYS");
        }
        let problem = if topic.contains(['{', '}']) {
            "a profile cannot have literal braces"
        } else if !is_pattern && (topic.contains("%u") || topic.contains("%c")) {
            "%u and %c are literal text in a `topic` rule; did you mean `pattern`?"
        } else {
            return Ok(true);
        };
        ensure!(
            rule.access != Access::Deny,
            "cannot deny {topic:?}: {problem}"
        );
        self.warn(rule, &format!("is skipped: {problem}"));
        Ok(false)
    }

    fn warn(&mut self, rule: &Rule, problem: &str) {
        self.warnings.insert(rule.warning(problem));
    }

    /// Removes a user's rules, and returns them with the patterns as the JSON of a valid profile.
    pub(super) fn take_profile(&mut self, user: &str) -> anyhow::Result<Value> {
        let user_acl = self.users.remove(user).unwrap_or_default();
        let mut profile = json!({
            "description": "Imported from a mosquitto ACL file",
            "connections": "many",
            "offline": "stream",
            "onDenied": "drop",
            "queueQos0": false,
            "queueWithoutSession": false,
        });
        for (direction, grant_field, deny_field) in [
            (Access::Write, "publish", "denyPublish"),
            (Access::Read, "subscribe", "denySubscribe"),
        ] {
            let (granted, denied) = self.templates(user, &user_acl.rules, direction);
            for (field, templates) in [(grant_field, granted), (deny_field, denied)] {
                if !templates.is_empty() {
                    profile[field] = json!(templates);
                }
            }
        }
        if profile["publish"].is_null() && profile["subscribe"].is_null() {
            self.warnings.insert((
                user_acl.line,
                format!("no rule grants a topic to the user {user:?}"),
            ));
        }
        Profile::from_json(profile.clone())
            .with_context(|| at_line(user_acl.line, &format!("the rules of the user {user:?}")))?;
        Ok(profile)
    }

    /// Returns the topic templates that a user is granted, and those that are denied, for reading or writing as
    /// `direction` selects.
    fn templates(
        &mut self,
        user: &str,
        user_acl: &[Rule],
        direction: Access,
    ) -> (BTreeSet<String>, BTreeSet<String>) {
        let grants = || user_acl.iter().filter(|rule| rule.grants(direction));
        let denials = user_acl.iter().filter(|rule| rule.access == Access::Deny);
        let mut granted: BTreeSet<_> = grants().map(|rule| rule.generalized(user)).collect();
        let mut denied: BTreeSet<_> = denials.map(|rule| rule.generalized(user)).collect();
        for pattern in &self.patterns {
            if user.contains(['+', '#']) {
                let problem = format!(
                    "is skipped for {user:?}: mosquitto applies no pattern to a name with + or #"
                );
                self.warnings.insert(pattern.warning(&problem));
            } else if pattern.grants(direction) {
                granted.insert(pattern.filter.to_string());
            } else if pattern.access == Access::Deny {
                let filter = pattern.expanded(user);
                if grants().any(|rule| rule.filter.covers(&filter)) {
                    continue;
                }
                denied.insert(pattern.filter.to_string());
                for rule in grants().filter(|rule| rule.filter.intersect(&filter).is_some()) {
                    let problem = format!(
                        "is restricted by the `pattern deny` on line {}, unlike in mosquitto",
                        pattern.line
                    );
                    self.warnings.insert(rule.warning(&problem));
                }
            }
        }
        (granted, denied)
    }

    /// Returns all warnings, including one for each user that was never passed to [`Self::take_profile`].
    pub(super) fn into_warnings(self) -> Vec<String> {
        let mut warnings = self.warnings;
        for (user, section) in self.users {
            warnings.insert((
                section.line,
                format!("the user {user:?} is skipped: it is not in the password file"),
            ));
        }
        warnings
            .iter()
            .map(|(line, text)| at_line(*line, text))
            .collect()
    }
}

impl Rule {
    /// Parses `[ACCESS] TOPIC`. `ACCESS` is required if the topic contains spaces.
    fn parse(line: usize, text: &str) -> anyhow::Result<Self> {
        let (access, topic) = match split_word(text) {
            (topic, "") | ("readwrite", topic) => (Access::ReadWrite, topic),
            ("read", topic) => (Access::Read, topic),
            ("write", topic) => (Access::Write, topic),
            ("deny", topic) => (Access::Deny, topic),
            (other, _) => {
                bail!("unknown access {other:?}: expected read, write, readwrite or deny")
            }
        };
        let filter = Filter::parse(topic).with_context(|| format!("invalid topic {topic:?}"))?;
        Ok(Self {
            line,
            access,
            filter,
        })
    }

    fn grants(&self, direction: Access) -> bool {
        self.access == direction || self.access == Access::ReadWrite
    }

    fn warning(&self, problem: &str) -> (Option<usize>, String) {
        (
            Some(self.line),
            format!("the rule for {:?} {problem}", self.filter.as_str()),
        )
    }

    /// Returns the topic with `%u` in each level that is the user's name, so that similar users share a profile.
    fn generalized(&self, user: &str) -> String {
        // `%u` does not stand for these names in every position.
        let is_special = user == "devices" || user.contains(['+', '#', '$', '%']);
        let levels = self.filter.as_str().split('/');
        let levels = levels.map(|level| {
            if level == user && !is_special {
                "%u"
            } else {
                level
            }
        });
        levels.collect::<Vec<_>>().join("/")
    }

    /// Expands a pattern into a filter: `%u` becomes `user`, and each level with `%c` becomes `+`.
    fn expanded(&self, user: &str) -> Filter {
        let levels = self.filter.as_str().split('/');
        let levels = levels.map(|level| if level.contains("%c") { "+" } else { level });
        let text = levels.collect::<Vec<_>>().join("/").replace("%u", user);
        Filter::parse(&text).unwrap_or_else(|_| self.filter.clone())
    }
}

fn split_word(text: &str) -> (&str, &str) {
    let (word, rest) = text.split_once(char::is_whitespace).unwrap_or((text, ""));
    (word, rest.trim_start())
}

fn at_line(line: Option<usize>, text: &str) -> String {
    match line {
        Some(line) => format!("line {line}: {text}"),
        None => text.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn users_with_similar_rules_share_a_profile_and_patterns_apply_to_all() {
        let text = "# lamps\r\nuser a\r\n\ttopic  home/a/#  \r\n\r\nuser Big Lamp\rtopic\treadwrite home/Big Lamp/#\npattern write c/%c";
        let mut acl = Acl::parse(text).unwrap();
        let profile = acl.take_profile("a").unwrap();
        assert_eq!(profile["publish"], json!(["c/%c", "home/%u/#"]));
        assert_eq!(profile["subscribe"], json!(["home/%u/#"]));
        assert_eq!(acl.take_profile("Big Lamp").unwrap(), profile);
        assert_eq!(
            acl.take_profile("other").unwrap()["publish"],
            json!(["c/%c"])
        );
        assert!(acl.into_warnings().is_empty());
    }

    #[test]
    fn a_users_own_grant_overrides_a_denying_pattern() {
        let mut acl =
            Acl::parse("pattern #\npattern deny s/#\nuser a\ntopic read #\ntopic deny x").unwrap();
        let profile = acl.take_profile("a").unwrap();
        assert_eq!(profile["denyPublish"], json!(["s/#", "x"]));
        assert_eq!(profile["denySubscribe"], json!(["x"]));
    }

    #[test]
    fn rules_that_cannot_be_translated_are_named_with_their_lines() {
        let text = "topic #\nuser a\ntopic read $SYS/#\ntopic x/%u\ntopic {device}\ntopic s/1\nuser gone\npattern deny s/#";
        let mut acl = Acl::parse(text).unwrap();
        assert_eq!(acl.take_profile("a").unwrap()["publish"], json!(["s/1"]));
        let warnings = acl.into_warnings();
        let lines: Vec<_> = warnings.iter().map(|warning| &warning[..6]).collect();
        assert_eq!(
            lines,
            ["line 1", "line 3", "line 4", "line 5", "line 6", "line 7"]
        );
    }

    #[test]
    fn invalid_lines_and_untranslatable_denials_are_errors() {
        for line in [
            "user",
            "topic",
            "topic raed a",
            "topic a/#/b",
            "topic deny {x}",
            "b:hunter2",
        ] {
            let error = Acl::parse(&format!("user a\n{line}"))
                .unwrap_err()
                .to_string();
            assert!(
                error.contains("line 2: ") && !error.contains("hunter2"),
                "{error}"
            );
        }
    }
}
