use serde_json::{Map, Value};

use super::{Facts, Findings};
use crate::mixed::history::{Section, properties};

/// Checks that each twin change increments `$version` and emits one event, and all nodes hold the resulting twin.
pub(super) fn check(facts: &Facts<'_>, findings: &mut Findings) {
    let history = facts.history;
    let broken = &mut findings.broken;
    let versions = history.changes.iter().map(|change| change.version);
    check_consecutive("the twin", 3, versions, broken);
    check_consecutive(
        "desired",
        2,
        history.desired().map(|one| one.version),
        broken,
    );
    check_consecutive(
        "reported",
        2,
        history.reported().map(|one| one.version),
        broken,
    );
    let last = history.changes.last().map(|change| change.version);
    for (node, twin) in (1..).zip(facts.twins) {
        if twin["version"].as_u64() != last {
            broken.push(format!(
                "node {node} has version {}, not {last:?}",
                twin["version"]
            ));
        }
        let desired = history.desired().last();
        let reported = history.reported().last();
        check_section(node, "desired", twin, desired, broken);
        check_section(node, "reported", twin, reported, broken);
    }
    findings.evidence.changes += history.changes.len() as u64;
}

/// Checks that `versions` counts up from `first`, the version that a new twin has after its first change.
fn check_consecutive(
    what: &str,
    first: u64,
    versions: impl Iterator<Item = u64>,
    broken: &mut Vec<String>,
) {
    for (expected, found) in (first..).zip(versions) {
        if expected != found {
            broken.push(format!(
                "{what} reached version {found} instead of {expected}"
            ));
            return;
        }
    }
}

fn check_section(
    node: u64,
    name: &str,
    twin: &Value,
    last: Option<&Section>,
    broken: &mut Vec<String>,
) {
    let found = properties(&twin["properties"][name]);
    let expected = last.map_or_else(Map::new, |section| section.after.clone());
    if found != expected {
        broken.push(format!(
            "node {node} has {name} {found:?}, not {expected:?}"
        ));
    }
}
