//! Reads and checks the JSON of a profile.

use roost_model::Limits;
use roost_model::nearest::{Reach, nearest};
use serde::Deserialize;
use serde_json::Value;
use thiserror::Error;

use super::{MAX_QOS_2_IN_FLIGHT, Methods, Offline, Profile, Reported};
use crate::filter::Filter;
use crate::template::{CHILD, DEVICE, METHOD, RID, Template, USER_PART, is_pattern};

/// Maximum number of entries per list of mappings. Each publish is compared with all of them.
const MAX_ENTRIES: usize = 100;
const MAX_TEMPLATE_BYTES: usize = 1024;
/// Maximum number of templates per list of permissions. Each message is compared with all of them.
const MAX_PERMISSIONS: usize = 2000;
/// Maximum size of a list's templates together. Each connection has a copy of them.
const MAX_LIST_BYTES: usize = MAX_ENTRIES * MAX_TEMPLATE_BYTES;

const FIELDS: [&str; 21] = [
    "description",
    "publish",
    "subscribe",
    "connections",
    "offline",
    "commands",
    "upgradeQos",
    "reported",
    "desired",
    "methods",
    "children",
    "createChildren",
    "denyPublish",
    "denySubscribe",
    "onDenied",
    "queueQos0",
    "queueWithoutSession",
    "maxQos2InFlight",
    "notices",
    "sharedSubscriptions",
    "replies",
];

/// A validation error in a profile.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("invalid profile: {field}: {problem}")]
pub struct InvalidProfile {
    field: String,
    problem: String,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object with `topic` and `path`")]
struct ReportedJson {
    topic: String,
    #[serde(default)]
    path: String,
}

#[derive(Deserialize)]
#[serde(
    deny_unknown_fields,
    expecting = "an object with `request` and `response`"
)]
struct MethodsJson {
    request: String,
    response: String,
}

pub(super) fn invalid(field: &str, problem: impl Into<String>) -> InvalidProfile {
    InvalidProfile {
        field: field.to_owned(),
        problem: problem.into(),
    }
}

impl Profile {
    /// Parses and checks a profile.
    ///
    /// # Errors
    /// The first field that is unknown or invalid.
    pub fn from_json(source: Value) -> Result<Self, InvalidProfile> {
        let Some(fields) = source.as_object() else {
            return Err(invalid("the document", "must be a JSON object"));
        };
        let mut profile = Self::default();
        for (name, value) in fields {
            profile
                .set(name, value)
                .map_err(|problem| invalid(name, problem))?;
        }
        profile.check_pairs()?;
        profile.check_combinations()?;
        profile.check_mappings()?;
        profile.source = source;
        Ok(profile)
    }

    /// Fails if a permission has too many `%u` and `%c` placeholders, or if a mapping has one that would not be
    /// substituted. Parsing accepts both, so that stored profiles stay readable.
    pub(super) fn check_patterns(&self) -> Result<(), InvalidProfile> {
        self.check_substitutions()?;
        let methods = self
            .methods
            .iter()
            .flat_map(|methods| [&methods.request, &methods.response]);
        let mappings: [(&str, Vec<&Template>); 7] = [
            ("replies", self.replies.iter().collect()),
            ("commands", self.commands.iter().collect()),
            ("children", self.children.iter().collect()),
            ("notices", self.notices.iter().flatten().collect()),
            ("desired", self.desired.iter().collect()),
            (
                "reported",
                self.reported
                    .iter()
                    .map(|reported| &reported.topic)
                    .collect(),
            ),
            ("methods", methods.collect()),
        ];
        for (field, templates) in mappings {
            if let Some(text) = templates
                .into_iter()
                .map(Template::as_str)
                .find(|text| is_pattern(text))
            {
                let problem = format!(
                    "{text:?} cannot use %c, or %u in part of a level: use {DEVICE} as a whole level"
                );
                return Err(invalid(field, problem));
            }
        }
        Ok(())
    }

    /// Refuses a path of reported properties that no twin can hold. Parsing accepts it, as stored profiles may have one.
    pub(super) fn check_paths(&self, limits: &Limits) -> Result<(), InvalidProfile> {
        // The last name of a path holds the value, so it adds no nesting level.
        let max_names = limits.max_twin_depth + 1;
        let max_bytes = limits.max_twin_key_bytes;
        for Reported { path, .. } in &self.reported {
            if path.len() > max_names || path.iter().any(|name| name.len() > max_bytes) {
                let problem = format!(
                    "a path must have at most {max_names} names (limits.max_twin_depth) \
                     of {max_bytes} bytes (limits.max_twin_key_bytes)"
                );
                return Err(invalid("reported", problem));
            }
        }
        Ok(())
    }

