//! Explains why a token gives its user no role. The dashboard, `roost login` and `roost issuer test` show these texts.

use roost_model::Timestamp;
use roost_model::oidc::{Grantee, Issuer, IssuerSettings, Provider, UserDirectory};
use serde_json::Value;

use super::claims::{self, unverified_claims};
use super::error::{InvalidToken, excerpt};
use super::token::{Purpose, Token};

/// Maximum groups, claims or mistakes of one kind that a text lists.
const MAX_LISTED: usize = 5;
/// How deep nested claims are searched for groups. Keycloak's client roles are at depth 3.
const MAX_DEPTH: usize = 4;

/// Returns why a hub with these settings refuses an access token, as far as a client can tell without its keys and
/// blocks.
pub fn explain_refused_token(
    token: &str,
    settings: IssuerSettings,
    now: Timestamp,
) -> Option<String> {
    let mut directory = UserDirectory::default();
    let issuers = &mut directory.issuers;
    issuers.insert(String::new(), without_grants(settings));
    let error = match Token::parse(token, &directory, Purpose::Access, now) {
        Ok(_) | Err(InvalidToken::UnknownKey { .. }) => {
            claims::subject(&unverified_claims(token).ok()?).err()?
        }
        Err(error) => error,
    };
    Some(error.to_string())
}

/// Describes the groups that a hub with these settings finds in a token.
pub fn explain_token_groups(token: &str, settings: IssuerSettings) -> Option<String> {
    let claims = unverified_claims(token).ok()?;
    Some(explain_no_role(&claims, &without_grants(settings)))
}

fn without_grants(settings: IssuerSettings) -> Issuer {
    Issuer::new(settings, Provider::default(), [0; 32].into())
}

/// Describes a token's groups, and the mistakes that keep grants from matching it.
pub(crate) fn explain_no_role(claims: &Value, issuer: &Issuer) -> String {
    let path = &issuer.settings.groups_claim;
    let groups = claims::groups(claims, issuer);
    let mistakes = mistaken_grants(claims, issuer);
    let description = if !groups.is_empty() {
        format!("the token's claim {path} has {}", list(&groups))
    } else if claims::omits_groups(claims, issuer) {
        "the provider left the groups out of the token because there are too many: have it send only the hub's \
         groups or roles"
            .to_owned()
    } else if !mistakes.is_empty() {
        format!("the token has no groups in the claim {path}")
    } else {
        let mut others = other_lists(claims, issuer);
        others.retain(|(path, _)| is_about_groups(path));
        let paths = Vec::from_iter(others.iter().map(|(path, _)| path.as_str()));
        let alternatives = if paths.is_empty() {
            String::new()
        } else {
            format!(" (the token has {})", list(&paths))
        };
        format!(
            "the token has no groups in the claim {path}: add the user to a group, have the provider send the claim \
             (in Keycloak, with a Group Membership mapper), or change --groups-claim{alternatives}"
        )
    };
    [vec![description], mistakes].concat().join("; ")
}

/// Returns the grants and blocks that were probably meant for a token's user but do not match, with their corrections.
/// Only owners may see the result: it tells the user of an attempt to block them.
pub(crate) fn find_mistakes(claims: &Value, issuer: &Issuer) -> Vec<String> {
    let is_blocked = |name: &str| issuer.blocked().any(|blocked| blocked == name);
    let blocks = names_used_as_subjects(claims, issuer, "block", is_blocked);
    [mistaken_grants(claims, issuer), blocks].concat()
}

fn mistaken_grants(claims: &Value, issuer: &Issuer) -> Vec<String> {
    let groups = claims::groups(claims, issuer);
    let grantees = issuer
        .grants()
        .map(|it| it.0)
        .chain(issuer.limited_grants().map(|it| it.0));
    let mut granted = Vec::from_iter(grantees.filter_map(|grantee| match grantee {
        Grantee::Group(group) => Some(group),
        _ => None,
    }));
    granted.dedup();
    let has_match = granted.iter().any(|group| groups.contains(group));
    granted.retain(|group| !groups.contains(group));
    let similar = granted.iter().filter_map(|granted| {
        let group = groups.iter().find(|group| is_similar(group, granted))?;
        let group = quote(group);
        Some(format!(
            "a role is granted to the group {granted:?}, but the token has {group}, and names must match exactly: \
             grant it with --group {group}"
        ))
    });
    let mut mistakes = Vec::from_iter(similar.take(MAX_LISTED));
    if !has_match {
        let others = other_lists(claims, issuer);
        let elsewhere = others.iter().filter_map(|(path, values)| {
            let is_granted = |value: &&&str| granted.iter().any(|group| is_similar(value, group));
            let group = quote(values.iter().find(is_granted)?);
            Some(format!(
                "the group {group} is in another claim: set --groups-claim {}",
                quote(path)
            ))
        });
        mistakes.extend(elsewhere.take(MAX_LISTED));
    }
    let has_role = |name: &str| issuer.has_grant(Grantee::Subject(name));
    mistakes.extend(names_used_as_subjects(claims, issuer, "grant", has_role));
    mistakes
}

