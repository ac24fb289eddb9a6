//! Translates a mosquitto ACL file into the permissions of its users.
//!
//! mosquitto applies the first match among a user's `topic deny` rules, that user's other `topic` rules, all
//! `pattern deny` rules, and all other patterns. In a profile every denial comes first. Where a profile cannot
//! reproduce mosquitto's result, it grants less, and a warning names the line.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context as _, bail, ensure};
use roost_broker::{Filter, is_reserved_topic, user_of_device};
use roost_model::plain::TopicNames;
use serde_json::Value;

use super::lines::{entries, parse_each};
use super::passwords::User;
use super::permissions::{List, Permissions, to_profile};

/// A parsed ACL file.
#[derive(Debug, Default)]
pub(super) struct Acl {
    users: BTreeMap<String, Section>,
    patterns: Vec<Rule>,
    warnings: Warnings,
}

/// Warnings with their line numbers. The number is `None` for a user that does not appear in the file.
type Warnings = BTreeSet<(Option<usize>, String)>;

/// The `topic` rules of one user.
#[derive(Debug, Default)]
struct Section {
    /// The number of the user's last `user` line.
    line: usize,
    rules: Vec<Rule>,
}

#[derive(Debug, Clone)]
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
                    acl.users.entry(name.to_owned()).or_default().line = line;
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
        if is_reserved_topic(topic) && rule.access != Access::Deny {
            let problem = if rule.grants(Access::Write) {
                "allows no publishing: these topics are reserved for the hub, which drops messages to them"
            } else {
                "gets no messages of plain MQTT clients: these topics are reserved for the hub"
            };
            self.warn(rule, problem);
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

    pub(super) fn warn_at(&mut self, line: usize, warning: String) {
        self.warnings.insert((Some(line), warning));
    }

    /// Returns the line and name of each user.
    pub(super) fn users(&self) -> Vec<(usize, String)> {
        let users = self.users.iter();
        Vec::from_iter(users.map(|(name, section)| (section.line, name.clone())))
    }

    /// Returns the permissions that a user has by its own rules and by the patterns.
    pub(super) fn permissions_of(&mut self, user: &User) -> anyhow::Result<Permissions> {
        let name = user.name.as_str();
        let section = self.users.get(name);
        let line = section.map(|section| section.line);
        let rules = section.map_or(&[][..], |section| section.rules.as_slice());
        let patterns = patterns_for(user, &self.patterns, &mut self.warnings)?;
        let lists = lists(name, rules, &patterns, &mut self.warnings);
        if !grants_any(&lists) {
            let warning = format!("no rule grants a topic to the user {name:?}");
            self.warnings.insert((line, warning));
        }
        Permissions::new(user.device.clone(), lists)
            .with_context(|| at_line(line, &format!("the rules of the user {name:?}")))
    }

    /// Returns the profile of a user without rules of its own, or `None` if no pattern grants a topic.
    pub(super) fn common_profile(&self) -> Option<Value> {
        let lists = lists("", &[], &self.patterns, &mut Warnings::new());
        grants_any(&lists).then(|| to_profile(&lists, str::to_owned))
    }

    pub(super) fn into_warnings(self) -> Vec<String> {
        let warnings = self.warnings.iter();
        Vec::from_iter(warnings.map(|(line, text)| at_line(*line, text)))
    }
}

/// Returns the patterns that apply to a user.
fn patterns_for(
    user: &User,
    patterns: &[Rule],
    warnings: &mut Warnings,
) -> anyhow::Result<Vec<Rule>> {
    let name = user.name.as_str();
    let names = TopicNames::new(user.device.as_str(), name, None);
    let mut applicable = Vec::new();
    for mut pattern in patterns.iter().cloned() {
        if name.contains(['+', '#']) {
            let problem = format!(
                "is skipped for {name:?}: mosquitto applies no pattern to a name with + or #"
            );
            warnings.insert(pattern.warning(&problem));
            continue;
        }
        let text = pattern.filter.as_str();
        if pattern.access != Access::Deny && names.grant(text).is_none() {
            let problem =
                format!("grants nothing to {name:?}: that first level is reserved for the hub");
            warnings.insert(pattern.warning(&problem));
        }
        // The hub takes a name such as `a%20b` for the id of the user `a b`, whose topics `%u` would then grant.
        if user_of_device(&user.device) != name {
            pattern.filter = Filter::parse(&text.replace("%u", name))?;
        }
        applicable.push(pattern);
    }
    Ok(applicable)
}