    fn set(&mut self, name: &str, value: &Value) -> Result<(), String> {
        let rights = || permissions(value);
        let mappings = |allowed| list(value, |entry| mapping(&read::<String>(entry)?, allowed));
        match name {
            "description" => drop(read::<String>(value)?),
            "publish" => self.publish = rights()?,
            "subscribe" => self.subscribe = rights()?,
            "denyPublish" => self.deny_publish = rights()?,
            "denySubscribe" => self.deny_subscribe = rights()?,
            "onDenied" => {
                self.drops_denied = choice(value, &[("disconnect", false), ("drop", true)])?
            }
            "queueQos0" => self.queues_qos0 = Some(read(value)?),
            "sharedSubscriptions" => self.can_share = Some(read(value)?),
            "replies" => self.replies = mappings(&[DEVICE][..])?,
            "queueWithoutSession" => self.requires_session = !read::<bool>(value)?,
            "maxQos2InFlight" => self.qos_2_in_flight = Some(count(value, MAX_QOS_2_IN_FLIGHT)?),
            "commands" => self.commands = mappings(&[DEVICE][..])?,
            "children" => self.children = mappings(&[DEVICE, CHILD][..])?,
            "notices" => self.notices = Some(mappings(&[DEVICE, CHILD][..])?),
            "desired" => self.desired = mappings(&[DEVICE, CHILD][..])?,
            "reported" => self.reported = list(value, reported)?,
            "methods" => self.methods = list(value, methods)?,
            "upgradeQos" => self.upgrade_qos = read(value)?,
            "createChildren" => self.create_children = read(value)?,
            "connections" => {
                self.many_connections = choice(value, &[("one", false), ("many", true)])?
            }
            "offline" => {
                let choices = [
                    ("none", Offline::None),
                    ("queue", Offline::Queue),
                    ("stream", Offline::Stream),
                ];
                self.offline = Some(choice(value, &choices)?);
            }
            _ => {
                return Err(match nearest(name, FIELDS, Reach::Related) {
                    Some(suggestion) => format!("unknown field; did you mean {suggestion:?}?"),
                    None => format!("unknown field: expected {}", FIELDS.join(", ")),
                });
            }
        }
        Ok(())
    }

    fn check_combinations(&self) -> Result<(), InvalidProfile> {
        let queues = self.offline == Some(Offline::Queue);
        if !queues && !self.commands.is_empty() {
            return Err(invalid("commands", "requires \"offline\": \"queue\""));
        }
        if self.create_children && self.children.is_empty() {
            return Err(invalid(
                "createChildren",
                "requires a template in \"children\"",
            ));
        }
        let needs_one_connection = [
            ("offline", queues),
            ("reported", !self.reported.is_empty()),
            ("desired", !self.desired.is_empty()),
            ("methods", !self.methods.is_empty()),
            ("children", !self.children.is_empty()),
        ];
        match needs_one_connection.iter().find(|(_, is_used)| *is_used) {
            Some((field, _)) if self.many_connections => Err(invalid(
                field,
                "requires \"connections\": \"one\", since a device has one queue and one twin",
            )),
            _ => Ok(()),
        }
    }

    fn check_mappings(&self) -> Result<(), InvalidProfile> {
        let publish = Vec::from_iter(self.publish.iter().filter_map(symbolic_filter));
        let subscribe = Vec::from_iter(self.subscribe.iter().filter_map(symbolic_filter));
        let publish = ("publish", publish.as_slice());
        let subscribe = ("subscribe", subscribe.as_slice());
        for command in &self.commands {
            self.check_mapping("commands", command, subscribe)?;
            require(command, DEVICE).map_err(|problem| invalid("commands", problem))?;
        }
        for children in &self.children {
            self.check_mapping("children", children, publish)?;
            require(children, CHILD).map_err(|problem| invalid("children", problem))?;
        }
        let children = Vec::from_iter(self.children.iter().filter_map(symbolic_filter));
        for notice in self.notices.iter().flatten() {
            self.check_mapping("notices", notice, ("children", children.as_slice()))?;
        }
        for desired in &self.desired {
            self.check_mapping("desired", desired, subscribe)?;
            refuse_wildcards(desired).map_err(|problem| invalid("desired", problem))?;
        }
        for reply in &self.replies {
            self.check_mapping("replies", reply, publish)?;
        }
        for reported in &self.reported {
            self.check_mapping("reported", &reported.topic, publish)?;
        }
        for methods in &self.methods {
            self.check_mapping("methods", &methods.request, subscribe)?;
            self.check_mapping("methods", &methods.response, publish)?;
        }
        Ok(())
    }