/// Describes each `rule` that names the user by something other than the subject, unless one names the subject too.
fn names_used_as_subjects(
    claims: &Value,
    issuer: &Issuer,
    rule: &str,
    is_named: impl Fn(&str) -> bool,
) -> Vec<String> {
    if claims["sub"].as_str().is_some_and(&is_named) {
        return Vec::new();
    }
    let mut names = claims::names(claims, issuer);
    names.retain(|name| is_named(name));
    let subject = excerpt(&claims["sub"]);
    let describe = |name| {
        format!(
            "a {rule} names {name:?}, but only the claim sub is matched: use --subject {subject}"
        )
    };
    names.iter().map(describe).collect()
}

/// Returns whether a token's group is the granted one but for its case or path, or is a subgroup of it.
fn is_similar(group: &str, granted: &str) -> bool {
    let granted = granted.rsplit('/').next().unwrap_or(granted);
    !granted.is_empty()
        && group
            .split('/')
            .any(|part| part.eq_ignore_ascii_case(granted))
}

fn is_about_groups(path: &str) -> bool {
    let name = path.rsplit('.').next().unwrap_or(path).to_lowercase();
    name.contains("group") || name.contains("role")
}

/// Returns the paths and values of the claims, other than the issuer's groups claim, that could list groups.
fn other_lists<'a>(claims: &'a Value, issuer: &Issuer) -> Vec<(String, Vec<&'a str>)> {
    let mut lists = Vec::new();
    collect_lists(claims, "", MAX_DEPTH, &mut lists);
    lists.retain(|(path, values)| {
        !values.is_empty() && path != "aud" && *path != issuer.settings.groups_claim
    });
    lists
}

fn collect_lists<'a>(
    object: &'a Value,
    prefix: &str,
    depth: usize,
    lists: &mut Vec<(String, Vec<&'a str>)>,
) {
    for (name, value) in object.as_object().into_iter().flatten() {
        let path = format!("{prefix}{name}");
        if value.is_array() || is_about_groups(&path) {
            lists.push((path, claims::group_names(value)));
        } else if depth > 1 {
            collect_lists(value, &format!("{path}."), depth - 1, lists);
        }
    }
}

fn quote(text: &str) -> String {
    excerpt(&Value::from(text))
}

fn list(items: &[&str]) -> String {
    let listed = Vec::from_iter(items.iter().take(MAX_LISTED).map(|item| quote(item))).join(", ");
    match items.len().saturating_sub(MAX_LISTED) {
        0 => listed,
        rest => format!("{listed} and {rest} more"),
    }
}

#[cfg(test)]
mod tests {
    use roost_model::Role;
    use serde_json::json;

    use super::*;

    fn issuer() -> Issuer {
        let settings = IssuerSettings::new("https://id.example".to_owned(), "hub".to_owned());
        let mut directory = UserDirectory::default()
            .with_issuer("corp", without_grants(settings))
            .and_then(|all| all.with_grant("corp", Grantee::Group("support"), Role::Reader))
            .and_then(|all| all.with_grant("corp", Grantee::Subject("billing"), Role::Reader))
            .and_then(|all| all.with_block("corp", "ada"))
            .unwrap();
        directory.issuers.remove("corp").unwrap()
    }

    #[test]
    fn each_mistake_is_named_with_the_setting_that_corrects_it() {
        for (claims, advice) in [
            (json!({"groups": ["/support"]}), r#"--group "/support""#),
            (json!({"groups": ["Support"]}), r#"--group "Support""#),
            (json!({"groups": "/support/eu"}), r#"--group "/support/eu""#),
            (
                json!({"realm_access": {"roles": ["support"]}}),
                r#"--groups-claim "realm_access.roles""#,
            ),
            (
                json!({"urn:roles": {"support": {}}}),
                r#"--groups-claim "urn:roles""#,
            ),
            (json!({"roles": ["other"]}), r#"(the token has "roles")"#),
            (json!({"hasgroups": true}), "too many"),
            (json!({"sub": "7", "azp": "billing"}), r#"--subject "7""#),
            (
                json!({"groups": ["a", "b", "c", "d", "e", "f"]}),
                r#""e" and 1 more"#,
            ),
        ] {
            let text = explain_no_role(&claims, &issuer());
            assert!(text.contains(advice), "{claims}: {text}");
        }
    }

    #[test]
    fn only_owners_learn_of_a_block_that_does_not_match() {
        let claims = json!({"sub": "7", "preferred_username": "ada"});
        assert!(!explain_no_role(&claims, &issuer()).contains("block"));
        assert!(find_mistakes(&claims, &issuer())[0].starts_with("a block names"));
    }

    #[test]
    fn matching_and_unrelated_grants_are_not_reported() {
        for claims in [
            json!({"groups": ["support", "/support"], "roles": ["support"]}),
            json!({"groups": ["supporters"], "name": "support", "aud": ["support"]}),
            json!({"sub": "billing", "client_id": "billing"}),
        ] {
            assert_eq!(find_mistakes(&claims, &issuer()), [""; 0], "{claims}");
        }
    }
}