/// Returns a profile's four lists for a user's own rules and the patterns.
fn lists(user: &str, rules: &[Rule], patterns: &[Rule], warnings: &mut Warnings) -> Vec<List> {
    let mut lists = Vec::new();
    for (direction, grant_field, deny_field) in [
        (Access::Write, "publish", "denyPublish"),
        (Access::Read, "subscribe", "denySubscribe"),
    ] {
        let grants = || rules.iter().filter(|rule| rule.grants(direction));
        let mut denying_patterns = BTreeSet::new();
        for pattern in patterns.iter().filter(|rule| rule.access == Access::Deny) {
            let filter = pattern.expanded(user);
            if grants().any(|rule| rule.filter.covers(&filter)) {
                continue;
            }
            denying_patterns.insert(pattern.filter.to_string());
            for rule in grants().filter(|rule| rule.filter.intersect(&filter).is_some()) {
                let line = pattern.line;
                let problem = format!(
                    "is restricted by the `pattern deny` on line {line}, unlike in mosquitto"
                );
                warnings.insert(rule.warning(&problem));
            }
        }
        lists.push(List {
            field: grant_field,
            topics: filters(grants()),
            patterns: filters(patterns.iter().filter(|rule| rule.grants(direction))),
        });
        lists.push(List {
            field: deny_field,
            topics: filters(rules.iter().filter(|rule| rule.access == Access::Deny)),
            patterns: denying_patterns,
        });
    }
    lists
}

fn filters<'a>(rules: impl Iterator<Item = &'a Rule>) -> BTreeSet<String> {
    rules.map(|rule| rule.filter.to_string()).collect()
}

fn grants_any(lists: &[List]) -> bool {
    let mut grants = lists
        .iter()
        .filter(|list| matches!(list.field, "publish" | "subscribe"));
    grants.any(|list| !list.topics.is_empty() || !list.patterns.is_empty())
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
    use roost_broker::device_of_user;
    use serde_json::json;

    use super::*;

    /// Returns a user's preferred profile.
    fn profile_of(acl: &mut Acl, name: &str) -> Value {
        let user = User {
            line: 1,
            name: name.to_owned(),
            device: device_of_user(name).unwrap(),
            hash: None,
        };
        let permissions = acl.permissions_of(&user).unwrap();
        permissions.profiles().remove(0)
    }

    #[test]
    fn users_with_similar_rules_share_a_profile_and_patterns_apply_to_all() {
        let text = "# lamps\r\nuser a\r\n\ttopic  home/a/#  \r\n\r\nuser Big Lamp\rtopic\treadwrite home/Big Lamp/#\npattern write c/%c";
        let mut acl = Acl::parse(text).unwrap();
        let profile = profile_of(&mut acl, "a");
        assert_eq!(profile["publish"], json!(["c/%c", "home/%u/#"]));
        assert_eq!(profile["subscribe"], json!(["home/%u/#"]));
        assert_eq!(profile_of(&mut acl, "Big Lamp"), profile);
        assert_eq!(profile_of(&mut acl, "other")["publish"], json!(["c/%c"]));
        assert!(acl.into_warnings().is_empty());
    }

    #[test]
    fn a_users_own_grant_overrides_a_denying_pattern() {
        let mut acl =
            Acl::parse("pattern #\npattern deny s/#\nuser a\ntopic read #\ntopic deny x").unwrap();
        let profile = profile_of(&mut acl, "a");
        assert_eq!(profile["denyPublish"], json!(["s/#", "x"]));
        assert_eq!(profile["denySubscribe"], json!(["x"]));
    }

    #[test]
    fn rules_that_cannot_be_translated_are_named_with_their_lines() {
        let text = "topic #\nuser a\ntopic read $SYS/#\ntopic x/%u\ntopic {device}\ntopic s/1\npattern deny s/#";
        let mut acl = Acl::parse(text).unwrap();
        assert_eq!(profile_of(&mut acl, "a")["publish"], json!(["s/1"]));
        let warnings = acl.into_warnings();
        let lines: Vec<_> = warnings.iter().map(|warning| &warning[..6]).collect();
        assert_eq!(lines, ["line 1", "line 3", "line 4", "line 5", "line 6"]);
    }

    #[test]
    fn a_rule_that_grants_only_reserved_topics_gets_a_warning() {
        for (rule, is_reserved) in [
            ("topic write devices/d1/messages/events/#", true),
            ("topic read devices/+/messages/events", true),
            ("topic devices/d1/modules/+/messages/events/x", true),
            ("topic $roost/#", true),
            ("pattern write devices/%c/messages/events/#", true),
            ("pattern write %u/#", true),
            ("topic devices/d1/messages/#", false),
            ("topic devices/#", false),
            ("topic deny $roost/#", false),
        ] {
            let mut acl = Acl::parse(&format!("user devices\ntopic a\n{rule}")).unwrap();
            profile_of(&mut acl, "devices");
            let warnings = acl.into_warnings().concat();
            assert_eq!(
                warnings.starts_with("line 3: "),
                is_reserved,
                "{rule}: {warnings}"
            );
        }
    }

    #[test]
    fn a_name_that_looks_encoded_does_not_get_the_topics_of_the_decoded_name() {
        let mut acl = Acl::parse("pattern u/%u").unwrap();
        assert_eq!(profile_of(&mut acl, "a%20b")["publish"], json!(["u/a%20b"]));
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