    fn check_mapping(
        &self,
        field: &str,
        template: &Template,
        (rights_field, rights): (&str, &[Filter]),
    ) -> Result<(), InvalidProfile> {
        let text = template.as_str();
        if template.has(CHILD) && self.children.is_empty() {
            let problem = format!("{CHILD} in {text:?} requires a template in \"children\"");
            return Err(invalid(field, problem));
        }
        let is_covered = symbolic_filter(template)
            .is_some_and(|mapped| rights.iter().any(|right| right.covers(&mapped)));
        if is_covered {
            return Ok(());
        }
        let problem = format!("{text:?} must lie within one template of {rights_field:?}");
        Err(invalid(field, problem))
    }
}

/// Returns a template's filter with `{device}` left in place: no literal level can equal it. Returns `None` for a
/// template with `{user:…}`, which no mapping can lie within.
fn symbolic_filter(template: &Template) -> Option<Filter> {
    if template.has_user_part() {
        return None;
    }
    template.with_user_as_device().filter(&[(DEVICE, DEVICE)])
}

fn read<'a, T: Deserialize<'a>>(value: &'a Value) -> Result<T, String> {
    T::deserialize(value).map_err(|error| error.to_string())
}

/// Reads an integer from 1 to `max`.
fn count(value: &Value, max: u16) -> Result<u16, String> {
    let count = read::<u16>(value)
        .ok()
        .filter(|count| (1..=max).contains(count));
    count.ok_or_else(|| format!("must be an integer from 1 to {max}"))
}

/// Reads an array, or a single value as an array of one.
fn list<T>(value: &Value, entry: impl Fn(&Value) -> Result<T, String>) -> Result<Vec<T>, String> {
    list_of_at_most(MAX_ENTRIES, value, entry)
}

fn list_of_at_most<T>(
    limit: usize,
    value: &Value,
    entry: impl Fn(&Value) -> Result<T, String>,
) -> Result<Vec<T>, String> {
    match value {
        Value::Array(entries) if entries.len() > limit => Err(format!(
            "has {} entries; at most {limit} are allowed",
            entries.len()
        )),
        Value::Array(entries) => entries.iter().map(entry).collect(),
        single => Ok(vec![entry(single)?]),
    }
}

fn permissions(value: &Value) -> Result<Vec<Template>, String> {
    let templates = list_of_at_most(MAX_PERMISSIONS, value, |entry| {
        template(&read::<String>(entry)?, &[DEVICE, USER_PART])
    })?;
    let bytes: usize = templates.iter().map(|entry| entry.as_str().len()).sum();
    if bytes > MAX_LIST_BYTES {
        return Err(format!(
            "its topics have {bytes} bytes; at most {MAX_LIST_BYTES} are allowed"
        ));
    }
    Ok(templates)
}

fn choice<T: Copy>(value: &Value, choices: &[(&str, T)]) -> Result<T, String> {
    let found = choices
        .iter()
        .find(|(name, _)| value.as_str() == Some(*name));
    found.map(|(_, selected)| *selected).ok_or_else(|| {
        let names: Vec<_> = choices.iter().map(|(name, _)| *name).collect();
        format!("unknown value {value}: expected {}", names.join(", "))
    })
}

fn template(text: &str, allowed: &[&str]) -> Result<Template, String> {
    if text.len() > MAX_TEMPLATE_BYTES {
        let bytes = text.len();
        return Err(format!(
            "a topic has {bytes} bytes; at most {MAX_TEMPLATE_BYTES} are allowed"
        ));
    }
    Template::parse(text, allowed)
}

fn mapping(text: &str, allowed: &[&str]) -> Result<Template, String> {
    Ok(template(text, allowed)?.with_user_as_device())
}

fn require(template: &Template, placeholder: &str) -> Result<(), String> {
    if template.has(placeholder) {
        Ok(())
    } else {
        Err(format!(
            "{:?} must contain {placeholder}",
            template.as_str()
        ))
    }
}

fn refuse_wildcards(template: &Template) -> Result<(), String> {
    if template.has_wildcard() {
        Err(format!("{:?} must not contain + or #", template.as_str()))
    } else {
        Ok(())
    }
}

fn reported(value: &Value) -> Result<Reported, String> {
    let ReportedJson { topic, path } = read(value)?;
    let names: Vec<String> = match path.as_str() {
        "" => Vec::new(),
        path => path.split('.').map(str::to_owned).collect(),
    };
    let is_forbidden = |character: char| character.is_control() || matches!(character, '$' | ' ');
    if names
        .iter()
        .any(|name| name.is_empty() || name.contains(is_forbidden))
    {
        return Err(format!(
            "invalid path {path:?}: must be property names without $ and spaces, joined by dots"
        ));
    }
    Ok(Reported {
        topic: mapping(&topic, &[DEVICE, CHILD])?,
        path: names,
    })
}

