//! Checks that every declared limit is named in a test.

use std::path::Path;

use roost_model::Limits;

use roost_house::source::{SplitSource, names};
use roost_house::tree;

/// The files that declare limits.
const LIMIT_FILES: &[&str] = &["storage/model/src/limits.rs", "api/amqp/src/limits.rs"];

/// Limits that need no boundary test, each with the reason.
const EXEMPT: &[(&str, &str)] = &[
    (
        "MAX_INDEXED_PATHS",
        "it caps the setting max_indexed_paths, which is tested; reaching it takes 4,096 index builds",
    ),
    (
        "METER_BLOCK_BYTES",
        "nothing is metered yet: there are no quotas",
    ),
    (
        "DEFAULT_CONSUMER_GROUP",
        "a name and not a number; tests spell it as clients do",
    ),
    (
        "OUTGOING_WINDOW",
        "only has to be large: it does not restrict the peer",
    ),
];

/// Names of constants and of the fields of `Limits`.
fn limits(page: &str) -> Vec<String> {
    let text = std::fs::read_to_string(tree::root().join(page)).unwrap();
    let mut found = Vec::new();
    let mut in_limits = false;
    for line in text.lines() {
        let name = |rest: &str| rest.split(':').next().unwrap_or_default().to_owned();
        if let Some(rest) = line.strip_prefix("pub const ") {
            found.push(name(rest));
        } else if line.starts_with("pub struct Limits {") {
            in_limits = true;
        } else if line.starts_with('}') {
            in_limits = false;
        } else if let Some(rest) = line.strip_prefix("    pub ")
            && in_limits
        {
            found.push(name(rest));
        }
    }
    assert!(
        found.len() > 10,
        "{page} has an unexpected format: {found:?}"
    );
    found
}

#[test]
fn every_limit_is_named_in_a_test() {
    let files = SplitSource::all();
    let limits: Vec<String> = LIMIT_FILES.iter().flat_map(|page| limits(page)).collect();
    // Skip this file, which names limits without testing them.
    let tests: Vec<_> = files
        .iter()
        .filter(|file| file.path != Path::new("tests/tests/it/limits/coverage.rs"))
        .collect();
    let is_tested = |limit: &str| tests.iter().any(|file| names(&file.tests, limit));
    let is_exempt = |limit: &str| EXEMPT.iter().any(|(name, _)| *name == limit);
    let missing: Vec<_> = limits
        .iter()
        .filter(|limit| !is_tested(limit) && !is_exempt(limit))
        .collect();
    assert!(missing.is_empty(), "no test names {missing:?}");
    let stale: Vec<_> = EXEMPT
        .iter()
        .filter(|(name, _)| is_tested(name) || !limits.iter().any(|limit| limit == name))
        .collect();
    assert!(stale.is_empty(), "these need no exemption: {stale:?}");
}

#[test]
fn every_limit_is_used() {
    let files = SplitSource::all();
    let unused: Vec<String> = LIMIT_FILES
        .iter()
        .flat_map(|page| limits(page).into_iter().map(move |limit| (page, limit)))
        .filter(|(page, limit)| {
            let elsewhere = files
                .iter()
                .any(|file| file.path != Path::new(page) && names(&file.product, limit));
            // The defaults and maximums of `Limits` are used in the declaring file itself.
            let here = files
                .iter()
                .filter(|file| file.path == Path::new(page))
                .map(|file| file.product.matches(limit.as_str()).count())
                .sum::<usize>();
            let is_field = limit.chars().next().is_some_and(char::is_lowercase);
            !elsewhere && (is_field || here < 2)
        })
        .map(|(_, limit)| limit)
        .filter(|limit| limit != "METER_BLOCK_BYTES")
        .collect();
    assert!(unused.is_empty(), "nothing enforces {unused:?}");
}

#[test]
fn every_limit_of_a_hub_is_explained_with_its_default() {
    let page = std::fs::read_to_string(tree::root().join("docs/reference/settings.md")).unwrap();
    let limits = serde_json::to_value(Limits::default()).unwrap();
    let limits = limits.as_object().unwrap().iter();
    let missing: Vec<_> = limits
        .map(|(name, default)| format!("| `{name}` | {default} |"))
        .filter(|row| !page.contains(row))
        .collect();
    assert!(
        missing.is_empty(),
        "docs/reference/settings.md lacks {missing:#?}"
    );
}
