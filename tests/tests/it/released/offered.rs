//! The public interface: routes, fields, parameters, flags, settings and metrics.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::process::Command;

use roost_chaos::harness::roost_binary;
use toml::{Table, Value};

use super::stored::Copy;
use super::{RELEASES, commands, document, folder};
use crate::house::tree;

/// Set this variable to a release name to record the current build as that release.
const RECORD: &str = "ROOST_RECORD_RELEASE";

#[test]
fn everything_that_a_release_offered_is_still_there() {
    let now = offered();
    if let Ok(release) = std::env::var(RECORD) {
        let lines = now.iter().map(|line| format!("{line}\n"));
        fs::create_dir_all(folder(&release)).unwrap();
        fs::write(
            folder(&release).join("offered.txt"),
            lines.collect::<String>(),
        )
        .unwrap();
    }
    for (release, _) in RELEASES {
        let then = fs::read_to_string(folder(release).join("offered.txt")).unwrap();
        let gone: Vec<&str> = then.lines().filter(|line| !now.contains(*line)).collect();
        assert!(then.lines().count() > 1_000, "{release} offered more");
        assert!(
            gone.is_empty(),
            "programs written for {release} miss:\n{}",
            gone.join("\n")
        );
    }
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
        let data = Copy::of(release, "configuration");
        let file = data.path().join("node-1.toml");
        let output = Command::new(roost_binary().unwrap())
            .args(["config", "print", "--config"])
            .arg(&file)
            .output()
            .unwrap();
        let trouble = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "{release}: {trouble}");
        let now: Table = toml::from_slice(&output.stdout).unwrap();
        let then: Table = toml::from_slice(&fs::read(&file).unwrap()).unwrap();
        assert_within(&data.path(), "", &Value::Table(then), &Value::Table(now));
    }
}

/// Relative paths start at `folder`.
fn assert_within(folder: &Path, place: &str, then: &Value, now: &Value) {
    match (then, now) {
        (Value::Table(then), Value::Table(now)) => {
            for (name, value) in then {
                let place = format!("{place}.{name}");
                let kept = now.get(name);
                assert_within(
                    folder,
                    &place,
                    value,
                    kept.unwrap_or_else(|| panic!("no {place}")),
                );
            }
        }
        (Value::Array(then), Value::Array(now)) if then.len() == now.len() => {
            for (then, now) in then.iter().zip(now) {
                assert_within(folder, place, then, now);
            }
        }
        (Value::String(then), Value::String(now)) if folder.join(then) == Path::new(now) => {}
        (then, now) => assert_eq!(then, now, "{place}"),
    }
}