fn methods(value: &Value) -> Result<Methods, String> {
    let json: MethodsJson = read(value)?;
    let allowed = [DEVICE, CHILD, METHOD, RID];
    let request = mapping(&json.request, &allowed)?;
    let response = mapping(&json.response, &allowed)?;
    refuse_wildcards(&request)?;
    refuse_wildcards(&response)?;
    require(&request, METHOD)?;
    for placeholder in [CHILD, RID].into_iter().filter(|name| response.has(name)) {
        require(&request, placeholder)?;
    }
    Ok(Methods { request, response })
}

#[cfg(test)]
mod tests {
    use roost_model::Level;
    use serde_json::json;

    use super::*;

    #[test]
    fn an_error_names_the_field_and_the_cause() {
        for (profile, expected) in [
            (
                json!({"publsh": []}),
                "publsh: unknown field; did you mean \"publish\"?",
            ),
            (
                json!({"publish": ["a/#/b"]}),
                "publish: invalid topic \"a/#/b\": # must be the last",
            ),
            (
                json!({"subscribe": ["{client}"]}),
                "subscribe: unknown placeholder",
            ),
            (
                json!({"offline": "disk"}),
                "offline: unknown value \"disk\"",
            ),
            (
                json!({"subscribe": ["a/x"], "desired": "a/{device}"}),
                "desired: \"a/{device}\" must lie within",
            ),
            (
                json!({"publish": ["#"], "children": ["a/+"]}),
                "must contain {child}",
            ),
            (
                json!({"connections": "many", "offline": "queue"}),
                "offline: requires",
            ),
        ] {
            let error = Profile::from_json(profile).unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
        }
    }

    #[test]
    fn a_path_that_no_twin_can_hold_is_readable_but_not_accepted() {
        let check = |path: String| {
            let json = json!({"publish": "a", "reported": {"topic": "a", "path": path}});
            parse(json).check_paths(&Limits::default())
        };
        check("a.".repeat(10) + "a").unwrap();
        for path in [
            "a.".repeat(11) + "a",
            "a.".repeat(200_000) + "a",
            "a".repeat(1025),
        ] {
            let error = check(path).unwrap_err().to_string();
            assert!(error.contains("at most 11 names"), "{error}");
        }
    }

    fn parse(json: Value) -> Profile {
        Profile::from_json(json).unwrap()
    }

    #[test]
    fn the_options_for_mosquittos_behaviour_are_off_by_default() {
        let options = |profile: &Profile| {
            [
                profile.drops_denied(),
                profile.queues_qos0(),
                profile.queues_without_session(),
            ]
        };
        let default = parse(json!({"offline": "stream"}));
        assert_eq!(options(&default), [false, true, true]);
        let selected =
            parse(json!({"onDenied": "drop", "queueQos0": false, "queueWithoutSession": false}));
        assert_eq!(options(&selected), [true, false, false]);
    }

    #[test]
    fn sessions_are_kept_by_default_without_qos_0_or_shared_subscriptions() {
        let default = parse(json!({}));
        assert_eq!(default.offline_at(Level::V0_7), Offline::None);
        assert_eq!(default.offline_at(Level::V0_8), Offline::Stream);
        assert!(!default.queues_qos0() && !default.can_share());
        assert!(parse(json!({"sharedSubscriptions": true})).can_share());
        assert!(parse(json!({"offline": "stream"})).can_share());
        assert!(!parse(json!({"offline": "stream", "sharedSubscriptions": false})).can_share());
    }

    #[test]
    fn the_limit_on_qos_2_is_20_unless_it_is_set() {
        let default = parse(json!({}));
        assert_eq!(default.max_qos_2_in_flight(), 20);
        let explicit = parse(json!({"maxQos2InFlight": 20}));
        assert!(explicit.has_same_rules(&default));
        let raised = parse(json!({"maxQos2InFlight": 1024}));
        assert_eq!(raised.max_qos_2_in_flight(), 1024);
        assert!(!raised.has_same_rules(&default));
        for invalid in [json!(0), json!(1025), json!(-1), json!("20")] {
            assert!(Profile::from_json(json!({"maxQos2InFlight": invalid})).is_err());
        }
    }

    #[test]
    fn description_order_and_defaults_do_not_change_the_rules() {
        let profile = parse(json!({"publish": ["a", "b"]}));
        let reworded = json!({"description": "x", "publish": ["b", "a"], "queueQos0": false});
        assert!(profile.has_same_rules(&parse(reworded)));
        assert!(!profile.has_same_rules(&parse(json!({"publish": ["a"]}))));
    }

    #[test]
    fn a_mapping_can_name_the_user_but_not_the_client_id() {
        let reporting =
            |topic: &str| parse(json!({"publish": topic, "reported": {"topic": topic}}));
        let by_user = reporting("s/%u");
        assert_eq!(by_user.check_patterns(), Ok(()));
        assert_eq!(by_user.mappings(&"d".parse().unwrap(), "s/d").len(), 1);
        assert!(reporting("s/%c").check_patterns().is_err());
    }
}
