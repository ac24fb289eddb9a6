//! The public interface: routes, fields, parameters, flags, settings and metrics.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::process::Command;

use roost_harness::roost_binary;
use toml::{Table, Value};

use super::stored::ReleaseData;
use super::{RELEASES, commands, document, folder};
use crate::house::tree;

/// Set this variable to a release name to record the current build as that release.
const RECORD: &str = "ROOST_RECORD_RELEASE";

#[test]
fn everything_that_a_release_offered_still_exists() {
    let current = offered();
    if let Ok(release) = std::env::var(RECORD) {
        let lines = current.iter().map(|line| format!("{line}\n"));
        fs::create_dir_all(folder(&release)).unwrap();
        fs::write(
            folder(&release).join("offered.txt"),
            lines.collect::<String>(),
        )
        .unwrap();
    }
    // Each release offered everything that its predecessors did.
    let [.., (release, _)] = RELEASES;
    let recorded = fs::read_to_string(folder(release).join("offered.txt")).unwrap();
    let gone: Vec<&str> = recorded
        .lines()
        .filter(|line| !current.contains(*line))
        .collect();
    assert!(recorded.lines().count() > 1_000, "{release} offered more");
    assert!(
        gone.is_empty(),
        "programs written for {release} miss:\n{}",
        gone.join("\n")
    );
}

fn offered() -> BTreeSet<String> {
    let read = |page: &str| fs::read_to_string(tree::root().join("docs").join(page)).unwrap();
    let mut offered = BTreeSet::new();
    commands::list(&mut Vec::new(), &mut offered);
    // Other tests check these pages against the code.
    let api = serde_json::from_str(&read("openapi.json")).unwrap();
    document::list(&api, &mut offered);
    for line in read("reference/metrics.md").lines() {
        metric(line, &mut offered);
    }
    node_settings(&read("reference/node-settings.md"), &mut offered);
    offered
}

/// Adds the keys of the generated reference page. Hub settings and limits are fields of `/admin/hub`.
fn node_settings(page: &str, offered: &mut BTreeSet<String>) {
    let mut section = "";
    for line in page.lines() {
        let quoted = line.split('`').nth(1).unwrap_or_default();
        if line.starts_with("## ") {
            section = quoted.trim_matches(['[', ']']);
        } else if line.starts_with("| `") {
            offered.insert(format!("setting {section}.{quoted}"));
        }
    }
}

/// A row of the page's tables: name, type, unit, labels, meaning.
fn metric(line: &str, offered: &mut BTreeSet<String>) {
    let cells: Vec<&str> = line.split('|').map(str::trim).collect();
    let [_, name, _, _, labels, ..] = cells.as_slice() else {
        return;
    };
    let ["", name, ""] = name.split('`').collect::<Vec<_>>()[..] else {
        return;
    };
    offered.insert(format!("metric {name}"));
    for label in labels.split('`').skip(1).step_by(2) {
        offered.insert(format!("metric {name} {label}"));
    }
}

#[test]
fn a_released_configuration_keeps_its_meaning() {
    for (release, _) in RELEASES {
        let data = ReleaseData::of(release, "configuration");
        let file = data.path().join("node-1.toml");
        let output = Command::new(roost_binary().unwrap())
            .args(["config", "print", "--config"])
            .arg(&file)
            .output()
            .unwrap();
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "{release}: {stderr}");
        let current: Table = toml::from_slice(&output.stdout).unwrap();
        let recorded: Table = toml::from_slice(&fs::read(&file).unwrap()).unwrap();
        assert_within(
            &data.path(),
            "",
            &Value::Table(recorded),
            &Value::Table(current),
        );
    }
}

/// Relative paths start at `folder`.
fn assert_within(folder: &Path, location: &str, recorded: &Value, current: &Value) {
    match (recorded, current) {
        (Value::Table(recorded), Value::Table(current)) => {
            for (name, value) in recorded {
                let location = format!("{location}.{name}");
                let kept = current.get(name);
                assert_within(
                    folder,
                    &location,
                    value,
                    kept.unwrap_or_else(|| panic!("no {location}")),
                );
            }
        }
        (Value::Array(recorded), Value::Array(current)) if recorded.len() == current.len() => {
            for (recorded, current) in recorded.iter().zip(current) {
                assert_within(folder, location, recorded, current);
            }
        }
        (Value::String(recorded), Value::String(current))
            if folder.join(recorded) == Path::new(current) => {}
        (recorded, current) => assert_eq!(recorded, current, "{location}"),
    }
}
