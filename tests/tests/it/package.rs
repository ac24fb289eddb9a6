//! The package, the alert rules and the metrics dashboard.

use std::collections::BTreeSet;
use std::fs;
use std::process::Command;

use roost_chaos::harness::roost_binary;
use serde_json::Value;

use crate::fixture::scratch;
use crate::house::tree;

const RULES: &str = "node/package/roost.rules.yml";
const RULE_TESTS: &str = "node/package/roost.rules.test.yml";
const DASHBOARD: &str = "node/package/roost.board.json";
/// The suffixes of a Prometheus histogram's series.
const HISTOGRAM: [&str; 3] = ["_bucket", "_sum", "_count"];

#[test]
fn alerts_and_the_dashboard_use_only_existing_metrics() {
    let page = read("docs/reference/metrics.md");
    let known: BTreeSet<&str> = page
        .lines()
        .filter_map(|line| line.strip_prefix("| `")?.split_once('`'))
        .map(|(name, _)| name)
        .collect();
    let board: Value = serde_json::from_str(&read(DASHBOARD)).unwrap();
    let panels = board["panels"].as_array().unwrap().iter();
    let targets = panels.flat_map(|panel| panel["targets"].as_array().unwrap());
    let rules = read(RULES);
    let mut expressions: Vec<&str> = targets
        .map(|target| target["expr"].as_str().unwrap())
        .collect();
    let of_rules = rules.split("expr: ").skip(1);
    expressions.extend(of_rules.filter_map(|rule| rule.split("labels: ").next()));
    assert!(expressions.len() > 20, "some expressions were not found");
    for expression in expressions {
        let names = expression.split(|letter: char| letter != '_' && !letter.is_ascii_lowercase());
        for name in names.filter(|name| name.starts_with("roost_") || name.starts_with("process_"))
        {
            let plain = HISTOGRAM.iter().find_map(|end| name.strip_suffix(end));
            let is_known = known.contains(name) || plain.is_some_and(|name| known.contains(name));
            assert!(is_known, "{name} of `{expression}` is no metric");
        }
    }
}

#[test]
fn the_dashboard_filters_by_hub_exactly_the_metrics_that_have_the_label() {
    let page = read("docs/reference/metrics.md");
    let board = read(DASHBOARD);
    let board: Value = serde_json::from_str(&board).unwrap();
    let panels = board["panels"].as_array().unwrap().iter();
    for target in panels.flat_map(|panel| panel["targets"].as_array().unwrap()) {
        let expression = target["expr"].as_str().unwrap();
        let (before, _) = expression.split_once('{').unwrap();
        let name = before.rsplit('(').next().unwrap();
        let start = format!("| `{}` |", name.trim_end_matches("_bucket"));
        let row = page.lines().find(|row| row.starts_with(&start)).unwrap();
        let has_label = row.split('|').nth(4).unwrap().contains("`hub`");
        assert_eq!(expression.contains("$hub"), has_label, "{expression}");
    }
}

#[test]
fn the_alerts_pass_their_tests_in_prometheus() {
    let output = Command::new("promtool")
        .args(["test", "rules"])
        .arg(tree::root().join(RULE_TESTS))
        .output()
        .expect("promtool is not installed; `make setup` installs it");
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
}

#[test]
fn a_package_has_all_that_a_server_needs() {
    let to = scratch("package");
    let output = Command::new(tree::root().join("scripts/package.sh"))
        .arg(roost_binary().unwrap())
        .arg(&to)
        // Only the contents are checked, and xz is slow at its default level.
        .env("DPKG_DEB_COMPRESSOR_LEVEL", "0")
        .output()
        .unwrap();
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    let sums = fs::read_to_string(to.join("SHA256SUMS")).unwrap();
    let archive = sums
        .split_whitespace()
        .find(|word| word.ends_with(".tar.gz"));
    let listed = Command::new("tar")
        .arg("-tzf")
        .arg(to.join(archive.unwrap()))
        .output();
    let listed = String::from_utf8(listed.unwrap().stdout).unwrap();
    for file in [
        "/usr/bin/roost",
        "/usr/lib/systemd/system/roost.service",
        "/usr/lib/systemd/system/roost-addresses.service",
        "/usr/lib/systemd/system/roost-agent.service",
        "/usr/lib/systemd/system/roost-backup@.service",
        "/usr/share/bash-completion/completions/roost",
        "/usr/share/doc/roost/docs/operations/install.md",
        "/usr/share/doc/roost/examples/node.toml",
        "/usr/share/man/man1/roost-device-create.1.gz",
        "/usr/share/roost/ansible/roles/roost/tasks/main.yml",
        "/usr/share/roost/grafana/roost.board.json",
        "/usr/share/roost/prometheus/roost.rules.yml",
    ] {
        assert!(
            listed.lines().any(|line| line.ends_with(file)),
            "no {file} in:\n{listed}"
        );
    }
}

fn read(file: &str) -> String {
    fs::read_to_string(tree::root().join(file)).unwrap()
}
